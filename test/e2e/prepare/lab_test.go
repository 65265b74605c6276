// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }

// nobody runs tiergate if the test is root.
const nobody = 65534

// lab is a cluster whose node 1 is the controller, and is never lost. Methods without an error result fail the test.
type lab struct {
	*replication.Cluster
	stand.Base
	client *kgo.Client
	// dir has tiergate, and files that it may read.
	dir string
	// listener is the inter-broker listener. remote is the folder of remote storage.
	listener, remote string
}

func newLab(t *testing.T) *lab {
	t.Helper()
	l := &lab{Base: stand.NewBase(t), listener: "PLAINTEXT"}
	var err error
	l.dir, err = os.MkdirTemp("", "tiergate-prepare-")
	l.Must(err)
	t.Cleanup(func() { os.RemoveAll(l.dir) })
	binary, err := os.ReadFile(stand.Binary())
	l.Must(errors.Join(err, os.Chmod(l.dir, 0o755), os.WriteFile(filepath.Join(l.dir, "tiergate"), binary, 0o755)))
	return l
}

func properties(brokers int) map[string]string {
	p := cluster.Properties(brokers)
	maps.Copy(p, map[string]string{
		"offsets.topic.replication.factor": strconv.Itoa(brokers), "transaction.state.log.replication.factor": strconv.Itoa(brokers),
		"remote.log.manager.copier.thread.pool.size": "16", "replica.fetch.backoff.ms": "250", "replica.fetch.wait.max.ms": "100",
	})
	return p
}

func launch(t *testing.T, version string, brokers int, changes ...func(*lab, *kafka.Options)) *lab {
	t.Helper()
	l := newLab(t)
	o := kafka.Options{Version: version, TieredStorage: kafka.TieredStorageOn, Dir: l.dir, Properties: properties(brokers)}
	for id := range int32(brokers) {
		o.Nodes = append(o.Nodes, kafka.NodeOptions{NodeID: id + 1, Role: kafka.RoleBroker, Properties: map[string]string{}})
	}
	o.Nodes[0].Role = kafka.RoleCombined
	for _, change := range changes {
		change(l, &o)
	}
	c, err := replication.Without(stand.Brokers(t, o))
	l.Must(err)
	l.use(c)
	return l
}

func (l *lab) use(c *replication.Cluster) {
	l.Cluster, l.remote = c, cmp.Or(l.remote, c.RemoteDir())
	l.T.Cleanup(c.Close)
	stand.LogBrokersOnFailure(l.T, c.Kafka())
	for dir := filepath.Dir(c.RemoteDir()); strings.HasPrefix(filepath.Base(dir), "tiergate-"); dir = filepath.Dir(dir) {
		l.Must(os.Chmod(dir, 0o755))
	}
	var err error
	l.client, err = c.Client(kgo.ProducerLinger(0))
	l.Must(err)
	l.T.Cleanup(l.client.Close)
}

// run runs a subtest on the same brokers, unless an earlier one has left them in an unknown state.
func (l *lab) run(name string, test func(*lab)) {
	if !l.T.Run(name, func(t *testing.T) {
		sub := *l
		sub.T = t
		test(&sub)
	}) {
		l.T.FailNow()
	}
}

func (l *lab) file(name string, content []byte) string {
	file := filepath.Join(l.dir, name)
	l.Must(os.WriteFile(file, content, 0o644))
	return file
}

// twoLogDirs gives a stopped node two log folders.
func (l *lab) twoLogDirs(node int32) {
	n := l.Node(node)
	l.Must(n.SetProperty("log.dirs", n.DataDir()+"/a,"+n.DataDir()+"/b"))
}

// folders returns the folders of a partition on a node.
func (l *lab) folders(node int32, partition string) []string {
	one, _ := filepath.Glob(filepath.Join(l.Node(node).DataDir(), partition))
	two, _ := filepath.Glob(filepath.Join(l.Node(node).DataDir(), "?", partition))
	return append(one, two...)
}

// process is a tiergate that has been started.
type process struct {
	*cluster.Command
	l    *lab
	args []string
}

func (l *lab) start(args ...string) *process {
	l.T.Helper()
	words := append([]string{filepath.Join(l.dir, "tiergate")}, args...)
	if id := strconv.Itoa(nobody); os.Geteuid() == 0 {
		words = append([]string{"setpriv", "--reuid", id, "--regid", id, "--clear-groups", "--pdeathsig", "keep"}, words...)
	}
	cmd := exec.CommandContext(l.Ctx, words[0], words[1:]...)
	cmd.Dir = l.dir
	started, err := cluster.StartCommand(cmd, l.dir)
	l.Must(err)
	return &process{started, l, args}
}

func (p *process) awaitOutput(text string) {
	p.l.T.Helper()
	p.l.Must(p.Await(p.l.Ctx, text))
}

// wait returns the output.
func (p *process) wait(code int) string {
	p.l.T.Helper()
	if got, err := p.Wait(p.l.Ctx); err != nil || got != code {
		p.l.T.Fatalf("%v: exit code %d, %v; want %d:\n%s", p.args, got, err, code, p.Output())
	}
	if !slices.Contains(p.args, "--json") {
		p.l.T.Logf("tiergate %s\n%s", p.args[0], p.Output())
	}
	return p.Output()
}

// ownedBy gives the log directories of a node to the user who runs tiergate, and returns the node's properties file.
func (l *lab) ownedBy(node int32) string {
	if os.Geteuid() == 0 { // The brokers are root.
		_ = filepath.WalkDir(l.Node(node).DataDir(), func(path string, _ fs.DirEntry, _ error) error {
			_ = os.Lchown(path, nobody, nobody)
			return nil
		})
	}
	return l.Node(node).PropertiesPath()
}

// startPrepare starts `tiergate prepare` for a node, as the owner of its log directories.
func (l *lab) startPrepare(node int32, flags ...string) *process {
	l.T.Helper()
	return l.start(append([]string{
		"prepare", l.ownedBy(node), "-b", l.Node(1).ListenerAddress(l.listener), "--min-saving", "1", "--exclude-topic", "alone-*",
	}, flags...)...)
}

// row is an element of any list of the result.
type row struct {
	Topic, Reason, Group, State, Type string
	Partition                         int32
	Start, End                        int64
	Replaced                          bool
	MayLead                           bool       `json:"may_lead"`
	Newest                            *time.Time `json:"newest_record"`
	Others                            []int32    `json:"other_replicas"`
	MayHaveMore                       []int32    `json:"may_have_more"`
	HaveMore                          []int32    `json:"have_more"`
}

type result struct {
	End                         string
	Seconds                     float64
	Prepared, Restored, Removed []row
	NotPrepared                 []row `json:"not_prepared"`
	NotRestored                 []row `json:"not_restored"`
	Groups                      []row `json:"groups_ahead"`
	Doubts                      []row `json:"in_doubt"`
	RemoteRead                  bool  `json:"remote_read"`
	HeldBack                    bool  `json:"held_back"`
	GroupsComplete              bool  `json:"groups_complete"`
	Next                        []step
}

func (p *process) result(code int) (res result) {
	p.l.T.Helper()
	p.l.DecodeResult(p.wait(code), &res)
	return res
}

func (l *lab) prepare(node int32, code int, flags ...string) result {
	l.T.Helper()
	return l.startPrepare(node, append(flags, "--json")...).result(code)
}

// find returns the row of a topic, or an empty one.
func find(rows []row, topic string) row {
	if i := slices.IndexFunc(rows, func(r row) bool { return r.Topic == topic }); i >= 0 {
		return rows[i]
	}
	return row{}
}

// intact runs the command that prepare names for after the start.
func (l *lab) intact(node int32, topics ...string) {
	l.T.Helper()
	args := []string{"replicas", "-b", l.Node(1).Address(), "--node", fmt.Sprint(node), "--read"}
	for _, topic := range topics {
		args = append(args, "--topic", topic)
	}
	l.Await("intact replicas", func(context.Context) error { // a broker needs a moment for the metadata of remote segments
		p := l.start(args...)
		if err := p.Err(); err != nil {
			return fmt.Errorf("%w:\n%s", err, p.Output())
		}
		return nil
	})
}

// namesLostMarker runs the same command for a topic that was restored in the middle of its transaction.
func (l *lab) namesLostMarker(topic string) {
	l.T.Helper()
	l.Await("the finding in "+topic, func(context.Context) error {
		out := l.start("replicas", "-b", l.Node(1).Address(), "--read", "--json", "--topic", topic).wait(2)
		if !strings.Contains(out, "at the offsets 7 to 8 (records: 2)") {
			return errors.New(out)
		}
		return nil
	})
}
