// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/load/budget"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/raw"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/upstream/login"
)

// cluster is a set of running brokers. The client admin connects to them directly.
type cluster struct {
	spec Cluster
	real *kafka.Cluster // of kind: real
	sim  *sim.Cluster   // of kind: sim
	// server is the process of a cluster of kind frames.
	server *kafka.Process
	admin  *kgo.Client
	// bootstrap are the direct addresses.
	bootstrap []string
	tls       *tls.Config
	sasl      sasl.Mechanism
	topics    map[string]*sharedTopic
	// remaining has the topics that the run has created and not deleted yet. If a deletion failed, the value is its
	// error.
	remaining map[string]error

	// budget limits what the run writes to an existing cluster, and is nil for other clusters. bonus is the part of it
	// that a workload without a fixed rate gets for each turn, beyond its least allowance.
	budget *budget.Budget
	bonus  int64
	// reuses is set if the room of deleted topics is used again, which makes leastBonus possible in every turn.
	reuses     bool
	leastBonus int64
	// rest is the demand of the turns that have not begun. It is kept up to date only while reuses is set.
	rest demand
	// charged has what each topic has taken from the budget, without the records of shared topics.
	charged map[string]int64
	// deleteDelay is how long the brokers keep the files of a deleted topic.
	deleteDelay time.Duration
	// defaultReplicas is the default.replication.factor of an existing cluster, or 0 if it is unknown.
	defaultReplicas int
}

// retrySoon is the backoff of all clients of the harness. kgo's own backoff begins at 250 ms,
// which is longer than a whole test on the simulated cluster.
func retrySoon(tries int) time.Duration {
	return min(20*time.Millisecond<<min(tries, 6), time.Second)
}

const clientID = "tiergate-loadtest"

// baseOptions are the options of every client of the harness.
func baseOptions(a access) []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(a.bootstrap...),
		kgo.ClientID(clientID),
		kgo.RetryBackoffFn(retrySoon),
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.MetadataMaxAge(30 * time.Second),
		kgo.DisableClientMetrics(),
		// By default, the client takes EOF before the first response as a sign of missing TLS, and does not retry. Here
		// such an EOF comes from an injected fault.
		kgo.AlwaysRetryEOF(),
	}
	if a.sasl != nil {
		opts = append(opts, kgo.SASL(a.sasl))
	}
	return append(opts, kgo.Dialer(a.dialConn))
}

// dialTimeout bounds opening one connection.
const dialTimeout = 5 * time.Second

// startCluster starts brokers with the given listeners for targets.
func startCluster(ctx context.Context, spec Cluster, listeners []listenerFor, log *slog.Logger) (*cluster, error) {
	c := &cluster{spec: spec, topics: make(map[string]*sharedTopic), remaining: make(map[string]error), charged: make(map[string]int64)}
	var err error
	switch spec.Kind {
	case ClusterReal:
		err = c.startReal(ctx, listeners, log)
	case ClusterSim:
		err = c.startSim()
	case ClusterExisting:
		c.bootstrap = spec.Bootstrap
		c.tls, c.sasl, err = credentials(spec.login)
	case ClusterFrames:
		c.bootstrap = make([]string, 1)
		c.server, c.bootstrap[0], err = raw.StartServer(ctx)
	}
	if err == nil {
		c.admin, err = kgo.NewClient(append(baseOptions(c.access()), kgo.RetryTimeout(30*time.Second))...)
	}
	if err == nil {
		err = c.ping(ctx)
	}
	if err != nil {
		c.close()
		return nil, fmt.Errorf("cluster %s: %w", spec.Name, err)
	}
	return c, nil
}

// ping returns an error if no broker accepts the login, and says which setting to change.
func (c *cluster) ping(ctx context.Context) error {
	err := c.admin.Ping(ctx)
	if err == nil || c.spec.Kind != ClusterExisting {
		return err
	}

	if wrong, ok := errors.AsType[x509.HostnameError](err); ok && isLoopback(wrong.Host) {
		return fmt.Errorf("%w; if this is a port forward, use the broker's advertised address: --cluster HOST:PORT --connect-to HOST:PORT=%s",
			err, c.bootstrap[0])
	}

	names := login.FlagNames()
	names.SASL += " or --command-config"
	names.User += " or --command-config"
	explainer := login.Explainer{Names: names, Plaintext: c.tls == nil, SASL: c.spec.login.SASL}
	return cmp.Or(explainer.Explain(err), err)
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func (c *cluster) close() {
	if c.admin != nil {
		c.admin.Close()
	}
	if c.real != nil {
		c.real.Close()
	}
	if c.sim != nil {
		c.sim.Close()
	}
	if c.server != nil {
		c.server.Kill()
	}
}

// listenerFor is an additional listener on every broker of a real cluster, which only one target uses.
type listenerFor struct {
	name string
	// ports are where the brokers listen, by the index of the node.
	ports []int
	// advertised are the addresses that the brokers advertise. If it is nil, they advertise the listener's own
	// addresses.
	advertised []string
}

func (c *cluster) startReal(ctx context.Context, listeners []listenerFor, log *slog.Logger) error {
	o := kafka.Options{
		Version: c.spec.Version, HeapMiB: int(c.spec.Heap >> 20), JVM: c.spec.JVM, Dir: c.spec.Dir, Logger: log,
		Properties: map[string]string{
			// The launcher's defaults are meant for small brokers, and would limit the throughput.
			"socket.send.buffer.bytes": "-1", "socket.receive.buffer.bytes": "-1", // the kernel's own tuning
			"log.retention.check.interval.ms": "1000", "message.max.bytes": strconv.Itoa(16 << 20),
		},
	}
	if c.spec.Tiered {
		o.TieredStorage = kafka.TieredStorageOn
	}
	maps.Copy(o.Properties, c.spec.Properties)
	for i := range c.spec.Brokers {
		n := kafka.NodeOptions{NodeID: int32(i)}
		for _, l := range listeners {
			k := kafka.Listener{Name: l.name, Port: l.ports[i]}
			if l.advertised != nil {
				k.Advertised = l.advertised[i]
			}
			n.Listeners = append(n.Listeners, k)
		}
		o.Nodes = append(o.Nodes, n)
	}
	var err error
	if c.real, err = kafka.Launch(ctx, o); err != nil {
		return err
	}
	c.bootstrap = c.real.BootstrapServers()
	return nil
}

// simVersion returns the simulated version of the cluster's brokers.
func (c *Cluster) simVersion() (sim.Version, error) {
	v, ok := sim.ParseVersion(c.Version[:strings.LastIndexByte(c.Version, '.')])
	if !ok {
		return v, fmt.Errorf("invalid version %s of a simulated cluster: want 3.8 to 4.3", c.Version)
	}
	return v, nil
}

func (c *cluster) startSim() error {
	v, err := c.spec.simVersion()
	if err != nil {
		return err
	}
	o := sim.Options{Version: v, Brokers: c.spec.Brokers}
	if c.spec.Tiered {
		o.SystemRemoteStorage = codec.RemoteStorageEnabled
	}
	if c.sim, err = sim.New(o); err != nil {
		return err
	}
	c.bootstrap = c.sim.Addresses()
	return nil
}

// createTopic creates a topic and waits until the leader of every partition responds.
func (c *cluster) createTopic(ctx context.Context, t Topic) error {
	if c.sim != nil {
		st := sim.Topic{Name: t.Name}
		for range t.Partitions {
			l := tierlog.New(0)
			if t.Tiered {
				l.SetRemoteStorage(codec.RemoteStorageEnabled)
			}
			st.Partitions = append(st.Partitions, l)
		}
		return c.sim.AddTopics(st)
	}
	if err := c.budget.Take(int64(t.Partitions) * partitionOverhead); err != nil {
		return err
	}
	names, partitions := []string{t.Name}, int32(t.Partitions)
	// The request is not canceled, because the broker would create the topic anyway. Only the response shows whether
	// this run created the topic, and so may delete it.
	if err := kafka.RequestTopics(context.WithoutCancel(ctx), c.admin, names, partitions, c.replicas(t), t.configs()); err != nil {
		return err
	}
	c.remaining[t.Name] = nil
	c.charged[t.Name] = int64(t.Partitions) * partitionOverhead
	return kafka.AwaitLeaders(ctx, c.admin, names, partitions)
}

// replicas returns the replication factor with which a topic is created.
func (c *cluster) replicas(t Topic) int16 {
	if c.real != nil {
		return int16(min(t.Replicas, c.spec.Brokers))
	}
	return int16(t.Replicas)
}

// configs returns the configs with which the topic is created.
func (t *Topic) configs() map[string]string {
	configs := make(map[string]string)
	maps.Copy(configs, t.Configs)
	if t.Tiered {
		configs["remote.storage.enable"] = "true"
	}
	if t.Uploaded || t.Copied && t.noCopy == nil {
		configs["segment.bytes"] = cmp.Or(configs["segment.bytes"], "1048576")
	}
	if t.Uploaded {
		configs["local.retention.bytes"] = cmp.Or(configs["local.retention.bytes"], "1")
	}
	return configs
}

// deleteTopics deletes topics to free disk space. If a topic of this run cannot be deleted, it stays in c.remaining.
func (c *cluster) deleteTopics(ctx context.Context, names ...string) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	deleted, err := kadm.NewClient(c.admin).DeleteTopics(ctx, names...)
	for _, name := range names {
		if why := cmp.Or(err, deleted[name].Err); why == nil || errors.Is(why, kerr.UnknownTopicOrPartition) {
			if c.reuses {
				c.budget.Deleted(c.charged[name], c.deleteDelay)
			}
			delete(c.charged, name)
			delete(c.remaining, name)
		} else if _, created := c.remaining[name]; created {
			c.remaining[name] = why
		}
	}
}

// deleteRemaining deletes the topics that this run has left on an existing cluster, even if ctx is canceled. It returns
// a sentence for each topic that could not be deleted, and one with the remedy.
func (c *cluster) deleteRemaining(ctx context.Context) []string {
	if c.spec.Kind != ClusterExisting {
		return nil
	}
	c.deleteTopics(context.WithoutCancel(ctx), slices.Collect(maps.Keys(c.remaining))...)
	var stay []string
	for _, name := range slices.Sorted(maps.Keys(c.remaining)) {
		stay = append(stay, fmt.Sprintf("topic %s of cluster %s was not deleted: %v", name, c.spec.Name, c.remaining[name]))
	}
	if len(stay) > 0 {
		stay = append(stay, "to delete the topics that this run has left, run: "+c.deleteCommand(c.undeleted()))
	}
	return stay
}

// endOffsets returns the end offsets of a topic, requested directly.
func (c *cluster) endOffsets(ctx context.Context, topic string) (map[int32]int64, error) {
	o, err := kadm.NewClient(c.admin).ListEndOffsets(ctx, topic)
	if err == nil {
		err = o.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("offsets of topic %s: %w", topic, err)
	}
	m := make(map[int32]int64)
	o.Each(func(l kadm.ListedOffset) { m[l.Partition] = l.Offset })
	return m, nil
}

// nodes returns the addresses that brokers advertise to admin, by node id.
func (c *cluster) nodes(ctx context.Context) (map[int32]string, error) {
	m, err := kadm.NewClient(c.admin).BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	nodes := make(map[int32]string)
	for _, b := range m.Brokers {
		nodes[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	return nodes, nil
}

// software describes the cluster for the report.
func (c *cluster) software() report.Software {
	return report.Software{Name: "cluster " + c.spec.Name, Version: c.spec.words()}
}

// words describes the cluster in one line.
func (c *Cluster) words() string {
	switch c.Kind {
	case ClusterReal:
		return fmt.Sprintf("Apache Kafka %s, %s, heap %s", c.Version, program.Count(c.Brokers, "broker"), c.Heap)
	case ClusterSim:
		return fmt.Sprintf("simulated (kfake) Kafka %s, %s", c.Version, program.Count(c.Brokers, "broker"))
	case ClusterExisting:
		text := "existing, at " + strings.Join(c.Bootstrap, ", ")
		if len(c.connectTo) > 0 {
			text += ", with --connect-to"
		}
		return text
	case ClusterFrames:
	}
	return "one thread that responds with prepared frames"
}
