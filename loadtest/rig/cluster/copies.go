// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	_ "embed" // the source of the plug-in
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/renameio/v2"

	"tiergate/loadtest/rig/kafka"
)

//go:embed FaultyStorage.java
var faultyStorage []byte

// Copies is a plug-in for remote storage that lets copies in both directions wait or fail while the brokers run: a
// partition's copies of segments, and a node's downloads of indexes. Everything else is Kafka's LocalTieredStorage.
type Copies struct{ dir string }

// CopyFault is what a copy does: it waits, and then may fail. The zero value is no fault.
type CopyFault struct {
	Delay time.Duration
	Fails bool
	// Once limits the fault to the next copy.
	Once bool
}

// Hang is the fault of one copy that never ends, unless the broker interrupts it.
func Hang() CopyFault { return CopyFault{Delay: 1000 * time.Hour, Once: true} }

// NewCopies compiles the plug-in for a version of Kafka into a directory, which must exist. It needs javac.
func NewCopies(ctx context.Context, version, dir string) (*Copies, error) {
	jars, err := kafka.Fetch(ctx, version, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	c := &Copies{dir}
	return c, jars.Compile(ctx, "FaultyStorage", faultyStorage, dir, c.classes())
}

func (c *Copies) classes() string { return filepath.Join(c.dir, "classes") }

func (c *Copies) plugin() map[string]string {
	return map[string]string{
		"remote.log.storage.manager.class.name": "FaultyStorage",
		"remote.log.storage.manager.class.path": c.classes(),
		"rsm.config.faults.dir":                 c.dir,
	}
}

// Properties returns the broker properties that install the plug-in. They also restore Kafka's default of 10 threads for
// copies, because a copy that waits holds one.
func (c *Copies) Properties() map[string]string {
	p := c.plugin()
	p["remote.log.manager.thread.pool.size"] = "10"
	p["remote.log.manager.copier.thread.pool.size"] = "10"
	// Kafka 4.4 refuses every dynamic config if this one is left to follow remote.log.manager.thread.pool.size.
	p["remote.log.manager.follower.thread.pool.size"] = "10"
	return p
}

// Install gives the plug-in to one node, whose Properties must not be nil. It leaves the node's threads as they are.
func (c *Copies) Install(n kafka.NodeOptions) error {
	maps.Copy(n.Properties, c.plugin())
	return c.SetDownloads(n.NodeID, CopyFault{})
}

// Set gives the copies of a partition a fault on all brokers, from the next one on.
func (c *Copies) Set(topic string, partition int32, f CopyFault) error {
	return f.write(filepath.Join(c.dir, fmt.Sprintf("copies.%s-%d", topic, partition)))
}

// SetDownloads gives a node's downloads of an index a fault, from the next one on. A build of a replica has two of them.
func (c *Copies) SetDownloads(node int32, f CopyFault) error { return f.write(c.downloads(node)) }

func (c *Copies) downloads(node int32) string {
	return filepath.Join(c.dir, fmt.Sprint("downloads.", node))
}

func (f CopyFault) write(file string) error {
	text := fmt.Appendf(nil, "%d %t %t", f.Delay.Milliseconds(), f.Fails, f.Once)
	return renameio.WriteFile(file, text, 0o644) // The broker may be another user.
}

// Downloads returns how many downloads of an index a node has begun since Install.
func (c *Copies) Downloads(node int32) (int, error) {
	begun, err := os.ReadFile(c.downloads(node) + ".begun")
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return strings.Count(string(begun), "\n"), err
}

// CopyMetric names one of a broker's metrics of a topic: RemoteCopyLagSegments, or RemoteCopyErrorsPerSec for its count.
type CopyMetric struct{ Topic, Name string }

// Metrics returns what a running broker's MBeans say now. A metric is absent until the broker has first set it.
func (c *Copies) Metrics(ctx context.Context, node int32) (map[CopyMetric]string, error) {
	file := filepath.Join(c.dir, fmt.Sprint("metrics.", node))
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := os.WriteFile(file+".request", nil, 0o644); err != nil {
		return nil, err
	}

	var text []byte
	err := Poll(ctx, fmt.Sprint("the metrics of node ", node), func(context.Context) (err error) {
		text, err = os.ReadFile(file)
		return err
	})
	metrics := map[CopyMetric]string{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		metrics[CopyMetric{Topic: words[0], Name: words[1]}] = words[2]
	}
	return metrics, err
}
