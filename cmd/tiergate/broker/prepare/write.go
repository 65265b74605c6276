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

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/upstream/lookup"
)

// writesAtOnce lets the file system put many syncs into one commit.
const writesAtOnce = 32

// writer carries out decisions. In a dry run it changes nothing.
type writer struct {
	*site
	// warnedOfVersion means that the brokers' versions were compared with the tested ones.
	warnedOfVersion bool
}

// write makes the directories of the candidates that have a log. The first error ends the run, since the disk may be full.
func (w *writer) write(ctx context.Context, all []*candidate) (err error) {
	all = slices.DeleteFunc(slices.Clone(all), func(c *candidate) bool { return c.why != "" })
	byDir := map[*logdir.Dir][]*candidate{}
	for _, c := range all {
		if c.old != nil {
			c.dir = c.old.Dir
		} else if c.dir == nil {
			if c.dir, err = w.dirs.Pick(); err != nil {
				return err
			}
		}
		byDir[c.dir] = append(byDir[c.dir], c)
	}
	if len(all) == 0 {
		return nil
	}
	w.warnOfNewerKafka(ctx)
	if w.options.DryRun {
		return nil
	}
	if w.dirs.Running {
		err = w.announce(ctx, byDir)
	} else {
		err = correctCheckpoints(byDir)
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
		w.display.slowProgress("writing", i, len(all), func() string { return fmt.Sprintf("%d of %d directories are written.", i, len(all)) })
		writers.Go(c.write)
	}
	return cmp.Or(writers.Wait(), w.dirs.Sync(), ctx.Err())
}

func (c *candidate) write() (err error) {
	if c.why != "" {
		return nil
	}
	partitionDir := c.old
	if partitionDir != nil {
		err = partitionDir.Replace(c.log)
	} else if partitionDir, err = c.dir.Add(c.log); errors.Is(err, fs.ErrExist) {
		c.why = outcome.HasPartitionDir // the plan was executed early
		return nil
	}
	if err == nil {
		c.partitionDir = partitionDir
	}
	return err
}

// correctCheckpoints changes a stopped broker's checkpoints where they would be wrong for the new directories.
func correctCheckpoints(byDir map[*logdir.Dir][]*candidate) error {
	for dir, all := range byDir {
		if err := correctLogStarts(dir, all); err != nil {
			return err
		}
		if err := correctHighWatermarks(dir, all); err != nil {
			return err
		}
	}
	return nil
}

// correctLogStarts lowers a log start that is too high, since that deletes remote records. It also raises that of a
// restored replica, which has no leader to get its log start from.
func correctLogStarts(dir *logdir.Dir, all []*candidate) error {
	starts, err := dir.LogStarts()
	if err != nil {
		return err
	}
	changed := false
	for _, c := range all {
		start := c.log.Epochs[0].Offset
		if noted := starts[c.Partition]; noted > start || noted < start && c.isRestored() {
			starts[c.Partition] = start
			changed = true
		}
	}
	if !changed {
		return nil
	}
	return dir.SetLogStarts(starts)
}

// correctHighWatermarks notes that restored records are committed, as all uploaded records are. A leader with too few
// in-sync replicas never raises its high watermark, so consumers would see an empty log, and be reset to its start.
func correctHighWatermarks(dir *logdir.Dir, all []*candidate) error {
	if !slices.ContainsFunc(all, (*candidate).isRestored) {
		return nil
	}
	watermarks, err := dir.Offsets(logdir.HighWatermarks)
	if err != nil {
		return err
	}
	for _, c := range all {
		if c.isRestored() {
			watermarks[c.Partition] = c.log.End
		}
	}
	return dir.SetOffsets(logdir.HighWatermarks, watermarks)
}

func (c *candidate) isRestored() bool { return c.Leader < 0 }

// warnOfNewerKafka says once that the files were not tested with the cluster's version of Kafka.
func (w *writer) warnOfNewerKafka(ctx context.Context) {
	if w.warnedOfVersion {
		return
	}
	w.warnedOfVersion = true
	if node, found := w.cluster.NewerThanTested(ctx); found {
		w.display.note(fmt.Sprintf("Node %d is newer than Kafka %s, the newest that this tiergate was tested with. tiergate writes Kafka's "+
			"own files, whose format may have changed. Try it on a test cluster first, or use a newer tiergate.", node, placement.NewestTested))
	}
}

// announce tells a running broker with several log directories in which one each new replica is. Otherwise the broker
// could create the partition in another one, and would refuse its next start because the partition exists twice.
// The broker remembers the directory for a replica that it does not have yet, and returns REPLICA_NOT_AVAILABLE for it.
func (w *writer) announce(ctx context.Context, byDir map[*logdir.Dir][]*candidate) error {
	if len(w.dirs.Dirs) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	open := map[lookup.Partition]*candidate{}
	for dir, all := range byDir {
		to := kmsg.AlterReplicaLogDirsRequestDir{Dir: filepath.Clean(dir.Path)}
		for _, c := range all { // sorted
			if n := len(to.Topics); n == 0 || to.Topics[n-1].Topic != c.Topic {
				to.Topics = append(to.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: c.Topic})
			}
			t := &to.Topics[len(to.Topics)-1]
			t.Partitions = append(t.Partitions, c.Index)
			open[c.Partition] = c
			c.why = outcome.NoLogDirChoice // This stays unless the broker accepts the directory.
		}
		req.Dirs = append(req.Dirs, to)
	}
	resp, err := req.RequestWith(ctx, w.cluster.Client.Broker(int(w.broker.ID)))
	if err != nil {
		return fmt.Errorf("node %d did not take the log directories of the new replicas: %w", w.broker.ID, err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch c := open[lookup.Partition{Topic: t.Topic, Index: p.Partition}]; {
			case p.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
				return w.cluster.Lacks("ALTER on the cluster, to choose among the broker's log directories")
			case c != nil && p.ErrorCode == kerr.ReplicaNotAvailable.Code:
				c.why = ""
			}
		}
	}
	return nil
}
