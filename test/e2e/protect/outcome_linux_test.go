// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
)

// outcome is how a run has ended.
type outcome struct {
	// defects are the ways in which the cluster falls short of what its volumes and remote storage allow.
	defects []string
	// delivered counts the records that consumers get, of the recoverable ones.
	delivered, recoverable int
	// firstWrites is the time until each written topic with several replicas had taken a write, or 0 if one took none.
	firstWrites time.Duration
	// delay is the longest time between the creation of a pod and the start of its broker.
	delay time.Duration
	// holds counts the runs with exit code 2, and rounds how often the operator followed printed steps.
	holds, rounds int
}

func (o *outcome) add(format string, args ...any) {
	o.defects = append(o.defects, fmt.Sprintf(format, args...))
}

func (o outcome) String() string {
	writes := "writes fail"
	if o.firstWrites > 0 {
		writes = fmt.Sprintf("writes after %.0f s", o.firstWrites.Seconds())
	}
	return fmt.Sprintf("%d of %d records, %d defects, %s, delay %.1f s, %d holds, %d rounds of steps",
		o.delivered, o.recoverable, len(o.defects), writes, o.delay.Seconds(), o.holds, o.rounds)
}

// writes is a producer that retries one record for each of some topics, with acks=all.
type writes struct {
	topics []topic
	stop   func()
	// acknowledged has the time of each success, by the topic's name.
	acknowledged sync.Map
}

func (r *run) write(topics []topic) *writes {
	client := r.producer()
	ctx, cancel := context.WithCancel(r.Ctx)
	w := &writes{topics: topics, stop: sync.OnceFunc(func() {
		cancel()
		client.Close()
	})}
	for _, t := range topics {
		go func() {
			for ; ctx.Err() == nil; time.Sleep(tick) { //nolint:forbidigo // It paces the retries.
				if client.ProduceSync(ctx, &kgo.Record{Topic: t.name, Value: []byte("new")}).FirstErr() == nil {
					w.acknowledged.Store(t.name, time.Now())
					return
				}
			}
		}()
	}
	return w
}

// startWrites leaves out the unwritten topics, which must stay so until all pods have started.
func (r *run) startWrites() *writes {
	return r.write(slices.DeleteFunc(r.judgedTopics(), func(t topic) bool {
		return t.records == 0 || len(t.replicas) == 1
	}))
}

// result returns the topics that have taken no write, and the time of the last write to the others.
func (w *writes) result() (failing []string, last time.Time) {
	for _, t := range w.topics {
		if at, ok := w.acknowledged.Load(t.name); !ok {
			failing = append(failing, t.name)
		} else if at.(time.Time).After(last) {
			last = at.(time.Time)
		}
	}
	return failing, last
}

// judgedTopics leaves out the topics of a broker that stays down.
func (r *run) judgedTopics() []topic {
	return slices.DeleteFunc(r.topics(), func(t topic) bool { return slices.Contains(t.replicas, r.scene.staysDown) })
}

// settle waits until nothing is pending, or until there has been no progress for a while. It returns what remains.
func (r *run) settle(pending func() []string) []string {
	fewest, progress := pending(), time.Now()
	for len(fewest) > 0 && time.Since(progress) < r.limit() {
		time.Sleep(2 * tick) //nolint:forbidigo // Progress can only be polled.
		if now := pending(); len(now) < len(fewest) {
			fewest, progress = now, time.Now()
		}
	}
	return fewest
}

// observe judges the topics when the preferred replicas lead again, so that the new volumes are read too.
func (r *run) observe(first *writes) {
	ctx, cancel := context.WithTimeout(r.Ctx, r.limit())
	defer cancel()
	// The client may ask a broker that stays down.
	var known kadm.TopicDetails
	err := cluster.Poll(ctx, "the topics", func(ctx context.Context) (err error) {
		known, err = r.Admin().ListTopics(ctx)
		return err
	})
	if err != nil || !known.Has(replicated) {
		r.logf("no broker knows the topics (error: %v)", err)
		for _, t := range r.judgedTopics() {
			r.outcome.add("%s takes no write", t.name)
			r.outcome.add("%s is not in sync", t.name)
			r.countRecords(t, nil)
		}
		return
	}

	final := r.write(r.judgedTopics())
	defer final.stop()
	r.outcome.defects = append(r.outcome.defects, r.settle(func() []string { return r.unavailable(first, final) })...)
	if failing, last := first.result(); len(failing) == 0 {
		r.outcome.firstWrites = max(last.Sub(r.began), time.Millisecond)
	}

	// A read from remote storage needs the metadata topic, whose last leader is the broker that stays down.
	if r.scene.staysDown != 0 {
		r.StartNode(r.scene.staysDown)
	}
	r.readTopics()
}

func (r *run) unavailable(first, final *writes) (defects []string) {
	before, _ := first.result()
	after, _ := final.result()
	behind := r.notInSync(r.Ctx)
	for _, t := range r.judgedTopics() {
		if slices.Contains(before, t.name) || slices.Contains(after, t.name) {
			defects = append(defects, t.name+" takes no write")
		}
		if slices.Contains(behind, t.name) {
			defects = append(defects, t.name+" is not in sync")
		}
	}
	return defects
}

func (r *run) readTopics() {
	topics := r.topics()
	delivered := make([][]cluster.Record, len(topics))
	var reading sync.WaitGroup
	for i, t := range topics {
		// After a kill, Kafka can report the log start from before DeleteRecords, and refuse a read from there.
		if kept := r.acknowledged[t.name]; len(kept) > 0 && kept[0].Offset > 0 {
			r.Must(r.DeleteRecords(r.Ctx, t.name, kept[0].Offset))
		}
		reading.Go(func() { delivered[i] = r.readTopic(t) })
	}
	reading.Wait()

	for i, t := range topics {
		r.countRecords(t, delivered[i])
	}
}

// metadataRetry is how long a broker waits before it looks at __remote_log_metadata again, if that topic had no leader
// for a minute. Until then, it refuses remote reads with REPLICA_NOT_AVAILABLE. Kafka has no setting for this time.
const metadataRetry = 5 * time.Minute

// readTopic returns the records that a consumer gets.
func (r *run) readTopic(t topic) []cluster.Record {
	read := func(timeout time.Duration) ([]cluster.Record, error) {
		ctx, cancel := context.WithTimeout(r.Ctx, timeout)
		defer cancel()
		records, err := r.Read(ctx, t.name, 0, cluster.ReadUncommitted)
		if err != nil {
			r.logf("%v", err)
		}
		return records, err
	}

	records, err := read(r.limit())
	if errors.Is(err, kerr.ReplicaNotAvailable) {
		records, _ = read(metadataRetry + r.limit()) // The caller counts the missing records.
	}
	return records
}

// countRecords looks for the records that an intact volume or remote storage had. Nothing can deliver the others.
func (r *run) countRecords(t topic, delivered []cluster.Record) {
	hasVolume := slices.ContainsFunc(t.replicas, func(id int32) bool { return !slices.Contains(r.scene.newVolumes, id) })
	for _, record := range r.acknowledged[t.name] {
		isRemote := t.isUploaded() && record.Offset < remoteEnd
		if !hasVolume && !isRemote {
			continue
		}

		r.outcome.recoverable++
		if slices.Contains(delivered, record) {
			r.outcome.delivered++
		} else {
			r.outcome.add("%s lacks offset %d", t.name, record.Offset)
		}
	}
}
