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
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"tiergate/loadtest/kafka"
)

//go:embed FaultyCopies.java
var faultyCopies []byte

// Copies is a plug-in for remote storage whose copies of chosen partitions wait or fail, on all brokers and while they
// run. Everything else is Kafka's LocalTieredStorage.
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
	source := filepath.Join(dir, "FaultyCopies.java")
	if err := os.WriteFile(source, faultyCopies, 0o600); err != nil {
		return nil, err
	}
	out, err := exec.CommandContext(ctx, "javac", "-proc:none", "-cp", jars.ClassPath(), "-d", c.classes(), source).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("javac, of a JDK 17 or later: %w\n%s", err, out)
	}
	return c, nil
}

func (c *Copies) classes() string { return filepath.Join(c.dir, "classes") }

// Properties returns the broker properties that install the plug-in. They also restore Kafka's default of 10 threads for
// copies, because a copy that waits holds one.
func (c *Copies) Properties() map[string]string {
	return map[string]string{
		"remote.log.storage.manager.class.name":      "FaultyCopies",
		"remote.log.storage.manager.class.path":      c.classes(),
		"rsm.config.faults.dir":                      c.dir,
		"remote.log.manager.thread.pool.size":        "10",
		"remote.log.manager.copier.thread.pool.size": "10",
		// Kafka 4.4 refuses every dynamic config if this one is left to follow remote.log.manager.thread.pool.size.
		"remote.log.manager.follower.thread.pool.size": "10",
	}
}

// Set gives the copies of a partition a fault, from the next one on.
func (c *Copies) Set(topic string, partition int32, f CopyFault) error {
	file := filepath.Join(c.dir, fmt.Sprintf("%s-%d", topic, partition))
	if err := os.WriteFile(file+".new", fmt.Appendf(nil, "%d %t %t", f.Delay.Milliseconds(), f.Fails, f.Once), 0o644); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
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
