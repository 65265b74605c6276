// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replication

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

//go:embed java/FaultyStorage.java
var faultyStorage []byte

// Storage is a plug-in for remote storage whose downloads of an index can be made slow or failing, for each broker
// and while that runs. A build of a replica has two such downloads. Uploads and reads of records stay as they are.
type Storage struct{ dir string }

// Fault is what each download of an index does: it waits, and then may fail. The zero value is none.
type Fault struct {
	Delay time.Duration
	Fails bool
}

// NewStorage compiles the plug-in for a version of Kafka into a directory, which must exist. It needs javac.
func NewStorage(ctx context.Context, version, dir string) (*Storage, error) {
	jars, err := kafka.Fetch(ctx, version, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	s, source := &Storage{dir}, filepath.Join(dir, "FaultyStorage.java")
	if err := os.WriteFile(source, faultyStorage, 0o600); err != nil {
		return nil, err
	}
	if out, err := exec.CommandContext(ctx, "javac", "-proc:none", "-cp", jars.ClassPath(), "-d", s.classes(), source).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("javac, of a JDK 17 or later: %w\n%s", err, out)
	}
	return s, nil
}

func (s *Storage) classes() string        { return filepath.Join(s.dir, "classes") }
func (s *Storage) file(node int32) string { return filepath.Join(s.dir, fmt.Sprint("fault-", node)) }

// Install gives a node the plug-in, without a fault.
func (s *Storage) Install(n *kafka.NodeOptions) error {
	if n.Properties == nil {
		n.Properties = map[string]string{}
	}
	n.Properties["remote.log.storage.manager.class.name"] = "FaultyStorage"
	n.Properties["remote.log.storage.manager.class.path"] = s.classes()
	n.Properties["rsm.config.fault.file"] = s.file(n.NodeID)
	return s.Set(n.NodeID, Fault{})
}

// Set gives a node's downloads a fault, from the next one on.
func (s *Storage) Set(node int32, f Fault) error {
	next := s.file(node) + ".new"
	if err := os.WriteFile(next, fmt.Appendf(nil, "%d %t", f.Delay.Milliseconds(), f.Fails), 0o644); err != nil { // the broker may be another user
		return err
	}
	return os.Rename(next, s.file(node))
}

// Downloads returns those that a node has begun, each as "topic-0 LEADER_EPOCH" or with another type of index.
func (s *Storage) Downloads(node int32) ([]string, error) {
	log, err := os.ReadFile(s.file(node) + ".downloads")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.FieldsFunc(string(log), func(r rune) bool { return r == '\n' }), err
}
