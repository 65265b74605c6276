// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// nowhere is an address at which no broker listens.
const nowhere = "127.0.0.1:1"

// TestNewDiskOfAVoter is the one case of a dynamic quorum in the release check.
func TestNewDiskOfAVoter(t *testing.T) {
	stand.Tier(t, stand.Release)
	stand.NeedBrokers(t)
	q := newQuorum(t, kafka.Kafka41)
	q.startTogether()
	q.replaceDisks(q.nodes[0])
}

func TestDynamicQuorum(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	t.Run("standalone-secured", func(t *testing.T) {
		t.Parallel()
		q := newQuorum(t, kafka.Kafka41)
		q.secure()
		q.writeFiles()
		first, second, third := q.nodes[0], q.nodes[1], q.nodes[2]

		// The only node of a new cluster has nobody to wait for.
		q.WantExit(0, stand.ShellLine("tiergate", "prepare", first.file(), "-b", first.brokers, "--protect", "--wait=1h"))
		q.format(first, "--standalone")
		q.start(first)
		q.follow(second, q.prepare(0, second))
		q.awaitVoters(first, second)
		q.findsTheLeaderOfANewCluster(first)
		q.findsTheLeaderOfANewCluster(second)
		q.follow(third, q.prepare(0, third))

		q.writeHistory()
		q.printsRefusals()
		q.holdsBitnamisImage()
		q.replaceDisks(q.nodes...)
	})

	// Kafka 4.1 ignores the setting for auto-join, so there the steps must still be printed.
	for _, version := range stand.Repeats(kafka.Kafka44, kafka.Kafka41) {
		t.Run("auto-join-"+version, func(t *testing.T) {
			t.Parallel()
			q := newQuorum(t, version)
			q.set(map[string]string{"controller.quorum.auto.join.enable": "true"})
			q.startTogether()
			q.replaceDisks(q.nodes...)
		})
	}
	for _, version := range stand.Repeats(kafka.Kafka39, kafka.Kafka44) {
		t.Run("initial-controllers-"+version, func(t *testing.T) {
			t.Parallel()
			q := newQuorum(t, version)
			q.startTogether()
			q.keepsAVoterThatKeepsItsID()
			q.giveAnotherAddress(q.nodes[2])
			q.replaceDisks(q.nodes...)
		})
	}
	t.Run("lost-quorum", func(t *testing.T) {
		t.Parallel()
		var q *quorum
		stand.SetUp(t, func(int) error {
			if q != nil {
				q.stopAll()
			}
			q = newQuorum(t, kafka.Kafka41)
			q.startTogether()
			return q.loseQuorum()
		})
		q.regainsTheQuorum()
	})
}

// initialControllers returns the flag that formats a node with these directory ids.
func (q *quorum) initialControllers(ids map[int32]string) string {
	var voters []string
	for _, m := range q.nodes {
		voters = append(voters, fmt.Sprintf("%d@%s:%s", m.id, m.controller, ids[m.id]))
	}
	return "--initial-controllers=" + strings.Join(voters, ",")
}

var firstIDs = map[int32]string{1: "Zmlyc3QtZGlzay1vZi0wMQ", 2: "Zmlyc3QtZGlzay1vZi0wMg", 3: "Zmlyc3QtZGlzay1vZi0wMw"}

// startTogether founds a quorum of three, in which every node has all bootstrap servers.
func (q *quorum) startTogether() {
	q.set(map[string]string{serversKey: q.nodes[0].controller + "," + q.nodes[1].controller + "," + q.nodes[2].controller})
	q.writeFiles()
	for _, m := range q.nodes {
		q.format(m, q.initialControllers(firstIDs))
	}
	q.start(q.nodes...)
	q.writeHistory()
}

func (q *quorum) prepare(code int, m *member, flags ...string) string {
	q.T.Helper()
	var servers []string
	for _, other := range q.nodes {
		if other != m && other.process != nil {
			servers = append(servers, other.brokers)
		}
	}
	words := []string{"tiergate", "prepare", m.file(), "-b", strings.Join(servers, ","), "--min-saving=1"}
	return q.WantExit(code, stand.ShellLine(append(words, flags...)...))
}

// follow does the printed steps, and nothing else.
func (q *quorum) follow(m *member, output string) {
	steps := printedStep.FindAllStringSubmatch(output, -1)
	if len(steps) == 0 {
		q.T.Fatal("no step is printed")
	}
	for _, step := range steps {
		text, commands := step[1], slices.Collect(strings.Lines(step[2]))
		switch {
		case text == "Start the broker.":
			q.start(m)
		case len(commands) == 0:
			q.T.Fatalf("this step has no command: %s", text)
		case strings.Contains(text, "until CurrentVoters has"):
			q.Await(text, func(context.Context) error { return votes(m, q.Shell(commands[0])) })
		case strings.Contains(text, "When the broker is in sync"):
			q.awaitInSync()
			q.Await(text, func(context.Context) error { return succeeded(q.Shell(commands[0])) })
		case strings.Contains(text, "repeat one that times out"), strings.Contains(text, "add it to the quorum"):
			// For a node that has never voted, only docs/prepare.md says to repeat the command.
			for _, command := range commands {
				q.Await(command, func(context.Context) error { return q.runUnlessTimedOut(command) })
			}
		default:
			for _, command := range commands {
				q.WantExit(0, strings.TrimSpace(command))
			}
		}
	}
}

func (q *quorum) runUnlessTimedOut(command string) error {
	result := q.Shell(command)
	q.T.Logf("$ %s%s%s", strings.TrimLeft(command, " "), result.Stderr, result.Stdout)
	if result.ExitCode != 0 && !strings.Contains(result.Stderr, "TimeoutException") {
		q.T.Fatalf("the exit code is %d", result.ExitCode)
	}
	if result.ExitCode != 0 {
		q.restartUnregistered()
	}
	return succeeded(result)
}

// restartUnregistered follows docs/prepare.md. Kafka 3.9 and 4.1 do not repeat a controller's registration that takes
// more than 5 s (KAFKA-20247), and Kafka's tools cannot find a leader that is not registered.
func (q *quorum) restartUnregistered() {
	for _, m := range q.nodes {
		if log, _ := os.ReadFile(m.logFile()); strings.Contains(string(log), "channel manager timed out") {
			q.T.Logf("node %d restarts, because its registration has timed out", m.id)
			q.stop(m)
			q.start(m)
		}
	}
}

func succeeded(result kafka.Result) error {
	if result.ExitCode != 0 {
		return errors.New(result.String())
	}
	return nil
}

// votes reads the output of `kafka-metadata-quorum.sh describe --status` as the printed step says.
func votes(m *member, status kafka.Result) error {
	voters, observers, _ := strings.Cut(status.Stdout, "CurrentObservers")
	if id := fmt.Sprintf(`"id": %d,`, m.id); !strings.Contains(voters, id) || strings.Contains(observers, id) {
		return errors.New(status.String())
	}
	return nil
}

func (q *quorum) wants(output string, texts ...string) {
	q.T.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			q.T.Errorf("the output lacks %q", text)
		}
	}
}

func (q *quorum) writeHistory() {
	configs := map[string]*string{"remote.storage.enable": new("true"), "segment.bytes": new("1048576"), "retention.ms": new("-1")}
	configs["local.retention.ms"] = new(cluster.LongLocalRetention)
	q.Await("the topic", func(ctx context.Context) error {
		_, err := kadm.NewClient(q.client).CreateTopic(ctx, 1, 3, configs, replicated)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
	q.write(fullLog)
	q.Await("two remote segments", func(context.Context) error {
		if segments, _ := filepath.Glob(q.dir + "/remote/*/" + replicated + "-0-*/*.log"); len(segments) < 2 {
			return fmt.Errorf("these are uploaded: %v", segments)
		}
		return nil
	})
	q.awaitInSync()
}

func (q *quorum) write(records int) {
	ctx, cancel := context.WithTimeout(q.Ctx, kafka.WaitTimeout)
	defer cancel()
	for range records {
		key := fmt.Sprint("record-", len(q.written))
		q.Must(q.client.ProduceSync(ctx, &kgo.Record{Topic: replicated, Key: []byte(key), Value: make([]byte, recordBytes)}).FirstErr())
		q.written = append(q.written, key)
	}
}

func (q *quorum) awaitInSync() {
	q.Await("all replicas in sync", func(ctx context.Context) error {
		topics, err := kadm.NewClient(q.client).ListTopicsWithInternal(ctx)
		for _, name := range []string{replicated, codec.RemoteLogMetadata} {
			if p := topics[name].Partitions[0]; len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("%s has the ISR %v", name, p.ISR)
			}
		}
		return err
	})
}

func (q *quorum) awaitOutOfISRs(m *member) {
	q.Await(fmt.Sprint("the ISRs without node ", m.id), func(ctx context.Context) error {
		topics, err := kadm.NewClient(q.client).ListTopicsWithInternal(ctx)
		for name, topic := range topics {
			if slices.Contains(topic.Partitions[0].ISR, m.id) {
				return fmt.Errorf("it is in that of %s", name)
			}
		}
		return err
	})
}

func (q *quorum) hasEveryRecord() {
	if keys := q.records(); !slices.Equal(keys, q.written) {
		q.T.Errorf("got the records %v, want %v", keys, q.written)
	}
}

// records returns the keys that a consumer gets.
func (q *quorum) records() (keys []string) {
	running := slices.IndexFunc(q.nodes, func(m *member) bool { return m.process.Running() })
	consumer, err := kgo.NewClient(kgo.SeedBrokers(q.nodes[running].clients), kgo.ConsumeTopics(replicated))
	q.Must(err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(q.Ctx, kafka.WaitTimeout)
	defer cancel()

	for len(keys) < len(q.written) && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { keys = append(keys, string(r.Key)) })
	}
	return keys
}

func (q *quorum) replaceDisks(members ...*member) {
	for _, m := range members {
		q.replaceDisk(m)
		q.follow(m, q.prepare(0, m))
		q.awaitVoters(q.nodes...)
		q.write(1)
	}
	q.hasEveryRecord()
}

// newBroker returns the properties of a fourth node, which is only a broker and has a new disk.
func (q *quorum) newBroker(changes map[string]string) map[string]string {
	properties := maps.Clone(q.nodes[0].properties)
	maps.Copy(properties, map[string]string{"node.id": "4", "process.roles": "broker", "log.dirs": q.T.TempDir()})
	maps.Copy(properties, changes)
	return properties
}

func (q *quorum) prepareNewBroker(code int, changes map[string]string, flags ...string) string {
	q.T.Helper()
	file := filepath.Join(q.dir, "new-broker.properties")
	q.writeProperties(file, q.newBroker(changes))
	return q.WantExit(code, stand.ShellLine(append([]string{"tiergate", "prepare", file}, flags...)...))
}

// findsTheLeaderOfANewCluster gives a broker one of two voters as its only bootstrap server. One of them is a follower.
func (q *quorum) findsTheLeaderOfANewCluster(m *member) {
	output := q.prepareNewBroker(0, map[string]string{serversKey: m.controller}, "-b", nowhere, "--protect")
	q.wants(output, "the controllers say that the cluster is new")
}

func (q *quorum) printsRefusals() {
	const keystore = "listener.name.controller.ssl.keystore.location"
	for want, changes := range map[string]map[string]string{
		"lacks DESCRIBE on the cluster":  {controllerJAAS: plainLogin + ` username="weak" password="w";`},
		"the controller refuses":         {controllerJAAS: plainLogin + ` username="controller" password="wrong";`},
		"certificate":                    {keystore: ""},
		"cannot read the broker's login": {keystore: filepath.Join(q.dir, "absent.pem")},
	} {
		q.wants(q.prepareNewBroker(0, changes, "-b", q.nodes[0].brokers, "--dry-run"), "note: tiergate cannot", want)
		q.wants(q.prepareNewBroker(0, changes, "-b", nowhere, "--protect", "--wait=0s"), "tiergate cannot", want)
	}
	if output := q.prepareNewBroker(0, nil, "-b", q.nodes[0].brokers, "--dry-run"); strings.Contains(output, "note:") {
		q.T.Error("the right login has a note")
	}
}

// holdsBitnamisImage gives tiergate the variables of Bitnami's image. The image itself does not run.
func (q *quorum) holdsBitnamisImage() {
	password := filepath.Join(q.dir, "password")
	q.Must(os.WriteFile(password, []byte("c\n"), 0o600))
	words := []string{
		"env", "KAFKA_CONTROLLER_USER=controller", "KAFKA_CONTROLLER_PASSWORD_FILE=" + password, "KAFKA_TLS_TYPE=PEM",
		"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=" + q.nodes[1].controller, "KAFKA_MOUNTED_CONF_DIR=" + q.dir,
	}
	for key, value := range q.newBroker(nil) {
		if key != serversKey && !strings.HasPrefix(key, "listener.name.") {
			words = append(words, "KAFKA_CFG_"+strings.ToUpper(strings.ReplaceAll(key, ".", "_"))+"="+value)
		}
	}
	words = append(words, "tiergate", "prepare", "--image=bitnami", "-b", nowhere, "--protect", "--wait=0s")
	q.wants(q.WantExit(2, stand.ShellLine(words...)), "its disk is new, but the cluster is not")
}

// keepsAVoterThatKeepsItsID formats as a start script with --initial-controllers does, in place of the printed format.
func (q *quorum) keepsAVoterThatKeepsItsID() {
	m := q.nodes[2]
	q.replaceDisk(m)
	output := q.prepare(0, m)
	q.format(m, q.initialControllers(firstIDs))
	q.start(m)
	guarded := regexp.MustCompile(`(?m)^    (.*(?:remove|add)-controller.*)`).FindAllStringSubmatch(output, -1)
	if len(guarded) != 2 {
		q.T.Fatalf("got %d commands that change the voters, want 2", len(guarded))
	}
	meta := filepath.Join(m.dataDir(), "meta.properties")
	for _, command := range guarded {
		q.Must(os.Rename(meta, meta+".away"))
		q.wants(q.WantExit(1, command[1]), "NOT RUN")
		q.Must(os.Rename(meta+".away", meta))
		q.WantExit(0, command[1])
		q.awaitVoters(q.nodes...)
	}
	q.awaitInSync()
}

// giveAnotherAddress lets a node's next start be that of a new machine, whose controller only listeners names.
func (q *quorum) giveAnotherAddress(m *member) {
	ports, err := kafka.FreePorts(1)
	q.Must(err)
	m.controller = kafka.Loopback(ports[0])
	m.properties["advertised.listeners"] = fmt.Sprintf("PLAINTEXT://%s,BROKERS://%s", m.clients, m.brokers)
	m.properties["listeners"] = m.properties["advertised.listeners"] + ",CONTROLLER://" + m.controller
	q.writeFiles()
}

// loseQuorum only formats and starts the first new disk. The second one then ends the quorum.
func (q *quorum) loseQuorum() error {
	first, second := q.nodes[0], q.nodes[1]
	q.replaceDisk(first)
	q.format(first, "--no-initial-controllers")
	q.start(first)
	q.awaitInSync()
	voters, err := q.voters(q.Ctx)
	q.Must(err)
	if !maps.Equal(voters, firstIDs) {
		return fmt.Errorf("the voters have changed to %v", voters)
	}

	q.replaceDisk(second)
	return q.Poll("a quorum without a leader", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if _, err := q.voters(ctx); err == nil {
			return errors.New("it has one")
		}
		return nil
	})
}

func (q *quorum) stopAll() {
	for _, m := range q.nodes {
		if m.process != nil {
			q.stop(m)
		}
	}
}

// regainsTheQuorum takes the steps of docs/quorum.md.
func (q *quorum) regainsTheQuorum() {
	first, second, intact := q.nodes[0], q.nodes[1], q.nodes[2]
	q.wants(q.prepare(1, second, "--wait=1s"), "DO NOT FORMAT")

	log, err := os.ReadFile(intact.logFile())
	q.Must(err)
	q.wants(string(log), "Latest set of voters", firstIDs[second.id])
	q.format(second, q.initialControllers(firstIDs))
	q.wants(q.prepare(0, second, "--wait=1s"), "Start the broker.")
	q.start(second)
	q.awaitInSync()

	// The run before an ordinary start finds the node that only observes, and does not hold it back.
	q.stop(first)
	q.follow(first, q.prepare(0, first, "--protect"))
	q.awaitVoters(q.nodes...)
	q.hasEveryRecord()
}
