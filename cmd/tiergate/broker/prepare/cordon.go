// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/internal/input/parse"
	"tiergate/upstream/lookup"
)

// cordonAsConfigured marks the log directories that cordoned.log.dirs names (KIP-1066). That is all there is to know of a
// stopped broker, because only the broker itself reports its dynamic configs.
func (s *site) cordonAsConfigured() {
	s.cordon(parse.List(s.broker.CordonedLogDirs()))
}

// cordonAsReported marks the log directories that the running broker reports as cordoned. Before Kafka 4.3, none are.
func (s *site) cordonAsReported(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	dirs, err := lookup.LogDirs(ctx, s.cluster.Client.Broker(int(s.broker.ID)), []lookup.Partition{}) // nil would list every partition
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return s.cluster.Lacks("DESCRIBE on the cluster")
	} else if err != nil {
		return fmt.Errorf("node %d does not describe its log directories: %w", s.broker.ID, err)
	}
	var paths []string
	for _, dir := range dirs {
		if dir.IsCordoned {
			paths = append(paths, dir.Dir)
		}
	}
	s.cordon(paths)
	return nil
}

func (s *site) cordon(paths []string) {
	for _, dir := range s.dirs.Dirs {
		dir.Cordoned = slices.ContainsFunc(paths, func(path string) bool { return path == "*" || hasPath(dir, path) })
	}
}

// checkCordon returns an error if the broker would refuse a new replica. named is the log directory that the plan
// names for it, or nil.
func (s *site) checkCordon(m move, named *logdir.Dir) error {
	if named != nil && named.Cordoned {
		return fmt.Errorf("--plan puts %q into %s, which is in cordoned.log.dirs: name another log directory, or any", m.id(), named.Path)
	}
	if !slices.ContainsFunc(s.dirs.Dirs, func(d *logdir.Dir) bool { return !d.Cordoned }) {
		return fmt.Errorf("--plan brings %q to node %d, but all its log directories are in cordoned.log.dirs: uncordon one first",
			m.id(), s.broker.ID)
	}
	return nil
}

func hasPath(dir *logdir.Dir, path string) bool {
	return filepath.Clean(dir.Path) == filepath.Clean(path)
}
