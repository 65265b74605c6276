// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

const (
	inner       = "INNER"
	inNamespace = "TIERGATE_TEST_IN_NAMESPACE"
)

// TestBrokersOwnFiles has two brokers that replicate with Kerberos and mutual TLS. Their certificates have only a common
// name, all their files have relative paths, and an override names the key store. That they replicate is the control.
func TestBrokersOwnFiles(t *testing.T) {
	stand.Tier(t, stand.Release)
	o := newOracle(t)
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	need(t, "kadmin.local", "krb5-admin-server")
	if runtime.GOOS != "linux" {
		t.Skip("a broker's process is found only on Linux")
	}
	// A release also lets tiergate rebuild step in, which needs root, nftables and iproute2.
	if stand.Includes(stand.Suite) && os.Getenv(inNamespace) == "" {
		cmd := exec.Command("unshare", "--net", "sh", "-c", `ip link set lo up && exec "$0" -test.v -test.run "^$1\$"`, os.Args[0], t.Name())
		cmd.Env = append(os.Environ(), inNamespace+"=true")
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		must(t, err)
		return
	}
	kdc := value(security.StartMIT(t.Context(), o.file("kdc"), "kafka/localhost"))(t)
	t.Cleanup(kdc.Close)
	o.launchPair(t, kdc)
	second := o.Node(2)
	tiergate := func(t *testing.T, code int, want string, args ...string) {
		t.Helper()
		out, err := o.try(t, stand.Binary(), append([]string{args[0], second.PropertiesPath()}, args[1:]...)...)
		if got := exitCode(err); got != code || !strings.Contains(out, want) || strings.Contains(out, "upstream.") {
			t.Errorf("%q: exit code %d, want %d and %q:\n%s", args, got, code, want, out)
		}
	}
	first := strings.Replace(o.Node(1).ListenerAddress(inner), "127.0.0.1", "localhost", 1)
	leader := sign(t, o.root, subject("CN=localhost"), purposes(x509.ExtKeyUsageServerAuth), until(4*time.Hour))
	twoFiles := []string{"--leader-cert", o.write(t, "leader.crt", leader.certPEM()), "--leader-key", o.write(t, "leader.key", leader.keyPEM())}

	t.Run("running", func(t *testing.T) {
		tiergate(t, 0, "", "rebuild", "--dry-run")
		tiergate(t, 0, "", append([]string{"rebuild", "--dry-run"}, twoFiles...)...)
		tiergate(t, 1, "--leader-key is missing", "rebuild", "--dry-run", "--leader-cert", "leader.crt")
	})
	t.Run("mistakes", func(t *testing.T) {
		as := func(password string) string {
			return o.write(t, "guest.properties", []byte("security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nssl.truststore.location=ca.pem\n"+
				"ssl.keystore.location=broker.pem\nsasl.jaas.config=M required username=guest password="+password+";"))
		}
		guest := `user "guest" (SCRAM-SHA-512) of ` + o.file("guest.properties")
		must(t, security.AddScramUser(t.Context(), o.Cluster, "guest", "right"))
		await(t, "the user", func(context.Context) error {
			out, _ := o.try(t, stand.Binary(), "rebuild", second.PropertiesPath(), "--dry-run", "--command-config", as("right"))
			return equal(strings.Contains(out, guest+" lacks DESCRIBE_CONFIGS on the cluster\nAllow that"), true)
		})
		tiergate(t, 1, "the broker refuses "+guest+": SASL_AUTHENTICATION_FAILED", "rebuild", "--dry-run", "--command-config", as("wrong"))
	})
	lab := stand.NewLab(t)
	lab.AwaitFullISRs(o.Brokers()) // Otherwise the stop can leave the metadata topic without a leader.
	must(t, second.Stop(t.Context()))
	must(t, second.Wipe(t.Context()))
	t.Run("stopped", func(t *testing.T) {
		t.Setenv("KAFKA_OPTS", strings.Join(brokerOptions(), " "))
		o := *o
		o.dir = filepath.Dir(second.PropertiesPath()) // the broker's working folder
		out, err := o.try(t, stand.Binary(), "prepare", "server.properties", "--dry-run", "-b", first, "--override", keyStore)
		if err != nil {
			t.Errorf("%v:\n%s", err, out)
		}
		tiergate(t, 1, "That path is relative to the broker's working directory", "prepare", "--dry-run", "-b", first, "--override", keyStore)
	})
	if os.Getenv(inNamespace) == "" {
		return
	}
	t.Run("a certificate for servers only", func(t *testing.T) { o.stepIn(t, append([]string{"-b", first}, twoFiles...)) })
	t.Run("names are not checked", func(t *testing.T) {
		must(t, second.SetProperty("ssl.endpoint.identification.algorithm", ""))
		o.write(t, "broker.pem", sign(t, o.root, subject("CN=no host"), purposes()).keystore())
		o.stepIn(t, []string{"-b", first})
	})
}

func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	} else if err != nil {
		return -1
	}
	return 0
}

// A node's working folder is two below that of the files.
const keyStore = "listener.name.inner.ssl.keystore.location=../../broker.pem"

func brokerOptions() []string {
	return []string{"-Djava.security.auth.login.config=../../jaas.conf", "-Djava.security.krb5.conf=../../kdc/krb5.conf", "-Dkeys=../../kdc"}
}

// withOnly returns a command that takes all other capabilities from root in the namespace: then it is a user like the broker's.
func withOnly(capabilities string) []string {
	if os.Getenv(inNamespace) == "" {
		return nil
	}
	return []string{"setpriv", "--bounding-set=-all" + capabilities, "--inh-caps=-all"}
}

func (o *oracle) launchPair(t *testing.T, kdc *security.MIT) {
	o.write(t, "broker.pem", sign(t, o.root, subject("CN=localhost"), purposes()).keystore())
	o.write(t, "jaas.conf", []byte("KafkaServer {\n"+strings.Replace(kdc.JAAS("kafka/localhost"), o.file("kdc"), "${keys}", 1)+"\n};"))
	properties := security.TLSProperties(inner, "/replaced", "../../ca.pem", security.ClientCertificatesRequired)
	maps.Copy(properties, security.AuthorizerProperties())
	maps.Copy(properties, map[string]string{
		"inter.broker.listener.name": inner, "sasl.enabled.mechanisms": "GSSAPI,SCRAM-SHA-512", "sasl.kerberos.service.name": "kafka",
		"listener.name.inner.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"super.users": "User:ANONYMOUS;User:kafka", "rlmm.config.remote.log.metadata.topic.min.isr": "1",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "2", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	})
	options := kafka.Options{Version: kafka.Kafka41, TieredStorage: kafka.TieredStorageOn, Properties: properties, JVM: brokerOptions(), Dir: o.dir}
	for i, role := range []kafka.Role{kafka.RoleCombined, kafka.RoleBroker} {
		options.Nodes = append(options.Nodes, kafka.NodeOptions{
			NodeID: int32(i + 1), Role: role, Listeners: []kafka.Listener{{Name: inner, Protocol: "SASL_SSL", AdvertisedHost: "localhost"}},
			Prefix: append(withOnly(""), "sh", "-c", `exec "$@" --override `+keyStore, "sh"),
		})
	}
	o.Cluster = stand.Brokers(t, options)
	must(t, o.CreateTopic(t.Context(), "orders", 1, 2, map[string]string{"remote.storage.enable": "true"}))
	client := value(o.Client())(t)
	defer client.Close()
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("with acks=all")}).FirstErr())
}

// stepIn lets the second broker, which is stopped and wiped, replicate through tiergate, and leaves it so again.
func (o *oracle) stepIn(t *testing.T, flags []string) {
	ctx, cancel := context.WithTimeout(t.Context(), kafka.WaitTimeout)
	defer cancel()
	second := o.Node(2)
	words := slices.Concat(withOnly(",+net_admin"), []string{stand.Binary(), "rebuild", "server.properties", "--override", keyStore}, flags)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir, cmd.Env = filepath.Dir(second.PropertiesPath()), append(os.Environ(), "KAFKA_OPTS="+strings.Join(brokerOptions(), " "))
	tiergate := value(cluster.StartCommand(cmd, o.dir))(t)
	await(t, "the rules", func(context.Context) error {
		if rules := o.run(t, "nft", "list", "ruleset"); !strings.Contains(rules, "redirect") {
			return fmt.Errorf("tiergate has printed:\n%s", tiergate.Output())
		}
		return nil
	})
	must(t, second.Start(ctx))
	err := tiergate.Err()
	t.Log(tiergate.Output())
	must(t, err)
	must(t, second.Stop(ctx))
	must(t, second.Wipe(ctx))
}
