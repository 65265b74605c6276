// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package rebuildlab runs real Kafka brokers with tiered storage, each in a network namespace of its
// own, and `tiergate rebuild` beside one of them. It needs Linux and root.
//
// Brokers replicate over the listener REPLICATION. The clients of this package use PLAINTEXT.
package rebuildlab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/google/renameio/v2"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/netns"
	"tiergate/loadtest/rig/replication"
)

// Options describe a cluster of the nodes 1 to 3, of which node 1 is also the controller. Version and Binary are required.
type Options struct {
	// Version of Kafka, and the path of tiergate.
	Version, Binary string
	Security        Security
	IPv6            bool
	// FaultyStorage gives the last broker the plug-in of Lab.Storage.
	FaultyStorage bool
	// Properties of every broker.
	Properties map[string]string
	// HeapMiB and Logger are those of kafka.Options.
	HeapMiB int
	Logger  *slog.Logger
}

// Lab is the brokers and their network.
type Lab struct {
	*cluster.Cluster
	// Flags are those that tiergate needs beside the broker's file.
	Flags []string
	// Storage is nil without Options.FaultyStorage.
	Storage *cluster.Copies

	options Options
	dir     string
	network *netns.Network
	hosts   map[int32]*netns.Host
	client  *kgo.Client
	ledger  ledger
	// ca has issued the certificates; nil: plaintext.
	ca *authority.Authority
}

// Check returns an error that names what this machine lacks, apart from Java.
func Check() error { return netns.Check("nft") }

// Launch starts the brokers. The caller must Close the lab.
func Launch(ctx context.Context, o Options) (*Lab, error) {
	l := &Lab{options: o, hosts: map[int32]*netns.Host{}}
	if err := l.launch(ctx); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

func (l *Lab) launch(ctx context.Context) (err error) {
	o := l.options
	if l.dir, err = os.MkdirTemp("", "tiergate-rebuild-"); err != nil {
		return err
	}
	if l.network, err = netns.NewNetwork(); err != nil {
		return err
	}
	options := kafka.Options{
		Version: o.Version, TieredStorage: kafka.TieredStorageOn, Dir: l.dir, Dial: l.network.Dial, HeapMiB: o.HeapMiB, Logger: o.Logger,
		JVM: []string{"-Djava.net.preferIPv4Stack=false"}, // Java's default: IPv4 through sockets of IPv6
		Properties: map[string]string{
			"inter.broker.listener.name":   replication.Listener,
			"auto.leader.rebalance.enable": "false",
			"broker.session.timeout.ms":    "15000",
			// The metadata of remote segments must survive a wiped broker, and be writable while it is down.
			"rlmm.config.remote.log.metadata.topic.replication.factor": "3",
			"rlmm.config.remote.log.metadata.topic.min.isr":            "1",
			"rlmm.config.remote.log.metadata.topic.num.partitions":     "1",
			// An upload mostly waits for its metadata.
			"remote.log.manager.thread.pool.size":        "16",
			"remote.log.manager.copier.thread.pool.size": "16",
			"remote.log.reader.threads":                  "4",
		},
	}
	for _, folder := range []string{"remote", "nothing"} {
		if err := os.Mkdir(filepath.Join(l.dir, folder), 0o755); err != nil {
			return err
		}
	}
	for i := range 3 {
		id := int32(i + 1)
		if l.hosts[id], err = l.network.AddHost(); err != nil {
			return err
		}
		if err := l.ConnectRemote(id); err != nil {
			return err
		}
		options.Nodes = append(options.Nodes, kafka.NodeOptions{
			NodeID: id, Role: kafka.RoleBroker, Host: l.ip(id), Prefix: l.hosts[id].Prefix(),
			Listeners:  []kafka.Listener{{Name: replication.Listener, Protocol: string(o.Security)}},
			Properties: map[string]string{"rsm.config.dir": l.remoteOf(id)},
		})
	}
	options.Nodes[0].Role = kafka.RoleCombined
	if o.FaultyStorage {
		if l.Storage, err = cluster.NewCopies(ctx, o.Version, l.dir); err != nil {
			return err
		}
		if err := l.Storage.Install(options.Nodes[len(options.Nodes)-1]); err != nil {
			return err
		}
	}
	if err := l.secure(&options); err != nil {
		return err
	}
	maps.Copy(options.Properties, o.Properties)
	if l.Cluster, err = cluster.Launch(ctx, options); err != nil {
		return err
	}
	l.client, err = l.Client(kgo.ProducerBatchMaxBytes(BatchBytes), kgo.MaxBufferedBytes(64<<20), kgo.ProduceRequestTimeout(kafka.WaitTimeout))
	return err
}

// Close kills all processes, and removes their files and namespaces.
func (l *Lab) Close() {
	if l.client != nil {
		l.client.Close()
	}
	if l.Cluster != nil {
		l.Cluster.Close()
	}
	if l.network != nil {
		l.network.Close()
	}
	_ = os.RemoveAll(l.dir) // a temporary directory
}

// Host returns the namespace of a node.
func (l *Lab) Host(node int32) *netns.Host { return l.hosts[node] }

func (l *Lab) ip(node int32) string {
	if l.options.IPv6 {
		return l.hosts[node].IPv6.String()
	}
	return l.hosts[node].IPv4.String()
}

// ReplicationAddress returns the inter-broker listener of a node.
func (l *Lab) ReplicationAddress(node int32) string {
	return l.Node(node).ListenerAddress(replication.Listener)
}

// Rules returns the nftables rules in the namespace of a node.
func (l *Lab) Rules(node int32) (string, error) { return l.hosts[node].Run("nft list ruleset") }

// Nft runs commands of nft in the namespace of a node.
func (l *Lab) Nft(node int32, script string) error {
	cmd := l.hosts[node].Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}

// remoteOf is the link by which a node reaches the directory of remote storage.
func (l *Lab) remoteOf(node int32) string {
	return filepath.Join(l.dir, "remote-"+strconv.Itoa(int(node)))
}

// DisconnectRemote lets one node find nothing in remote storage.
func (l *Lab) DisconnectRemote(node int32) error { return l.link(node, "nothing") }

// HideSegments lets one node find the indexes that are in remote storage now, but no records, as with a wrong key.
func (l *Lab) HideSegments(node int32) error {
	from := filepath.Join(l.dir, "remote")
	to, err := os.MkdirTemp(l.dir, "indexes-")
	if err != nil {
		return err
	}
	err = filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		switch copied := to + strings.TrimPrefix(path, from); {
		case err == nil && e.IsDir():
			err = os.MkdirAll(copied, 0o755)
		case err == nil && filepath.Ext(path) != ".log":
			err = os.Link(path, copied)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // of a topic that is being deleted
		}
		return err
	})
	return cmp.Or(err, l.link(node, filepath.Base(to)))
}

// ConnectRemote ends HideSegments and DisconnectRemote.
func (l *Lab) ConnectRemote(node int32) error { return l.link(node, "remote") }

func (l *Lab) link(node int32, folder string) error {
	if err := renameio.Symlink(folder, l.remoteOf(node)); err != nil {
		return fmt.Errorf("remote storage of node %d: %w", node, err)
	}
	return nil
}
