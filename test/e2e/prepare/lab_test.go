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

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }

// nobody runs tiergate if the test is root.
const nobody = 65534

// unprivilegedLab runs tiergate as the owner of the log directories, who is not root. Node 1 is the controller, and is never lost.
type unprivilegedLab struct {
	stand.Lab
	client *kgo.Client
	// dir has tiergate, and files that it may read.
	dir string
	// listener is the inter-broker listener. remote is the folder of remote storage.
	listener, remote string
}

func newLab(t *testing.T) *unprivilegedLab {
	t.Helper()
	l := &unprivilegedLab{Lab: stand.NewLab(t), listener: "PLAINTEXT"}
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

func launch(t *testing.T, version string, brokers int, changes ...func(*unprivilegedLab, *kafka.Options)) *unprivilegedLab {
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

func (l *unprivilegedLab) use(c *replication.Cluster) {
	l.Cluster = c.Cluster
	l.remote = cmp.Or(l.remote, c.RemoteDir())
	l.T.Cleanup(c.Close)
	stand.LogBrokersOnFailure(l.T, c.Kafka())
	for dir := filepath.Dir(c.RemoteDir()); strings.HasPrefix(filepath.Base(dir), "tiergate-"); dir = filepath.Dir(dir) {
		l.Must(os.Chmod(dir, 0o755))
	}
	l.client = l.Connect(kgo.ProducerLinger(0))
}

func (l *unprivilegedLab) file(name string, content []byte) string {
	file := filepath.Join(l.dir, name)
	l.Must(os.WriteFile(file, content, 0o644))
	return file
}

// twoLogDirs gives a stopped node two log folders.
func (l *unprivilegedLab) twoLogDirs(node int32) {
	n := l.Node(node)
	l.Must(n.SetProperty("log.dirs", n.DataDir()+"/a,"+n.DataDir()+"/b"))
}

// folders returns the folders of a partition on a node.
func (l *unprivilegedLab) folders(node int32, partition string) []string {
	one, _ := filepath.Glob(filepath.Join(l.Node(node).DataDir(), partition))
	two, _ := filepath.Glob(filepath.Join(l.Node(node).DataDir(), "?", partition))
	return append(one, two...)
}

// process is a tiergate that has been started.
type process struct {
	*cluster.Command
	l    *unprivilegedLab
	args []string
}

func (l *unprivilegedLab) start(args ...string) *process {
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
func (l *unprivilegedLab) ownedBy(node int32) string {
	if os.Geteuid() == 0 { // The brokers are root.
		_ = filepath.WalkDir(l.Node(node).DataDir(), func(path string, _ fs.DirEntry, _ error) error {
			_ = os.Lchown(path, nobody, nobody)
			return nil
		})
	}
	return l.Node(node).PropertiesPath()
}

// startPrepare starts `tiergate prepare` for a node, as the owner of its log directories.
func (l *unprivilegedLab) startPrepare(node int32, flags ...string) *process {
	l.T.Helper()
	return l.start(append([]string{
		"prepare", l.ownedBy(node), "-b", l.Node(1).ListenerAddress(l.listener), "--min-saving", "1", "--exclude-topic", "alone-*",
	}, flags...)...)
}

func (p *process) result(code int) (res stand.PrepareResult) {
	p.l.T.Helper()
	p.l.DecodeResult(p.wait(code), &res)
	return res
}

func (l *unprivilegedLab) prepare(node int32, code int, flags ...string) stand.PrepareResult {
	l.T.Helper()
	return l.startPrepare(node, append(flags, "--json")...).result(code)
}

// find returns the row of a topic, or an empty one.
func find(rows []stand.PrepareRow, topic string) stand.PrepareRow {
	if i := slices.IndexFunc(rows, func(r stand.PrepareRow) bool { return r.Topic == topic }); i >= 0 {
		return rows[i]
	}
	return stand.PrepareRow{}
}

// intact runs the command that prepare names for after the start.
func (l *unprivilegedLab) intact(node int32, topics ...string) {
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
func (l *unprivilegedLab) namesLostMarker(topic string) {
	l.T.Helper()
	l.Await("the finding in "+topic, func(context.Context) error {
		out := l.start("replicas", "-b", l.Node(1).Address(), "--read", "--json", "--topic", topic).wait(2)
		if !strings.Contains(out, "at the offsets 7 to 8 (records: 2)") {
			return errors.New(out)
		}
		return nil
	})
}
