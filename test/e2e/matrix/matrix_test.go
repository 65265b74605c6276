// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package matrix

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/clients"
	"tiergate/test/kit/stand"
)

var doc = flag.String("doc", "", "write the table into this document; with -run, the rest of it is from earlier runs")

// onlyInTheSuite matches the clients that the release check leaves out. The one in Rust takes minutes to compile,
// and the others use a library that it tests in other versions.
var onlyInTheSuite = regexp.MustCompile(`^(rskafka|kafka-clients (3|4\.1)|kafka-python 2|connect-|flink-)`)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, versions())) }

func progress() *slog.Logger { return slog.New(slog.NewTextHandler(os.Stdout, nil)) }

var must = stand.Must

// TestMatrix has every client call a broker directly and through tiergate. One broker runs at
// a time, and one client.
func TestMatrix(t *testing.T) {
	stand.Tier(t, stand.Release)
	all, err := clients.All()
	must(t, err)
	root, err := kafka.Repository()
	must(t, err)
	earlier := filepath.Join(root, ".cache", "matrix.json")
	r := &results{clients: all, cells: make(map[string]cell)}
	must(t, recall(earlier, &r.cells))
	wanted := stand.Repeats(append([]string{kafka.Kafka41}, versions()...)...)
	for v, version := range versions() {
		if !slices.Contains(wanted, version) {
			continue
		}
		t.Run(version, func(t *testing.T) {
			s := newRig(t, t.Context(), version)
			for c, client := range all {
				t.Run(client.Name+" "+client.Version, func(t *testing.T) {
					if onlyInTheSuite.MatchString(client.Name + " " + client.Version) {
						stand.Tier(t, stand.Suite)
					}
					r.cells[place(client, version)] = s.compare(t, client, shapeOf(c, v))
					must(t, save(earlier, r.cells, "matrix", r.text(versions()))) // now, in case that the run is cut short
				})
			}
			t.Run("clients.md", s.testRequestingPage)
			if t.Failed() {
				t.Logf("--- errors in the broker's log\n%s", s.brokerErrors())
			}
		})
	}
	fmt.Println(r.text(versions()))
	for _, client := range all {
		if with, without := r.pending(client); with != nil && without != nil {
			t.Errorf("%s %s gets -6 with brokers %v, and not with %v", client.Name, client.Version, with, without)
		}
	}
}

// clientTimeout bounds one run of a client. The Java client needs 10 s on a free machine.
const clientTimeout = 10 * time.Minute

// outcomes are what a client got, by call; several of one call are joined.
type outcomes map[string]string

// Calls whose outcomes tiergate changes in front of a broker without -6.
const (
	pendingUpload = "earliest pending upload"
	versionGuess  = "version guess" // from ApiVersions
)

// hasPendingUpload says whether brokers of a version support -6 themselves.
func hasPendingUpload(version string) bool {
	return !slices.Contains([]string{kafka.Kafka39, kafka.Kafka40, kafka.Kafka41}, version)
}

// canRequestPendingUpload says which clients have -6.
func canRequestPendingUpload(c clients.Client) bool {
	switch c.Name {
	case "kafka-tools", "github.com/twmb/franz-go", "@platformatic/kafka":
		return true
	case "kafka-clients":
		return c.Version >= kafka.Kafka42
	}
	return false
}

// compare runs a client at the broker and through tiergate, both at the same time.
func (s *rig) compare(t *testing.T, c clients.Client, sh shape) cell {
	began := time.Now()
	e, bootstrap := s.directly(sh)
	atBroker := s.start(t, c, e, bootstrap, "direct")
	atGate := s.start(t, c, s.through(sh), s.bootstrap[sh], "through")
	directly, through := atBroker.wait(t), atGate.wait(t)
	result := cell{
		Shape: sh.String(), Failing: directly.failing(), Pending: through[pendingUpload] == fmt.Sprint(s.pending),
	}
	if directly["end"] != "" { // the same through tiergate says nothing then
		t.Errorf("at the broker the client ended early: %s\n%s", directly["end"], atBroker.errors())
	}
	t.Logf("-6: %q at the broker, %q through tiergate", directly[pendingUpload], through[pendingUpload])
	if result.Pending != canRequestPendingUpload(c) {
		t.Errorf("the client got %d for -6: %v, want %v", s.pending, result.Pending, !result.Pending)
	}
	if !hasPendingUpload(s.cluster.Node(nodeID).Version()) {
		directly[versionGuess] = through[versionGuess]
		if result.Pending {
			directly[pendingUpload] = through[pendingUpload]
		}
	}
	for call := range union(directly, through) {
		if directly[call] != through[call] {
			result.Different = append(result.Different, call)
			t.Errorf("%s: %q through tiergate (%v), want %q as from the broker", call, through[call], sh, directly[call])
		}
	}
	slices.Sort(result.Different)
	if t.Failed() {
		t.Logf("--- standard error of the client through tiergate\n%s", atGate.errors())
	}
	t.Logf("%v: %d calls, failing at the broker: %v, %.0f s", sh, len(through), result.Failing, time.Since(began).Seconds())
	return result
}

func union(a, b outcomes) map[string]bool {
	all := make(map[string]bool)
	for _, one := range []outcomes{a, b} {
		for call := range one {
			all[call] = true
		}
	}
	return all
}

// failing returns the calls with an error, sorted, without -6: older brokers do not have it.
func (o outcomes) failing() []string {
	var all []string
	for call, outcome := range o {
		if strings.HasPrefix(outcome, "error: ") && call != pendingUpload {
			all = append(all, call+": "+strings.TrimPrefix(outcome, "error: "))
		}
	}
	slices.Sort(all)
	return all
}

// running is a client that was started.
type running struct {
	client         clients.Client
	topic          string
	process        *kafka.Process
	stdout, stderr bytes.Buffer
}

// start starts a client. Its topics and groups begin with the prefix.
func (s *rig) start(t *testing.T, c clients.Client, e clients.Environment, bootstrap, prefix string) *running {
	t.Helper()
	r := &running{client: c, topic: prefix + "-" + topicName(c)}
	cmd, err := c.Command(t.Context(), e, "calls", bootstrap, r.topic)
	must(t, err)
	cmd.Stdout, cmd.Stderr, cmd.Dir = &r.stdout, &r.stderr, t.TempDir()
	r.process, err = kafka.StartProcess(cmd)
	must(t, err)
	t.Cleanup(r.process.Kill)
	return r
}

// topicName is a client's name as a part of a topic's.
func topicName(c clients.Client) string {
	return strings.NewReplacer("/", "-", "@", "").Replace(c.Name) + "-" + c.Version
}

// wait returns what the client reported, once it has ended. One that has to be killed, or that
// fails without an error of a call, has an outcome too.
func (r *running) wait(t *testing.T) outcomes {
	t.Helper()
	found, reported := make(outcomes), false
	select {
	case <-r.process.Done():
	case <-time.After(clientTimeout):
		r.process.Kill()
		found["end"] = "error: killed after " + clientTimeout.String()
	}
	for line := range strings.Lines(r.stdout.String()) {
		var l struct{ Call, Result, Error string }
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			t.Fatalf("%s printed %q: %v", r.client.Name, line, err)
		}
		outcome := strings.ReplaceAll(l.Result, r.topic, "TOPIC")
		if l.Error != "" {
			reported = true
			outcome = "error: " + strings.ReplaceAll(l.Error, r.topic, "TOPIC")
		}
		if before, ok := found[l.Call]; ok {
			outcome = before + ", " + outcome
		}
		found[l.Call] = outcome
	}
	if err := r.process.Err(); err != nil && !reported && found["end"] == "" {
		found["end"] = "error: " + err.Error()
	}
	if len(found) == 0 {
		t.Fatalf("%s %s reported %v and ended with %v\n%s", r.client.Name, r.client.Version, found, r.process.Err(), r.errors())
	}
	return found
}

// errors is the end of what the client wrote to standard error.
func (r *running) errors() string {
	text := r.stderr.String()
	return text[max(0, len(text)-6000):]
}
