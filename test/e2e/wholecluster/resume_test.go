// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package wholecluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/kafka"
	programs "tiergate/test/kit/clients"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

const (
	// resumeTopic has one record of 70 kB in each of three partitions. Each node leads one of them, and the last node coordinates all clients.
	resumeTopic = "resume"
	// lasting is how long a state lasts after all clients have started, so that they fail several times.
	lasting = 5 * time.Second
	// patience is how long clients may take to resume. It is shorter than the 5 minutes after which they would read metadata anyway.
	patience = 2 * time.Minute
)

// cast has the roles that each client plays in its mode "once".
type cast map[string][]string

func everybody() cast {
	return cast{
		javaClient: {"classic", "consumer", "producer", "transactional"},
		librdkafka: {"classic", "consumer", "producer", "transactional"},
		kcat:       {"classic", "assigned", "producer", "transactional"},
	}
}

// only removes all other roles.
func (c cast) only(roles ...string) {
	for name := range c {
		c[name] = slices.DeleteFunc(c[name], func(role string) bool { return !slices.Contains(roles, role) })
	}
}

// TestClientsResume starts clients in every state in which tiergate refuses, hides or withholds something.
func TestClientsResume(t *testing.T) {
	stand.Tier(t, stand.Suite)
	w := startWhole(t, t.Context())
	w.prepareResume(t, t.Context())
	for _, state := range states {
		t.Run(state.name, func(t *testing.T) {
			t.Parallel()
			s := w.newScene(t, t.Context(), everybody())
			s.play(state.enter(s))
		})
	}
}

// testCoordinator is the part of TestClientsResume that always runs. librdkafka keeps a coordinator's address for as long as
// the node id stays the same, so it must never learn an address that refuses connections.
func testCoordinator(t *testing.T, ctx context.Context, w *whole) {
	w.prepareResume(t, ctx)
	s := w.newScene(t, ctx, cast{librdkafka: {"classic", "consumer", "transactional"}, kcat: {"classic"}})
	s.play(beyondTheRange(s))
}

// prepareResume creates the topics and the user of the clients.
func (w *whole) prepareResume(t *testing.T, ctx context.Context) {
	t.Helper()
	must(t, security.AddScramUser(ctx, w.cluster, user, password))
	topics := []string{resumeTopic, resumeTopic + "-out"}
	must(t, w.cluster.CreateTopics(ctx, topics, nodes, nodes, nil))
	w.moveLeaders(t, ctx, shifted(0, nodes, topics...))
	producer, err := w.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	defer producer.Close()
	for p := range int32(nodes) {
		must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: resumeTopic, Partition: p, Value: make([]byte, 70_000)}).FirstErr())
	}

	// The first search for a coordinator creates its topic.
	stand.Await(t, ctx, "coordinators", func(ctx context.Context) error {
		return errors.Join(w.admin.FindGroupCoordinators(ctx, "any").Error(), w.admin.FindTxnCoordinators(ctx, "any").Error())
	})
	w.moveLeaders(t, ctx, shifted(0, nodes, "__consumer_offsets", "__transaction_state"))
}

// lastName numbers the groups and transactional ids.
var lastName atomic.Int32

// newName returns an unused group or transactional id whose coordinator is the last node.
func (s *scene) newName(role string) string {
	find := s.admin.FindGroupCoordinators
	if role == "transactional" {
		find = s.admin.FindTxnCoordinators
	}
	var name string
	stand.Await(s.t, s.ctx, "a name that the last node coordinates", func(ctx context.Context) error {
		name = fmt.Sprintf("%s-%d", resumeTopic, lastName.Add(1))
		if found := find(ctx, name)[name]; found.Err != nil || found.NodeID != nodes {
			return fmt.Errorf("the coordinator is %+v", found)
		}
		return nil
	})
	return name
}

// play starts the clients, lets the state last, and repairs it. Every client must then finish its work.
func (s *scene) play(repair func()) {
	var players []*player
	for name, roles := range s.cast {
		players = append(players, s.start(name, roles))
	}
	for _, p := range players {
		stand.Await(s.t, s.ctx, p.name+" to start", p.all(func(call, result string) bool {
			if want := s.fatalError(p, call); want != "" {
				return result == want
			}
			return result != ""
		}))
	}
	s.awaitSign()
	time.Sleep(lasting) //nolint:forbidigo // Clients do not report their attempts.
	for _, p := range players {
		for call, result := range p.results() {
			if result == "done" && !s.passable {
				s.t.Errorf("%s %s has finished before the repair, so the state shows nothing", p.name, call)
			}
		}
	}

	repair()
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	for _, p := range players {
		_ = kafka.Poll(ctx, p.name+" to end", p.all(func(_, result string) bool { return result != "started" })) // check reports it.
		s.check(p)
	}
}

func (s *scene) awaitSign() {
	if s.sign == nil {
		return
	}
	stand.Await(s.t, s.ctx, "a sign of the state", func(ctx context.Context) error {
		count, err := s.gate.Metric(ctx, s.sign[0], s.sign[1:]...)
		if err == nil && count == 0 {
			return fmt.Errorf("%v is 0", s.sign)
		}
		return err
	})
}

// fatalError returns the error with which a call must give up in this state, if there is one.
func (s *scene) fatalError(p *player, call string) string {
	role, _, _ := strings.Cut(call, "=")
	return s.fatal[p.name+" "+role]
}

// check compares the last results of a program with the expected ones.
func (s *scene) check(p *player) {
	failed := false
	for call, result := range p.results() {
		if want := cmp.Or(s.fatalError(p, call), "done"); result != want {
			s.t.Errorf("%s %s: the last result is %q, want %q", p.name, call, result, want)
			failed = true
		}
	}
	if failed {
		log, _ := os.ReadFile(p.stderr)
		s.t.Logf("--- standard error of %s\n%s", p.name, tail(string(log)))
	}
}

// player is a program in the mode "once".
type player struct {
	name           string
	calls          []string
	stdout, stderr string // names of files
}

func (s *scene) start(name string, roles []string) *player {
	dir := s.t.TempDir()
	p := &player{name: name, stdout: filepath.Join(dir, "stdout"), stderr: filepath.Join(dir, "stderr")}
	for _, role := range roles {
		if !strings.Contains(role, "=") {
			role += "=" + s.newName(role)
		}
		p.calls = append(p.calls, role)
	}
	client, err := programs.One(name)
	must(s.t, err)
	cmd, err := client.Command(s.ctx, s.environment, slices.Concat([]string{"once", s.bootstrap, resumeTopic}, p.calls)...)
	must(s.t, err)
	create := func(path string) *os.File {
		file, err := os.Create(path)
		must(s.t, err)
		s.t.Cleanup(func() { file.Close() })
		return file
	}
	cmd.Dir = dir
	cmd.Stdout = create(p.stdout)
	cmd.Stderr = create(p.stderr)
	process, err := kafka.StartProcess(cmd)
	must(s.t, err)
	s.t.Cleanup(process.Kill)
	return p
}

// results returns the last result or error of each call. It is empty for a call that has not started.
func (p *player) results() map[string]string {
	results := map[string]string{}
	for _, call := range p.calls {
		results[call] = ""
	}
	output, _ := os.ReadFile(p.stdout)
	for line := range bytes.Lines(output) {
		var l struct{ Call, Result, Error string }
		if json.Unmarshal(line, &l) == nil { // The last line may be incomplete.
			results[l.Call] = l.Result + l.Error
		}
	}
	return results
}

// all returns the condition that the results of all calls are good.
func (p *player) all(good func(call, result string) bool) func(context.Context) error {
	return func(context.Context) error {
		results := p.results()
		for call, result := range results {
			if !good(call, result) {
				return fmt.Errorf("the results are %q", results)
			}
		}
		return nil
	}
}
