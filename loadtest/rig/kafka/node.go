// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// Node is one broker, controller, or both. Its ports, its data and its version stay the same
// over restarts, unless MoveListener or SetVersion change them in between.
type Node struct {
	cluster        *Cluster
	options        NodeOptions
	jars           Jars
	dir            string
	controllerPort int
	listeners      []Listener
	running        *Process
	runLogOff      int64 // where the log of the latest run starts in LogPath
	// newDisk is set from Wipe until the node is ready.
	newDisk bool
}

// NodeID returns node.id.
func (n *Node) NodeID() int32 { return n.options.NodeID }

func (n *Node) isBroker() bool     { return n.options.Role != RoleController }
func (n *Node) isController() bool { return n.options.Role != RoleBroker }

// at returns the address of one of the node's ports.
func (n *Node) at(port int) string {
	return net.JoinHostPort(cmp.Or(n.options.Host, "127.0.0.1"), strconv.Itoa(port))
}

// Address returns the address of the PLAINTEXT listener, which every broker has.
func (n *Node) Address() string { return n.at(n.listeners[0].Port) }

// ControllerAddress returns where the node's controller listens, which brokers register
// with (KIP-631); no client needs it.
func (n *Node) ControllerAddress() string { return n.at(n.controllerPort) }

// ListenerAddress returns the address on which the broker listens for the named listener, which may differ from the
// advertised address. It panics if the node has no such listener.
func (n *Node) ListenerAddress(name string) string {
	i := slices.IndexFunc(n.listeners, func(l Listener) bool { return l.Name == name })
	if i < 0 {
		panic(fmt.Sprintf("node %d has no listener %s", n.options.NodeID, name))
	}
	return n.at(n.listeners[i].Port)
}

// MoveListener gives a listener another port, from the node's next start on. The node must be down.
func (n *Node) MoveListener(name string) error {
	i := slices.IndexFunc(n.listeners, func(l Listener) bool { return l.Name == name })
	if i < 0 || n.Running() {
		return fmt.Errorf("node %d: no listener %s to move, or the node is running", n.options.NodeID, name)
	}
	ports, err := FreePorts(1)
	if err != nil {
		return err
	}
	n.listeners[i].Port = ports[0]
	return n.writeProperties()
}

// SetProperty sets a property, from the node's next start on. The node must be down. A dynamic config would come too
// late for some tests, because a broker starts its followers before it applies dynamic configs
// (BrokerMetadataPublisher).
func (n *Node) SetProperty(name, value string) error {
	if n.Running() {
		return fmt.Errorf("node %d is running", n.options.NodeID)
	}
	n.options.Properties = maps.Clone(n.options.Properties) // the caller of Launch owns the map
	if n.options.Properties == nil {
		n.options.Properties = make(map[string]string)
	}
	n.options.Properties[name] = value
	return n.writeProperties()
}

// Version returns the version of Kafka that the node runs or was last set to run.
func (n *Node) Version() string { return n.jars.Version }

// SetVersion makes the node run another version on its existing data from its next start on, as in a rolling upgrade.
// The node must be down. The jars are fetched if necessary.
func (n *Node) SetVersion(ctx context.Context, version string) error {
	if n.Running() {
		return fmt.Errorf("node %d is running", n.options.NodeID)
	}
	jars, err := Fetch(ctx, version, n.cluster.log)
	if err != nil {
		return err
	}
	n.jars = jars
	return nil
}

// DataDir is the broker's log.dirs.
func (n *Node) DataDir() string { return filepath.Join(n.dir, "logs") }

// LogPath is the file that the broker's output goes to, over all its runs.
func (n *Node) LogPath() string { return filepath.Join(n.dir, "broker.log") }

// LogTail returns the errors and the last lines of that file.
func (n *Node) LogTail() string { return logTail(n.LogPath()) }

// PropertiesPath is the node's server.properties.
func (n *Node) PropertiesPath() string { return filepath.Join(n.dir, "server.properties") }

// loadedClassesPath is where the node lists its classes, until its version has such a list.
func (n *Node) loadedClassesPath() string {
	return filepath.Join(n.dir, "classes-"+n.jars.Version+".list")
}

// PID returns the process id of the running broker, 0 when it is down.
func (n *Node) PID() int {
	if !n.Running() {
		return 0
	}
	return n.running.PID()
}

// Running reports whether the broker's process is alive.
func (n *Node) Running() bool {
	return n.running != nil && n.running.Running()
}

// Start starts a node that is down and waits until it responds and leads.
func (n *Node) Start(ctx context.Context) error {
	if n.Running() {
		return fmt.Errorf("node %d is running", n.options.NodeID)
	}
	if err := n.launch(); err != nil {
		return err
	}
	return n.waitReady(ctx)
}

// Stop sends SIGTERM, a controlled shutdown, and waits for the end. A node that is down
// stays down.
func (n *Node) Stop(ctx context.Context) error {
	if !n.Running() {
		return nil
	}
	if err := n.running.Terminate(ctx); err != nil {
		return fmt.Errorf("node %d: %w\n%s", n.options.NodeID, err, n.LogTail())
	}
	return nil
}

// Kill kills the broker with SIGKILL, like a power cut.
func (n *Node) Kill() {
	if n.Running() {
		n.running.Kill()
	}
}

// Wipe gives a node that is down an empty, newly formatted log directory, like a replaced disk.
func (n *Node) Wipe(ctx context.Context) error {
	if n.Running() {
		return fmt.Errorf("node %d is running", n.options.NodeID)
	}
	if err := os.RemoveAll(n.DataDir()); err != nil {
		return fmt.Errorf("wipe node %d: %w", n.options.NodeID, err)
	}
	n.newDisk = true
	return n.format(ctx)
}

// format writes the metadata that a KRaft node needs before its first start.
func (n *Node) format(ctx context.Context) error {
	args := []string{"format", "-t", n.cluster.ClusterID(), "-c", n.PropertiesPath()}
	r, err := n.jars.Run(ctx, Tool{Class: "kafka.tools.StorageTool", Args: args})
	if err == nil && r.ExitCode != 0 {
		err = errors.New(r.String())
	}
	if err != nil {
		return fmt.Errorf("format node %d: %w", n.options.NodeID, err)
	}
	return nil
}

// launch starts the process and returns at once.
func (n *Node) launch() error {
	log, err := os.OpenFile(n.LogPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("log of node %d: %w", n.options.NodeID, err)
	}
	defer log.Close() // the child has its own descriptor
	end, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("log of node %d: %w", n.options.NodeID, err)
	}
	n.runLogOff = end
	heap := n.cluster.options.HeapMiB
	if heap == 0 {
		heap = 384
	}
	args := append([]string{
		"-Xmx" + strconv.Itoa(heap) + "m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto",
		"-Djava.net.preferIPv4Stack=true", "-Djava.awt.headless=true",
		"-Dorg.slf4j.simpleLogger.showDateTime=true",
		"-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
		"-Dorg.slf4j.simpleLogger.logFile=System.out",
		"-cp", n.jars.ClassPath(),
	}, slices.Concat(n.jars.classes().brokerOptions(n.loadedClassesPath()), n.cluster.options.JVM, n.options.JVM)...)
	words := slices.Concat(n.options.Prefix, []string{"java"}, args, []string{"kafka.Kafka", n.PropertiesPath()})
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = n.dir
	cmd.Stdout = log
	cmd.Stderr = log
	p, err := StartProcess(cmd)
	if err != nil {
		return fmt.Errorf("start node %d: %w", n.options.NodeID, err)
	}
	n.running = p
	return nil
}

// waitReady waits until the broker is fully up. It must respond to ApiVersions and appear in its own Metadata. Every
// partition that it can lead must have a leader, and tiered storage must be initialized.
func (n *Node) waitReady(ctx context.Context) error {
	err := n.running.AwaitReady(ctx, WaitTimeout, "a broker that responds", n.ready)
	if err == nil {
		n.newDisk = false
		return nil
	}
	if !n.Running() {
		err = fmt.Errorf("the broker ended before it responded: %w", err)
	}
	return fmt.Errorf("node %d of Kafka %s: %w\n%s", n.options.NodeID, n.jars.Version, err, n.LogTail())
}

// ready returns nil if the conditions of waitReady hold.
func (n *Node) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if !n.isBroker() {
		return n.started()
	}
	c, err := dialWith(ctx, n.cluster.options.Dial, n.Address(), "launcher")
	if err != nil {
		return err
	}
	defer c.Close()
	versions := kmsg.NewPtrApiVersionsRequest()
	if _, err := c.Request(ctx, versions); err != nil {
		return err
	}
	metadata := kmsg.NewPtrMetadataRequest() // all topics
	metadata.Version = 9
	resp, err := c.Request(ctx, metadata)
	if err != nil {
		return err
	}
	if err := n.leads(resp.(*kmsg.MetadataResponse)); err != nil {
		if election := n.missedElection(resp.(*kmsg.MetadataResponse)); election != nil {
			_, _ = c.Request(ctx, election) // The next check shows whether it has worked.
		}
		return err
	}
	return n.started()
}

// These lines appear in the broker's log, and are the same in Kafka 3.9 to 4.4.
const (
	// startedLine means that all listeners are bound. Before it, one listener may already respond while another fails
	// to bind, which ends the broker.
	startedLine = "Kafka Server started"
	// remoteMetadataLine means that tiered storage has its metadata topic. A broker that is stopped before this line
	// hangs forever: TopicBasedRemoteLogMetadataManager.close joins the thread that waits for the topic, and the broker
	// no longer responds.
	remoteMetadataLine = "Initialized topic-based RLMM resources successfully"
)

// started returns nil if the log of this run says that everything is up. The log must be read, because no response of
// the broker has that information.
func (n *Node) started() error {
	log, err := os.ReadFile(n.LogPath())
	if err != nil {
		return err
	}
	log = log[min(n.runLogOff, int64(len(log))):]
	lines := []string{startedLine}
	hasOtherManager := n.cluster.options.Properties[codec.MetadataManagerClass] != ""
	if n.cluster.options.TieredStorage == TieredStorageOn && n.isBroker() && !hasOtherManager {
		lines = append(lines, remoteMetadataLine)
	}
	for _, line := range lines {
		if !bytes.Contains(log, []byte(line)) {
			return fmt.Errorf("the log does not say %q yet", line)
		}
	}
	return nil
}

func (n *Node) isListed(m *kmsg.MetadataResponse) bool {
	return slices.ContainsFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == n.options.NodeID })
}

// canLead reports whether the node is in the ISR, or is the only replica and has a new disk. With eligible leader
// replicas (KIP-966), even the only replica leaves the ISR when its broker stops.
func (n *Node) canLead(p kmsg.MetadataResponseTopicPartition) bool {
	sole := slices.Equal(p.Replicas, []int32{n.options.NodeID})
	return slices.Contains(p.ISR, n.options.NodeID) || sole && n.newDisk
}

// missedElection returns a preferred election for the partitions that have no leader although this node runs and can
// lead them, or nil. After a start on a new disk, the controller elects nobody if it unfences the broker before it has
// learnt the broker's new directory id.
func (n *Node) missedElection(m *kmsg.MetadataResponse) *kmsg.ElectLeadersRequest {
	election := kmsg.NewPtrElectLeadersRequest()
	election.Version = 2
	election.TimeoutMillis = 5000
	for _, t := range m.Topics {
		topic := kmsg.ElectLeadersRequestTopic{Topic: *t.Topic}
		for _, p := range t.Partitions {
			if p.Leader < 0 && n.canLead(p) {
				topic.Partitions = append(topic.Partitions, p.Partition)
			}
		}
		if len(topic.Partitions) > 0 {
			election.Topics = append(election.Topics, topic)
		}
	}
	if len(election.Topics) == 0 || !n.isListed(m) {
		return nil
	}
	return election
}

func (n *Node) leads(m *kmsg.MetadataResponse) error {
	if !n.isListed(m) {
		return fmt.Errorf("node %d is not among the %d brokers of its own metadata", n.options.NodeID, len(m.Brokers))
	}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if n.canLead(p) && (p.Leader < 0 || p.ErrorCode != 0) {
				return fmt.Errorf("%s-%d has no leader (error code %d)", *t.Topic, p.Partition, p.ErrorCode)
			}
		}
	}
	return nil
}
