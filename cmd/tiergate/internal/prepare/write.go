// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/internal/logdir"
	"tiergate/internal/lookup"
)

// writesAtOnce lets the file system put many syncs into one commit.
const writesAtOnce = 32

// write makes the folders of the candidates that have a log. One that fails ends the run: the disk may be full.
func (r *run) write(ctx context.Context, all []*candidate) (err error) {
	all = slices.DeleteFunc(slices.Clone(all), func(c *candidate) bool { return c.why != "" })
	byDir := map[*logdir.Dir][]*candidate{}
	for _, c := range all {
		if c.old != nil {
			c.dir = c.old.Dir
		} else if c.dir == nil {
			if c.dir, err = r.dirs.Pick(); err != nil {
				return err
			}
		}
		byDir[c.dir] = append(byDir[c.dir], c)
	}
	if r.options.DryRun || len(all) == 0 {
		return nil
	}
	if r.dirs.Running {
		err = r.announce(ctx, byDir)
	} else {
		err = correctLogStarts(byDir)
	}
	if err != nil {
		return err
	}
	writers, failed := errgroup.WithContext(ctx)
	writers.SetLimit(writesAtOnce)
	for i, c := range all {
		if failed.Err() != nil {
			break
		}
		r.display.slowProgress("writing", i, len(all), func() string { return fmt.Sprintf("%d of %d folders are written.", i, len(all)) })
		writers.Go(c.write)
	}
	return cmp.Or(writers.Wait(), r.dirs.Sync(), ctx.Err())
}

func (c *candidate) write() (err error) {
	if c.why != "" {
		return nil
	}
	folder := c.old
	if folder != nil {
		err = folder.Replace(c.log)
	} else if folder, err = c.dir.Add(c.log); errors.Is(err, fs.ErrExist) {
		c.why = hasFolder // the plan was executed early
		return nil
	}
	if err == nil {
		c.folder = folder
	}
	return err
}

// correctLogStarts changes a stopped broker's checkpoint of log starts where it would be wrong. A start that is too
// high deletes remote records. A restored replica has no leader to get its start from.
func correctLogStarts(byDir map[*logdir.Dir][]*candidate) error {
	for dir, all := range byDir {
		starts, err := dir.LogStarts()
		if err != nil {
			return err
		}
		changed := false
		for _, c := range all {
			if start, noted := c.log.Epochs[0].Offset, starts[c.Partition]; noted > start || noted < start && c.Leader < 0 {
				starts[c.Partition], changed = start, true
			}
		}
		if changed {
			if err := dir.SetLogStarts(starts); err != nil {
				return err
			}
		}
	}
	return nil
}

// announce tells a running broker with several log folders in which one to look. It would choose its own, and not
// start again with the partition in two. It notes the folder for a replica that it lacks, and returns an error for that.
func (r *run) announce(ctx context.Context, byDir map[*logdir.Dir][]*candidate) error {
	if len(r.dirs.Dirs) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	req, open := kmsg.NewPtrAlterReplicaLogDirsRequest(), map[lookup.Partition]*candidate{}
	for dir, all := range byDir {
		to := kmsg.AlterReplicaLogDirsRequestDir{Dir: filepath.Clean(dir.Path)}
		for _, c := range all { // sorted
			if n := len(to.Topics); n == 0 || to.Topics[n-1].Topic != c.Topic {
				to.Topics = append(to.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: c.Topic})
			}
			t := &to.Topics[len(to.Topics)-1]
			t.Partitions, open[c.Partition], c.why = append(t.Partitions, c.Index), c, noLogDirChoice
		}
		req.Dirs = append(req.Dirs, to)
	}
	resp, err := req.RequestWith(ctx, r.cluster.Client.Broker(int(r.broker.ID)))
	if err != nil {
		return fmt.Errorf("node %d did not take the log folders of the new replicas: %w", r.broker.ID, err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch c := open[lookup.Partition{Topic: t.Topic, Index: p.Partition}]; {
			case p.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
				return r.cluster.Lacks("ALTER on the cluster, to choose among the broker's log folders")
			case c != nil && p.ErrorCode == kerr.ReplicaNotAvailable.Code:
				c.why = ""
			}
		}
	}
	return nil
}
