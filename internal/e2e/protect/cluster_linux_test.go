// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"tiergate/internal/lab/authority"
	"tiergate/internal/lab/cluster"
	"tiergate/internal/testkit"
	"tiergate/internal/testkit/security"
	"tiergate/loadtest/kafka"
)

// layout says which nodes a cluster has.
type layout string

const (
	// combined has the nodes 1 to 3, which are brokers and controllers.
	combined layout = "combined"
	// separate has the brokers 1 to 3, and one controller that never loses its volume.
	separate layout = "separate"
	// pair has the broker 1 and the combined node 2. They use TLS, with a certificate for "localhost" only.
	pair layout = "pair"
)

const (
	// controller is the id of the separate controller.
	controller int32 = 9
	// interBroker is the name of the inter-broker listener.
	interBroker = "BROKERS"
	// gracePeriod is the time after which Kubernetes kills a pod that does not stop.
	gracePeriod = 30 * time.Second
)

// lab is a set of real brokers that can return to a stopped state. Its methods fail the test on an error.
type lab struct {
	*cluster.Cluster
	t      *testing.T
	ctx    context.Context
	layout layout
	dir    string
	// history has the records that each topic had before any fault.
	history map[string][]cluster.Record
	// patience is the time without progress after which nothing more is expected. It is longer on a busy machine.
	patience time.Duration
}

// launch starts the nodes, writes the history, and leaves all nodes stopped. The cluster lasts as long as parent.
func launch(parent, t *testing.T, version string, l layout) *lab {
	c := &lab{t: t, ctx: parent.Context(), layout: l, dir: parent.TempDir()}
	began := time.Now()
	brokers, err := kafka.Launch(c.ctx, c.options(version))
	c.must(err)
	c.patience = max(30*time.Second, time.Since(began)*2/3)
	c.Cluster, err = cluster.New(brokers)
	c.must(err)
	parent.Cleanup(c.Close)
	defer c.killAll()

	c.installCommands()
	c.writeHistory()
	c.saveFirstStates()
	return c
}

func (c *lab) options(version string) kafka.Options {
	o := kafka.Options{Version: version, TieredStorage: kafka.TieredStorageOn, Dir: c.dir, JVM: javaOptions}
	o.Properties = map[string]string{
		"inter.broker.listener.name":                               interBroker,
		"leader.imbalance.check.interval.seconds":                  "3",
		"log.index.size.max.bytes":                                 "4096",
		"log.retention.check.interval.ms":                          "2000",
		"remote.log.manager.task.interval.ms":                      "2000",
		"rlmm.config.remote.log.metadata.topic.num.partitions":     "1",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "3",
		// A broker ends if the metadata topic has no leader by then.
		"rlmm.config.remote.log.metadata.initialization.retry.max.timeout.ms": "900000",
	}
	listeners := []kafka.Listener{{Name: interBroker}}
	add := func(role kafka.Role, ids ...int32) {
		for _, id := range ids {
			o.Nodes = append(o.Nodes, kafka.NodeOptions{NodeID: id, Role: role, Listeners: listeners})
		}
	}

	switch c.layout {
	case combined:
		add(kafka.RoleCombined, 1, 2, 3)
	case separate:
		add(kafka.RoleBroker, 1, 2, 3)
		add(kafka.RoleController, controller)
		o.Nodes[3].Properties = map[string]string{"inter.broker.listener.name": "PLAINTEXT"}
	case pair:
		listeners[0].Protocol = "SSL"
		listeners[0].AdvertisedHost = "localhost"
		add(kafka.RoleBroker, 1)
		add(kafka.RoleCombined, 2)
		maps.Copy(o.Properties, c.tlsProperties())
		o.Properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "2"
		o.Properties["rlmm.config.remote.log.metadata.topic.min.isr"] = "1"
	}
	return o
}

// javaOptions save CPU time. The launcher waits for a line of each of the two loggers.
var javaOptions = []string{
	"-Xms256m", "-XX:MetaspaceSize=128m", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
	"-XX:-UsePerfData", "-XX:CompileThresholdScaling=5",
	"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
	"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=error",
	"-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info",
	"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.server.log.remote.metadata.storage=info",
}

func (c *lab) tlsProperties() map[string]string {
	ca, err := authority.New("brokers")
	c.must(err)
	issued, err := ca.Issue(authority.Leaf{Name: "broker", Hosts: []string{"localhost"}})
	c.must(err)

	keystore, truststore := filepath.Join(c.dir, "broker.pem"), filepath.Join(c.dir, "ca.pem")
	c.must(authority.Write(keystore, issued.Keystore()))
	c.must(authority.Write(truststore, ca.PEM()))
	return security.TLSProperties(interBroker, keystore, truststore, security.ClientCertificatesRequired)
}

func (c *lab) must(err error) {
	c.t.Helper()
	testkit.Must(c.t, err)
}

// state is a copy of remote storage and of all log directories.
type state string

const (
	// allKilled has all replicas in sync. The operating system has lost no write.
	allKilled state = "all-killed"
	// shutDown has separate brokers stopped in the order 3, 2, 1, or combined nodes stopped at once.
	shutDown state = "shut-down"
	// fencedInTurn has separate brokers killed and fenced in the order 3, 1, 2. After a power loss the controller
	// fences them in turn too, but a test could not choose the order.
	fencedInTurn state = "fenced-in-turn"
	// formatted has what the storage tool writes to the brokers' new volumes.
	formatted state = "formatted"
)

// saveFirstStates saves the states that need no further start of the nodes.
func (c *lab) saveFirstStates() {
	// The files of a frozen process are those that a kill would leave.
	c.signal(syscall.SIGSTOP, c.Nodes()...)
	c.save(allKilled)
	c.signal(syscall.SIGCONT, c.Nodes()...)

	c.awaitInSync()
	c.shutDown()
	c.save(shutDown)

	for _, n := range c.Brokers() {
		c.must(n.Wipe(c.ctx))
	}
	c.save(formatted)
}

func (c *lab) shutDown() {
	switch c.layout {
	case combined:
		var stopping sync.WaitGroup
		for _, n := range c.Nodes() {
			stopping.Go(func() { c.terminate(n) })
		}
		stopping.Wait()
	case separate:
		for _, id := range []int32{3, 2, 1, controller} {
			c.must(c.Node(id).Stop(c.ctx))
		}
	case pair:
		c.must(c.Node(1).Stop(c.ctx))
		c.must(c.Node(2).Stop(c.ctx))
	}
}

// terminate stops a node as Kubernetes does. A node that has lost the quorum cannot finish its shutdown.
func (c *lab) terminate(n *kafka.Node) {
	ctx, cancel := context.WithTimeout(c.ctx, gracePeriod)
	defer cancel()
	if n.Stop(ctx) != nil {
		c.t.Logf("node %d was killed at the end of the grace period", n.NodeID())
	}
}

// saveFencedInTurn makes that state, unless an earlier scene has made it.
func (c *lab) saveFencedInTurn() {
	if _, err := os.Stat(filepath.Join(c.dir, string(fencedInTurn))); err == nil {
		return
	}

	c.resume()
	for _, id := range []int32{3, 1} {
		c.Node(id).Kill()
		c.must(c.AwaitOutOfISR(c.ctx, id, replicated))
	}
	c.killAll()
	c.save(fencedInTurn)
}

func (c *lab) directories() []string {
	dirs := []string{c.RemoteDir()}
	for _, n := range c.Nodes() {
		dirs = append(dirs, n.DataDir())
	}
	return dirs
}

// saved returns the place of a directory's copy.
func (c *lab) saved(s state, dir string) string {
	return filepath.Join(c.dir, string(s), fmt.Sprint(slices.Index(c.directories(), dir)))
}

func (c *lab) save(s state) {
	for _, dir := range c.directories() {
		c.copyFiles(dir, c.saved(s, dir))
	}
}

// rewind kills all nodes, and puts a state back.
func (c *lab) rewind(s state) {
	c.killAll()
	for _, n := range c.Nodes() {
		c.must(os.Truncate(n.LogPath(), 0))
	}
	for _, dir := range c.directories() {
		c.must(os.RemoveAll(dir))
		c.copyFiles(c.saved(s, dir), dir)
	}
}

// resume returns to the running cluster before any fault.
func (c *lab) resume() {
	c.rewind(shutDown)
	c.must(c.StartNodes(c.ctx))
	c.awaitInSync()
}

// copyFiles uses cp, because os.CopyFS would fill the holes of Kafka's index files.
func (c *lab) copyFiles(from, to string) {
	c.must(os.MkdirAll(to, 0o755))
	if out, err := exec.Command("cp", "-a", from+"/.", to).CombinedOutput(); err != nil {
		c.t.Fatalf("cp: %v: %s", err, out)
	}
}

func (c *lab) replaceVolumes(ids ...int32) {
	for _, id := range ids {
		c.must(os.RemoveAll(c.Node(id).DataDir()))
		c.must(os.Mkdir(c.Node(id).DataDir(), 0o755))
	}
}

func (c *lab) signal(signal syscall.Signal, nodes ...*kafka.Node) {
	for _, n := range nodes {
		pid := n.PID()
		if pid == 0 {
			c.t.Fatalf("node %d has ended:\n%s", n.NodeID(), n.LogTail())
		}
		c.must(syscall.Kill(pid, signal))
	}
}

func (c *lab) killAll() {
	for _, n := range c.Nodes() {
		n.Kill()
	}
}

// spawn starts a node without the wait of Node.Start, which would also request elections.
func (c *lab) spawn(n *kafka.Node) {
	ended, cancel := context.WithCancel(c.ctx)
	cancel()
	if err := n.Start(ended); !n.Running() {
		c.t.Fatal(err)
	}
}
