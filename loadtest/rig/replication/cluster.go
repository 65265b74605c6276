// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package replication runs real Kafka brokers with tiered storage that replicate through tiergate.
//
// Each broker has its own tiergate process with a direct listener, and advertises that port for its inter-broker
// listener. The clients of this package use the brokers' PLAINTEXT listeners, so that only the brokers' requests pass
// through tiergate.
package replication

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
)

// Listener is the name of the inter-broker listener.
const Listener = "REPLICATION"

// LastTieredOffset is the broker property that enables KIP-1023 in followers of Kafka 4.3 and later.
const LastTieredOffset = "follower.fetch.last.tiered.offset.enable"

// Mode is a value of tiergate's key replica_bootstrap. The empty one omits the key.
type Mode string

// The values of replica_bootstrap.
const (
	Requested Mode = "requested"
	Always    Mode = "always"
	Off       Mode = "off"
)

// Options describe a cluster. Version and Binary are required.
type Options struct {
	// Version of Kafka that formats the cluster, and that nodes run by default.
	Version string
	// Binary is the path of tiergate.
	Binary string
	// Mode of every tiergate.
	Mode Mode
	// Brokers is the number of brokers, with node ids from 1. Node 1 is also the only controller:
	// do not wipe its disk. Default: 2.
	Brokers int
	// Bypassed are the nodes that advertise their own port at first; see Cluster.Bypass.
	Bypassed []int32
	// Properties of every broker.
	Properties map[string]string
	// Protocol of the inter-broker listener. Default: PLAINTEXT.
	Protocol string
	// UpstreamYAML and ListenerYAML are more keys of tiergate's upstream block and of its listener,
	// and YAML more keys of the top level. Each is the inside of a flow mapping or, for YAML, whole
	// lines: `tls: {ca_file: ca.pem}, sasl: {...}`.
	UpstreamYAML, ListenerYAML, YAML string
	// BeforeLaunch may change the brokers' options. The tiergate processes are already started.
	BeforeLaunch func(*kafka.Options) error
	// Logger gets the progress. Default: none.
	Logger *slog.Logger
}

// Cluster is the brokers and their tiergate processes. One goroutine may start, stop and
// reconfigure them; the other methods are safe for concurrent use.
type Cluster struct {
	*cluster.Cluster

	options Options
	dir     string
	proxies map[int32]*proxy
	// bootstrap are the quoted addresses of all brokers: a reload fails if none of them is up.
	bootstrap []string
}

// proxy is the tiergate in front of one broker.
type proxy struct {
	gate *gate.Gate
	// The ports of tiergate's listener and of the broker's inter-broker listener.
	front, back int
}

// Launch starts the tiergate processes and then the brokers. The caller must Close the cluster.
func Launch(ctx context.Context, o Options) (*Cluster, error) {
	dir, err := os.MkdirTemp("", "tiergate-replication-")
	if err != nil {
		return nil, err
	}
	c := &Cluster{options: o, dir: dir, proxies: make(map[int32]*proxy)}
	if err := c.launch(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Without returns brokers that replicate directly, without tiergate. Close closes them too.
func Without(brokers *kafka.Cluster) (*Cluster, error) {
	c, err := cluster.New(brokers)
	return &Cluster{Cluster: c}, err
}

func (c *Cluster) launch(ctx context.Context) error {
	o := c.options
	brokers := cmp.Or(o.Brokers, 2)
	options := kafka.Options{Version: o.Version, TieredStorage: kafka.TieredStorageOn, Dir: c.dir, Logger: o.Logger, Properties: properties(brokers)}
	maps.Copy(options.Properties, o.Properties)
	ports, err := kafka.FreePorts(2 * brokers)
	if err != nil {
		return err
	}
	for _, port := range ports[brokers:] {
		c.bootstrap = append(c.bootstrap, strconv.Quote(kafka.Loopback(port)))
	}
	for i := range brokers {
		id, p := int32(i+1), &proxy{front: ports[i], back: ports[brokers+i]}
		if err := c.launchProxy(id, p); err != nil {
			return err
		}
		listener := kafka.Listener{Name: Listener, Protocol: o.Protocol, Port: p.back}
		if !slices.Contains(o.Bypassed, id) {
			listener.Advertised = kafka.Loopback(p.front)
		}
		options.Nodes = append(options.Nodes, kafka.NodeOptions{
			NodeID: id, Role: kafka.RoleBroker, Listeners: []kafka.Listener{listener}, Properties: map[string]string{},
		})
	}
	options.Nodes[0].Role = kafka.RoleCombined
	if o.BeforeLaunch != nil {
		if err := o.BeforeLaunch(&options); err != nil {
			return err
		}
	}
	if c.Cluster, err = cluster.Launch(ctx, options); err != nil {
		return fmt.Errorf("%w\ntiergate of node 1 logged:\n%s", err, c.Gate(1).LogTail())
	}
	for id, p := range c.proxies {
		if err := p.gate.AwaitReady(ctx, kafka.WaitTimeout); err != nil {
			return fmt.Errorf("tiergate of node %d: %w\n%s", id, err, p.gate.LogTail())
		}
	}
	return nil
}

// properties are those of every broker, unless Options.Properties override them.
func properties(brokers int) map[string]string {
	p := cluster.Properties(brokers)
	p["inter.broker.listener.name"] = Listener
	p["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
	return p
}

// launchProxy does not wait for tiergate, which is ready only when it has reached a broker.
func (c *Cluster) launchProxy(id int32, p *proxy) (err error) {
	folder := filepath.Join(c.dir, fmt.Sprintf("tiergate-%d", id))
	if err := os.Mkdir(folder, 0o750); err != nil {
		return err
	}
	if p.gate, err = gate.New(gate.Options{Binary: c.options.Binary, Folder: folder, Config: c.config(p), Control: true}); err != nil {
		return err
	}
	if err := p.gate.Launch(); err != nil {
		return err
	}
	c.proxies[id] = p
	return nil
}

// config returns the configuration of one tiergate.
func (c *Cluster) config(p *proxy) string {
	more := func(keys string) string {
		if keys == "" {
			return ""
		}
		return ", " + keys
	}
	o := c.options
	config := fmt.Sprintf("upstream: {bootstrap_servers: [%s]%s}\nlisteners: [{name: replication, direct: {%q: %q}%s}]\n%s\n",
		strings.Join(c.bootstrap, ", "), more(o.UpstreamYAML), kafka.Loopback(p.front), kafka.Loopback(p.back), more(o.ListenerYAML), o.YAML)
	if o.Mode != "" {
		config += fmt.Sprintf("replica_bootstrap: %s\n", o.Mode)
	}
	return config
}

// Close kills all processes and removes their files.
func (c *Cluster) Close() {
	if c.Cluster != nil {
		c.Cluster.Close()
	}
	for _, p := range c.proxies {
		p.gate.Kill()
	}
	_ = os.RemoveAll(c.dir) // a temporary directory
}

// Gate returns the tiergate in front of a node, to read its log and metrics, or to stop and start it.
func (c *Cluster) Gate(node int32) *gate.Gate { return c.proxies[node].gate }

// GateAddress returns the address at which the tiergate of a node listens.
func (c *Cluster) GateAddress(node int32) string { return kafka.Loopback(c.proxies[node].front) }

// SetMode reloads every tiergate with another mode. One that is down has it from its next start on.
func (c *Cluster) SetMode(ctx context.Context, mode Mode) error {
	c.options.Mode = mode
	for id, p := range c.proxies {
		err := p.gate.Configure(c.config(p))
		if err == nil && p.gate.Process().Running() {
			err = p.gate.Reload(ctx)
		}
		if err != nil {
			return fmt.Errorf("reload tiergate of node %d: %w", id, err)
		}
	}
	return nil
}

// Bypass restarts a node so that it advertises its own port: its followers do not use tiergate.
func (c *Cluster) Bypass(ctx context.Context, node int32) error {
	return c.advertise(ctx, node, c.proxies[node].back)
}

// Attach restarts a node so that it advertises the port of its tiergate.
func (c *Cluster) Attach(ctx context.Context, node int32) error {
	return c.advertise(ctx, node, c.proxies[node].front)
}

func (c *Cluster) advertise(ctx context.Context, node int32, port int) error {
	n := c.Node(node)
	if err := n.Stop(ctx); err != nil {
		return err
	}
	if err := n.SetProperty("advertised.listeners", fmt.Sprintf("PLAINTEXT://%s,%s://%s", n.Address(), Listener, kafka.Loopback(port))); err != nil {
		return err
	}
	return n.Start(ctx)
}
