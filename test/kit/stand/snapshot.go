// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// Snapshot is a directory with a copy of a cluster's remote storage and log directories.
type Snapshot string

// DataDir returns the copy of a node's log directory.
func (s Snapshot) DataDir(node int32) string { return filepath.Join(string(s), fmt.Sprint(node)) }

// copies maps each directory of a cluster to the place of its copy.
func (s Snapshot) copies(c *kafka.Cluster) map[string]string {
	copies := map[string]string{c.RemoteDir(): filepath.Join(string(s), "remote")}
	for _, n := range c.Nodes() {
		copies[n.DataDir()] = s.DataDir(n.NodeID())
	}
	return copies
}

// Save takes a snapshot. The nodes must be stopped or frozen.
func (l *Lab) Save(s Snapshot) {
	l.T.Helper()
	for live, saved := range s.copies(l.Kafka()) {
		l.CopyFiles(live, saved)
	}
}

// Rewind kills all nodes, and puts a snapshot back.
func (l *Lab) Rewind(s Snapshot) {
	l.T.Helper()
	cluster.Kill(l.Nodes()...)
	for live, saved := range s.copies(l.Kafka()) {
		l.Must(os.RemoveAll(live))
		l.CopyFiles(saved, live)
	}
}

// CopyFiles copies the content of a directory. It uses cp, because os.CopyFS would fill the holes of Kafka's index files.
func (b *Base) CopyFiles(from, to string) {
	b.T.Helper()
	b.Must(os.MkdirAll(to, 0o755))
	if out, err := exec.Command("cp", "-a", from+"/.", to).CombinedOutput(); err != nil {
		b.T.Fatalf("cp: %v: %s", err, out)
	}
}
