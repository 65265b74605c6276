// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/output"
)

// TieredStorage is whether brokers have a remote log storage.
type TieredStorage uint8

const (
	// TieredStorageOff is remote.log.storage.system.enable=false.
	TieredStorageOff TieredStorage = iota
	// TieredStorageOn uses Kafka's LocalTieredStorage, in a directory that all nodes share.
	TieredStorageOn
)

// Options describe a cluster. Version is required; everything else has a default.
type Options struct {
	// Version is the Kafka version, such as Kafka41.
	Version string
	// ClusterID is a Kafka Uuid, which is 22 characters of base64. The default is the same for all clusters.
	ClusterID string
	// Nodes are the nodes of the cluster. The default is one node with id 1.
	Nodes []NodeOptions
	// TieredStorage applies to every node. It is off by default.
	TieredStorage TieredStorage
	// Properties apply to every node, and override those of the launcher.
	Properties map[string]string
	// HeapMiB is the largest heap of a node. Default 384.
	HeapMiB int
	// JVM has additional Java options for all nodes.
	JVM []string
	// Dir is where Launch creates a directory for the files of the cluster, which Close removes. The default is the
	// system's temporary directory.
	Dir string
	// Dial connects the cluster's own clients to the nodes. The default is the dialer of package net.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Logger gets the progress. Default: none.
	Logger *slog.Logger
}

// Role is process.roles of a node.
type Role string

const (
	// RoleCombined is a broker and a controller in one process, the default.
	RoleCombined Role = "broker,controller"
	// RoleBroker is a broker only. Another node is the controller.
	RoleBroker Role = "broker"
	// RoleController is a controller only ("isolated"). It has no listener other than the controller's, so ordinary
	// clients cannot reach it.
	RoleController Role = "controller"
)

// NodeOptions describe one node.
type NodeOptions struct {
	// NodeID is node.id, at least 0.
	NodeID int32
	// Role is what the node is. Default: RoleCombined.
	Role Role
	// Listeners are added to PLAINTEXT, which every broker has for other brokers and for the cluster's own clients.
	Listeners []Listener
	// Properties apply to this node, and override Options.Properties.
	Properties map[string]string
	// JVM has Java options for this node, in addition to Options.JVM.
	JVM []string
	// Version is the Kafka version that this node runs, as during a rolling upgrade. The node is still formatted with
	// Options.Version, which so decides metadata.version. The default is Options.Version.
	Version string
	// Host is the IP address at which the node listens. Default: 127.0.0.1.
	Host string
	// Prefix is a command that the node's Java is started with, such as nsenter. It must exec Java.
	Prefix []string
}

// Listener is one more listener of a node.
type Listener struct {
	// Name is in capital letters, and must not be PLAINTEXT or CONTROLLER.
	Name string
	// Protocol is PLAINTEXT (the default), SSL, SASL_PLAINTEXT or SASL_SSL. Put the further settings that the last
	// three need into NodeOptions.Properties.
	Protocol string
	// Port is the port on the node's Host. The default is a free port.
	Port int
	// Advertised is the host:port that is advertised to clients of this listener. Default: its
	// own address.
	Advertised string
	// AdvertisedHost is advertised with the listener's own port, if Advertised is empty. A test can use a name that
	// does not resolve, to show which clients connect to the advertised address.
	AdvertisedHost string
}

// advertised returns the advertised address.
func (n *Node) advertised(l Listener) string {
	switch {
	case l.Advertised != "":
		return l.Advertised
	case l.AdvertisedHost != "":
		return net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(l.Port))
	}
	return n.at(l.Port)
}

// Cluster is a set of running brokers. Methods are safe for concurrent use, except that
// one node must not be started and stopped at the same time.
type Cluster struct {
	jars    Jars
	options Options
	dir     string
	nodes   []*Node
	log     *slog.Logger

	client *kgo.Client // for topics, records and configs
	admin  *kadm.Client
}

// WaitTimeout bounds one wait for a process or a broker. A broker takes 3 to 10 s to start, and
// several times as long on a machine that is busy with others.
const WaitTimeout = 5 * time.Minute

// Launch fetches the jars if necessary, starts all nodes, and waits until each of them responds
// and every partition has a leader. The caller must Close the cluster.
func Launch(ctx context.Context, options Options) (*Cluster, error) {
	log := cmp.Or(options.Logger, slog.New(slog.DiscardHandler))
	if err := Check(ctx, options.Version); err != nil {
		return nil, err
	}
	jars, err := Fetch(ctx, options.Version, log)
	if err != nil {
		return nil, err
	}
	c := &Cluster{jars: jars, options: options, log: log}
	if c.dir, err = newFolder(options.Dir, "tiergate-kafka-"+options.Version+"-"); err != nil {
		return nil, fmt.Errorf("directory of the cluster: %w", err)
	}
	if err = c.launch(ctx); err == nil {
		c.client, err = c.Client()
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	c.admin = newAdmin(c.client)
	return c, nil
}

// newFolder creates a directory whose name begins with prefix. It returns the absolute path, because each broker runs
// in its own working directory.
func newFolder(parent, prefix string) (string, error) {
	if parent != "" {
		if err := os.MkdirAll(parent, 0o755); err != nil {
			return "", err
		}
	}
	dir, err := os.MkdirTemp(parent, prefix)
	if err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}

// newAdmin returns a client that does not give up after 15 s, as kadm does by default.
func newAdmin(client *kgo.Client) *kadm.Client {
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(60_000)
	return admin
}

// launch prepares the nodes and starts them.
func (c *Cluster) launch(ctx context.Context) error {
	if err := c.layout(); err != nil {
		return err
	}
	began := time.Now()
	if err := c.jars.classes().prepare(ctx, c.jars.ClassPath(), len(c.nodes)); err != nil {
		c.log.Info("Kafka starts without a class archive", "error", err)
	}
	if err := Together(c.nodes, func(n *Node) error { return n.format(ctx) }); err != nil {
		return err
	}
	for _, n := range c.nodes {
		if err := n.SetVersion(ctx, cmp.Or(n.options.Version, c.jars.Version)); err != nil {
			return err
		}
	}
	if err := c.StartNodes(ctx); err != nil {
		return err
	}
	for _, n := range c.Brokers() {
		if err := n.jars.classes().keepList(n.loadedClassesPath()); err != nil {
			c.log.Info("no list of classes for an archive", "error", err)
		}
	}
	c.log.Info("Kafka is up", "version", c.jars.Version, "nodes", len(c.nodes), "took", time.Since(began).Round(time.Second/10).String())
	return nil
}

// layout gives every node its ports, directory and properties.
func (c *Cluster) layout() error {
	nodes := c.options.Nodes
	if len(nodes) == 0 {
		nodes = []NodeOptions{{NodeID: 1}}
	}
	for _, o := range nodes {
		o.Role = cmp.Or(o.Role, RoleCombined)
		ports, err := FreePorts(2 + len(o.Listeners))
		if err != nil {
			return err
		}
		n := &Node{cluster: c, options: o, jars: c.jars, dir: filepath.Join(c.dir, fmt.Sprintf("node-%d", o.NodeID)), controllerPort: ports[0]}
		c.nodes = append(c.nodes, n)
		if o.Role == RoleController {
			continue
		}
		n.listeners = append(n.listeners, Listener{Name: "PLAINTEXT", Protocol: "PLAINTEXT", Port: ports[1]})
		for i, l := range o.Listeners {
			if l.Protocol == "" {
				l.Protocol = "PLAINTEXT"
			}
			if l.Port == 0 {
				l.Port = ports[2+i]
			}
			n.listeners = append(n.listeners, l)
		}
	}
	for _, n := range c.nodes {
		if err := n.writeProperties(); err != nil {
			return err
		}
	}
	return nil
}

// StartNodes starts every node that is not running, at the same time, and waits until all of
// them respond.
func (c *Cluster) StartNodes(ctx context.Context) error {
	for _, n := range c.nodes {
		if n.Running() {
			continue
		}
		if err := n.launch(); err != nil {
			return err
		}
	}
	return Together(c.nodes, func(n *Node) error { return n.waitReady(ctx) })
}

// Restart stops every node with SIGTERM and starts it again on its data and ports. Each
// partition gets a new leader epoch.
func (c *Cluster) Restart(ctx context.Context) error {
	if err := Together(c.nodes, func(n *Node) error { return n.Stop(ctx) }); err != nil {
		return err
	}
	return c.StartNodes(ctx)
}

// SetFeature raises a feature to a level. The cluster refuses that until every controller has
// registered with the features of its version, which takes a while after its start
// (FeatureControlManager.reasonNotSupported).
func (c *Cluster) SetFeature(ctx context.Context, name string, level int16) error {
	return PollFor(ctx, WaitTimeout, fmt.Sprintf("%s to be %d", name, level), func(ctx context.Context) error {
		updated, err := c.admin.UpdateFeatures(ctx, false, kadm.FeatureUpdate{Feature: name, MaxVersionLevel: level, UpgradeType: 1})
		return cmp.Or(err, updated.Error())
	})
}

// Close kills every node and removes the directory of the cluster. Calling it again has no effect.
func (c *Cluster) Close() {
	if c.client != nil {
		c.client.Close()
	}
	for _, n := range c.nodes {
		n.Kill()
	}
	if err := os.RemoveAll(c.dir); err != nil {
		c.log.Warn("the folder of the cluster cannot be removed", "error", err)
	}
}

// Admin returns an admin client for the PLAINTEXT listeners. Cluster.Close closes it.
func (c *Cluster) Admin() *kadm.Client { return c.admin }

// Jars returns the jars that the cluster began with, for tools of the same version.
func (c *Cluster) Jars() Jars { return c.jars }

// ClusterID is Options.ClusterID, or its default.
func (c *Cluster) ClusterID() string { return cmp.Or(c.options.ClusterID, clusterID) }

// Node returns the node with that id; nil when there is none.
func (c *Cluster) Node(nodeID int32) *Node {
	for _, n := range c.nodes {
		if n.options.NodeID == nodeID {
			return n
		}
	}
	return nil
}

// Nodes returns all nodes in the order of Options.
func (c *Cluster) Nodes() []*Node { return c.nodes }

// Brokers returns the nodes that are brokers, in the order of Options.
func (c *Cluster) Brokers() []*Node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *Node) bool { return !n.isBroker() })
}

// BootstrapServers returns the PLAINTEXT addresses of all brokers.
func (c *Cluster) BootstrapServers() []string { return output.Texts(c.Brokers(), (*Node).Address) }

// Client returns a new franz-go client for the PLAINTEXT listeners, which the caller must close. By default it does not
// compress, because the tests' records would then be too small to fill segments.
func (c *Cluster) Client(opts ...kgo.Opt) (*kgo.Client, error) {
	all := append([]kgo.Opt{
		kgo.SeedBrokers(c.BootstrapServers()...),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RequestRetries(50),
		kgo.UnknownTopicRetries(-1), // a broker learns of a new topic some time after the controller's response
	}, opts...)
	if c.options.Dial != nil {
		all = append([]kgo.Opt{kgo.Dialer(c.options.Dial)}, all...)
	}
	return kgo.NewClient(all...)
}

// properties returns a node's server.properties. The node's properties override the cluster's,
// which override the launcher's.
func (c *Cluster) properties(n *Node) map[string]string {
	p := n.baseProperties()
	if c.options.TieredStorage == TieredStorageOn {
		maps.Copy(p, c.tieredProperties())
	}
	maps.Copy(p, c.options.Properties)
	maps.Copy(p, n.options.Properties)
	return p
}

// Together does an action for all items at the same time, and returns the errors of all.
func Together[T any](all []T, action func(T) error) error {
	errs := make([]error, len(all))
	var group sync.WaitGroup
	for i, one := range all {
		group.Go(func() { errs[i] = action(one) })
	}
	group.Wait()
	return errors.Join(errs...)
}
