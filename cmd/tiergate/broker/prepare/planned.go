// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/prepare/render"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

const (
	// verifyPatience is how long replicas that are in sync may take to be verified.
	verifyPatience = 30 * time.Second
	// cleanUpTimeout bounds the removal of unused directories at the end.
	cleanUpTimeout = time.Minute
)

// arrival is a replica that the plan brings to the broker.
type arrival struct {
	*partition
	// partitionDir is nil unless the replica was prepared.
	partitionDir *logdir.PartitionDir
	// assigned says that the reassignment was seen to have begun.
	assigned bool
}

// planned prepares what a plan brings to a running broker, and watches it arrive.
func (r *run) planned(stop program.Stop, plan []move) (err error) {
	ctx := stop.Soon
	self := r.broker.ID
	if !r.metadata.lists(self) {
		return fmt.Errorf("node %d is not in the broker list: wait until it has started", self)
	}
	if err := r.removeLeftovers(ctx); err != nil {
		return err
	}
	if err := r.cordonAsReported(ctx); err != nil {
		return err
	}
	wanted, dirs, err := r.readMoves(plan)
	if err != nil {
		return err
	}
	r.result.Replicas = len(wanted)
	if len(wanted) == 0 {
		return nil
	}
	if err := r.checkCluster(ctx, wanted); err != nil {
		return err
	}
	defer func() {
		limited, cancel := context.WithTimeout(stop.Now, cleanUpTimeout)
		defer cancel()
		if failed := r.remove(limited, r.unusedPartitionDirs()); failed != nil {
			// Only the text is kept, because an error that wraps context.Canceled would not be printed.
			err = errors.Join(uncanceled(err), errors.New(failed.Error()))
		}
	}()
	err = r.prepareAll(ctx, wanted, func(c *candidate) error {
		c.dir = dirs[c.Partition]
		if r.metadata.partitions[c.Partition].isOn(self) || r.dirs.PartitionDir(c.Partition) != nil {
			c.why = outcome.HasPartitionDir
		}
		return nil
	})
	if err != nil || r.options.DryRun {
		return err
	}
	r.sum()
	r.sayReady(plan)
	arrived, err := r.await(ctx, wanted)
	if err != nil {
		return err
	}
	return r.verify(ctx, arrived)
}

// sayReady tells the operator that the plans may be executed now, and how.
func (r *run) sayReady(plan []move) {
	res := r.result
	if r.options.JSON {
		r.display.printJSON(map[string]any{
			"event": "ready", "node": res.Node, "replicas": res.Replicas, "prepared": res.Prepared, "not_prepared": res.NotPrepared,
		})
		return
	}
	r.display.show(render.Prepared(res) + "Execute the plan now, or when its other brokers are prepared too. " +
		"Leave this running: it shows the progress, and removes unused directories.\n" + howToExecute(plan, r.bootstrap()))
}

// readMoves returns the partitions that the plan puts on the broker and that are not in sync there, with the log
// directories that it names.
func (r *run) readMoves(plan []move) ([]*partition, map[lookup.Partition]*logdir.Dir, error) {
	wanted := map[lookup.Partition]bool{}
	dirs := map[lookup.Partition]*logdir.Dir{}
	for _, m := range plan {
		i := slices.Index(m.Replicas, r.broker.ID)
		if i < 0 {
			continue
		}
		p := r.metadata.partitions[m.id()]
		if p == nil {
			return nil, nil, fmt.Errorf("--plan: the cluster has no partition %q, or the principal lacks DESCRIBE on its topic", m.id())
		}
		wanted[m.id()] = !slices.Contains(p.isr, r.broker.ID)
		if len(m.LogDirs) > 0 && m.LogDirs[i] != "any" && len(r.dirs.Dirs) > 1 {
			at := slices.IndexFunc(r.dirs.Dirs, func(d *logdir.Dir) bool { return hasPath(d, m.LogDirs[i]) })
			if at < 0 {
				return nil, nil, fmt.Errorf("--plan: invalid log directory %q for %q: want any, or one of %s",
					m.LogDirs[i], m.id(), output.Listed(r.broker.LogDirs))
			}
			dirs[m.id()] = r.dirs.Dirs[at]
		}
		if !p.isOn(r.broker.ID) {
			if err := r.checkCordon(m, dirs[m.id()]); err != nil {
				return nil, nil, err
			}
		}
	}
	return r.metadata.where(func(p *partition) bool { return wanted[p.Partition] }), dirs, nil
}

func (r *run) unusedPartitionDirs() (partitionDirs []*logdir.PartitionDir) {
	for _, c := range r.candidates {
		if c.partitionDir != nil && c.partitionDir.Unused() {
			partitionDirs = append(partitionDirs, c.partitionDir)
		}
	}
	return partitionDirs
}

// await returns the replicas that got in sync, once no other is expected.
func (r *run) await(ctx context.Context, wanted []*partition) (arrived []*partition, err error) {
	partitionDirs := map[lookup.Partition]*logdir.PartitionDir{}
	for _, c := range r.candidates {
		partitionDirs[c.Partition] = c.partitionDir
	}
	var open []*arrival
	for _, p := range wanted {
		open = append(open, &arrival{partition: p, partitionDir: partitionDirs[p.Partition]})
	}
	for {
		began := time.Now()
		// The broker's own view only moves forward, and is the one that it acts on.
		m, err := describe(ctx, r.cluster.Client.Broker(int(r.broker.ID)), topicsOf(open))
		if err != nil && ctx.Err() == nil {
			r.display.progress("silent", len(arrived), len(wanted), fmt.Sprintf("Node %d does not respond.", r.broker.ID))
			_, _ = describe(ctx, r.cluster.Client, []string{}) // this makes the client look up the broker's address again
		} else if err == nil {
			open, arrived, err = r.advance(ctx, m, open, arrived)
			if err != nil {
				return nil, err
			}
			r.result.InSync = new(len(arrived))
			if len(open) == 0 {
				return arrived, nil
			}
			if slices.ContainsFunc(open, func(a *arrival) bool { return a.assigned }) || len(arrived) > 0 {
				r.display.progress("copying", len(arrived), len(wanted), fmt.Sprintf("%d of %d replicas are in sync.", len(arrived), len(wanted)))
			}
		}
		if err := program.Sleep(ctx, max(lookEvery, 4*time.Since(began))); err != nil {
			return nil, err
		}
	}
}

// advance moves the replicas that are in sync from open to arrived, and gives up those that will not come.
func (r *run) advance(ctx context.Context, m *metadata, open []*arrival, arrived []*partition) ([]*arrival, []*partition, error) {
	var stale []*logdir.PartitionDir
	open = slices.DeleteFunc(open, func(a *arrival) bool {
		switch now := m.partitions[a.Partition]; {
		case now == nil || now.topicID != a.topicID:
			state := outcome.TopicDeleted
			if a.partitionDir != nil && now.isOn(r.broker.ID) && a.partitionDir.HasTopic(a.topicID) {
				state = outcome.WrongTopic
			} else if a.partitionDir != nil {
				stale = append(stale, a.partitionDir)
			}
			r.doubt(a.Partition, state)
		case slices.Contains(now.isr, r.broker.ID):
			arrived = append(arrived, now)
		case a.assigned && !now.isOn(r.broker.ID):
			r.doubt(a.Partition, outcome.Canceled)
		default:
			a.assigned = now.isOn(r.broker.ID)
			return false
		}
		return true
	})
	return open, arrived, r.remove(ctx, stale)
}

// verify checks that the replicas have the leader epochs of their remote logs, and that the broker can read these.
func (r *run) verify(ctx context.Context, arrived []*partition) error {
	topics, err := survey.Tiered(ctx, r.cluster.Client, topicsOf(arrived))
	if err != nil {
		return err
	}
	states := map[lookup.Partition]survey.State{}
	slices.Sort(topics)
	for _, p := range arrived {
		if _, tiered := slices.BinarySearch(topics, p.Topic); tiered {
			states[p.Partition] = survey.Unknown
		}
	}
	options := survey.Options{Node: &r.broker.ID, Read: true, Only: func(topic string, index int32) bool {
		return states[lookup.Partition{Topic: topic, Index: index}] != ""
	}}
	stopWaiting := program.Waiting(r.display.stderr, func() string { return "the verification of the replicas" })
	defer stopWaiting()
	deadline := time.Now().Add(verifyPatience)
	for len(states) > 0 && time.Now().Before(deadline) {
		limited, cancel := context.WithTimeout(ctx, verifyPatience)
		partitions, _ := survey.Take(limited, r.cluster.Client, topics, options) // what is missing stays unknown
		cancel()
		for _, p := range partitions {
			if own := p.Replica(r.broker.ID); own != nil {
				states[lookup.Partition{Topic: p.Topic, Index: p.Partition}] = own.State
				r.result.RemoteRead = r.result.RemoteRead || own.Read == survey.ReadOK
			}
		}
		isOpen := slices.ContainsFunc(slices.Collect(maps.Values(states)), func(s survey.State) bool {
			return s != survey.Intact && s != survey.Damaged && s != survey.Unreadable
		})
		if !isOpen {
			break
		}
		if err := program.Sleep(ctx, 2*lookEvery); err != nil {
			return err
		}
	}
	for _, p := range slices.SortedFunc(maps.Keys(states), lookup.Partition.Compare) {
		if states[p] != survey.Intact {
			r.doubt(p, string(states[p]))
		}
	}
	return nil
}
