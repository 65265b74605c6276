// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/input/strictyaml"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/stand"
)

// numericKey is a key whose value is a number, a time or a size.
type numericKey struct {
	// path has the keys from the top level down.
	path []string
	of   reflect.Type
}

// numericKeys returns those of a type of the configuration.
func numericKeys(of reflect.Type, path ...string) (keys []numericKey) {
	switch zero := reflect.Zero(of); {
	case reflect.PointerTo(of).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()): // A file has its names.
	case of.Kind() == reflect.Pointer, of.Kind() == reflect.Slice, of.Kind() == reflect.Map:
		return numericKeys(of.Elem(), path...)
	case of.Kind() == reflect.Struct:
		for _, f := range strictyaml.FieldsOf(of) {
			keys = append(keys, numericKeys(of.FieldByIndex(f.Index).Type, append(slices.Clip(path), f.Key)...)...)
		}
	case zero.CanInt(), zero.CanUint(), zero.CanFloat():
		return []numericKey{{path, of}}
	}
	return keys
}

// extremes returns 0, 1, and the largest values that Java's and Go's integers suggest, as a file has them.
func (k numericKey) extremes() (texts []string) {
	for _, n := range []int64{0, 1, math.MaxInt32, math.MaxInt64} {
		text := strconv.FormatInt(n, 10)
		switch {
		case k.of != reflect.TypeFor[config.Duration]():
		case n == math.MaxInt32:
			text += "s"
		default:
			text += "ns"
		}
		texts = append(texts, text)
	}
	return texts
}

// setIn sets a key in a decoded file, and in a list in the first item that has the key's block. It returns the name that
// errors have for the key, or "" if the file lacks the block.
func setIn(node any, name string, path []string, text string) string {
	switch node := node.(type) {
	case []any:
		for i, item := range node {
			if found := setIn(item, fmt.Sprintf("%s[%d]", name, i), path, text); found != "" {
				return found
			}
		}
	case map[string]any:
		name = strictyaml.Join(name, path[0])
		if len(path) > 1 {
			return setIn(node[path[0]], name, path[1:], text)
		}
		node[path[0]] = text
		if _, err := strconv.ParseInt(text, 10, 64); err == nil {
			node[path[0]] = json.Number(text)
		}
		return name
	}
	return ""
}

// numberStand is a cluster, and what tiergate and its client need for it.
type numberStand struct {
	// file is a configuration as JSON, with the verbs 1: broker, 2: the client's address, 3: another port, 4: admin address.
	file   string
	broker string
	client *tls.Config
}

const numbersInPlaintext = `{
	"upstream": {"bootstrap_servers": [%[1]q]},
	"listeners": [{"name": "a", "bootstrap": %[2]q, "nodes": "127.0.0.1:%[3]d-%[3]d", "advertised_host": "127.0.0.1"}],
	"tiering": {}, "monitor": {}, "limits": {}, "runtime": {}, "admin": {"address": %[4]q}}`

const numbersWithTLS = `{
	"upstream": {"bootstrap_servers": [%[1]q], "tls": {"ca_file": "ca.pem", "client_identity": {
		"allowed_subjects": ["CN=app"], "issuer": {"cert_file": "issuer.pem"}}}},
	"listeners": [{"name": "a", "sni": {"bind": %[2]q, "bootstrap_host": "kafka.test", "node_host": "b$(node_id).kafka.test"},
		"tls": {"cert_file": "server.pem", "client_ca_file": "ca.pem"}}],
	"limits": {}, "admin": {"address": %[4]q}}`

// numberStands returns a stand in plaintext, which has pipes, and one with TLS on both sides, which has handshakes.
func numberStands(t *testing.T) (stands map[string]numberStand, files map[string][]byte) {
	t.Helper()
	ca := newAuthority(t, "ca")
	server := issue(t, ca, authority.Leaf{Name: "server", Hosts: []string{"127.0.0.1", "kafka.test", "*.kafka.test"}})
	files = map[string][]byte{
		"ca.pem": ca.PEM(), "server.pem": server.Keystore(), "issuer.pem": issue(t, ca, authority.Leaf{Name: "issuer", CA: true}).Keystore(),
	}
	opts := sim.Options{Version: sim.Kafka41, Brokers: 1, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled}
	plain := startSim(t, opts)
	opts.Topics = sim.SampleTopics()
	opts.TLS = &tls.Config{Certificates: []tls.Certificate{server.TLS()}, ClientAuth: tls.RequestClientCert}
	opts.Client = []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: ca.Pool()})}
	client := &tls.Config{
		RootCAs: ca.Pool(), ServerName: "kafka.test", Certificates: []tls.Certificate{issue(t, ca, authority.Leaf{Name: "app"}).TLS()},
	}
	return map[string]numberStand{
		"plaintext": {file: numbersInPlaintext, broker: plain.Addresses()[0]},
		"TLS":       {file: numbersWithTLS, broker: startSim(t, opts).Addresses()[0], client: client},
	}, files
}

// At 0, 1 and the largest values, every numeric key either works or is refused by its name.
func TestNumericKeysAtTheirExtremes(t *testing.T) {
	stand.Tier(t, stand.Suite) // It starts more than a hundred processes.
	stands, files := numberStands(t)
	dir := t.TempDir()
	for name, text := range files {
		if err := authority.Write(filepath.Join(dir, name), text); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range numericKeys(reflect.TypeFor[config.Config]()) {
		if key.path[0] == "clusters" { // Its keys are those of the top level.
			continue
		}
		t.Run(strings.Join(key.path, "."), func(t *testing.T) {
			found := false
			for name, s := range stands {
				if setIn(s.decode(t, 0), "", key.path, "0") == "" {
					continue
				}
				found = true
				for _, text := range key.extremes() {
					t.Run(text+" with "+name, func(t *testing.T) { s.try(t, dir, key, text) })
				}
			}
			if !found {
				t.Error("no configuration of this test has the key's block")
			}
		})
	}
}

// decode returns the configuration for three ports from first on.
func (s numberStand) decode(t *testing.T, first int) (file any) {
	t.Helper()
	text := fmt.Appendf(nil, s.file, s.broker, fmt.Sprintf("127.0.0.1:%d", first), first+1, fmt.Sprintf("127.0.0.1:%d", first+2))
	if err := json.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	return file
}

// try serves a client with one value of a key, unless the value is refused.
func (s numberStand) try(t *testing.T, dir string, key numericKey, value string) {
	first, at := reservePorts(t, 3)
	file := s.decode(t, first)
	name := setIn(file, "", key.path, value)
	text, _ := json.Marshal(file)
	path := filepath.Join(dir, "tiergate.yaml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(path)
	if err != nil {
		if strings.Count(err.Error(), "\n") > 0 || !strings.Contains(err.Error(), " "+name+": ") {
			t.Errorf("got %v, want one error about %s", err, name)
		}
		return
	}

	p := &process{admin: at(2), cmd: tiergate(t, "serve", "--config", path), exited: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.log
	p.start(t)
	if err = s.use(at(0)); err != nil {
		t.Fatal(err)
	}
	if cfg.Monitor != nil {
		fixture.Await(t, "a round of the monitor", func() bool {
			return strings.Contains(p.get(t, "/metrics"), "\ntiergate_monitor_earliest_pending_upload_offset{")
		})
	}
	// The runtime's limit would be the live heap if a sum had overflowed.
	if limit, _ := strconv.ParseFloat(p.metric(t, "go_gc_gomemlimit_bytes"), 64); limit < 64<<20 {
		t.Errorf("the memory limit is %v bytes", limit)
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	<-p.exited
}

// use requests -6 and records on one connection, because a limit of 1 allows no more.
func (s numberStand) use(address string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if s.client != nil {
		conn = tls.Client(conn, s.client)
	}

	offsets := kmsg.NewPtrListOffsetsRequest()
	offsets.Version, offsets.ReplicaID = 11, -1
	offsets.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: "orders", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -6}}},
		{Topic: "clicks", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -6}}},
	}
	var listed kmsg.ListOffsetsResponse
	if err = roundTrip(conn, offsets, &listed); err != nil {
		return err
	}
	// The second topic has no upload, so its offset needs a lookup of the service client.
	got := map[string]int64{}
	for _, topic := range listed.Topics {
		got[topic.Topic] = topic.Partitions[0].Offset
	}
	if want := map[string]int64{"orders": 4200, "clicks": 0}; !maps.Equal(got, want) {
		return fmt.Errorf("-6 is %+v, want %v", listed.Topics, want)
	}

	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = 12
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes = 3000, 1<<20
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	var fetched kmsg.FetchResponse
	if err = roundTrip(conn, fetch, &fetched); err != nil {
		return err
	}
	if len(fetched.Topics) == 0 || len(fetched.Topics[0].Partitions[0].RecordBatches) == 0 {
		return errors.New("the Fetch response has no records")
	}
	return nil
}

// roundTrip sends a request of a flexible version, and decodes its response.
func roundTrip(conn net.Conn, req kmsg.Request, resp kmsg.Response) error {
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, 1)); err != nil {
		return err
	}
	size := make([]byte, codec.SizeLen)
	if _, err := io.ReadFull(conn, size); err != nil {
		return err
	}
	frame := make([]byte, codec.Size(size))
	if _, err := io.ReadFull(conn, frame); err != nil {
		return err
	}
	resp.SetVersion(req.GetVersion())
	return resp.ReadFrom(frame[5:]) // The header has the correlation id and no tags.
}
