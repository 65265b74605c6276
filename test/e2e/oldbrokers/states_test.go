// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package oldbrokers

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/stand"
)

// TestTieredOffsetsBesideTheLeader goes through the states of a log's life: those of
// docs/earliest-pending-upload.md with several epochs, restarts, kill -9, copies that fail, remote
// retention, topics that are deleted and created again.
func TestTieredOffsetsBesideTheLeader(t *testing.T) {
	stand.Tier(t, stand.Release)
	eachVersion(t, func(t *testing.T, version string) {
		ctx := testContext(t)
		b := newBench(t, version, nil)
		logs, err := logstates.Build(ctx, b.cluster, "state", logstates.Older(version))
		must(t, err)
		b.compare(t, ctx, "built", deletedEpochs)
		must(t, b.cluster.Restart(ctx))
		must(t, logstates.AwaitSettled(ctx, logs))
		b.compare(t, ctx, "restarted", noCause)
		b.cluster.Node(1).Kill()
		must(t, b.cluster.StartNodes(ctx))
		must(t, logstates.AwaitSettled(ctx, logs))
		b.compare(t, ctx, "killed and started", noCause)
		b.failingCopies(t, ctx)
		b.hangingCopies(t, ctx)
		b.remoteRetention(t, ctx, logs)
		b.recreated(t, ctx, logs)
		b.summary(t)
	}, kafka.Kafka38)
}

// awaitUpload waits until all but the active segment is uploaded.
func awaitUpload(t *testing.T, ctx context.Context, l *logstates.Log) {
	t.Helper()
	must(t, l.Await(ctx, "the upload", func(_ kafka.Lookups, d logstates.Disk) error {
		if d.Active() == 0 || d.HighestUploaded() != d.Active()-1 {
			return errors.New("not all is uploaded")
		}
		return nil
	}))
}

// failingCopies has the folder of the remote storage replaced by a file: each task interval
// leaves a segment behind that was begun. Half way the broker is killed.
func (b *bench) failingCopies(t *testing.T, ctx context.Context) {
	l, err := logstates.Create(ctx, b.cluster, "failing", logstates.TieredTopic())
	must(t, err)
	must(t, l.Append(ctx, 400, 4000))
	awaitUpload(t, ctx, l)
	away := b.cluster.RemoteDir() + ".away"
	must(t, os.Rename(b.cluster.RemoteDir(), away))
	must(t, os.WriteFile(b.cluster.RemoteDir(), nil, 0o644))
	must(t, l.Append(ctx, 800, 4000))
	b.compare(t, ctx, "copies fail", noCause)
	b.cluster.Node(1).Kill()
	must(t, os.Remove(b.cluster.RemoteDir()))
	must(t, os.Rename(away, b.cluster.RemoteDir()))
	must(t, b.cluster.StartNodes(ctx))
	awaitUpload(t, ctx, l)
	b.compare(t, ctx, "copies work again", noCause)
}

// hangingCopies has copies hang that have announced their segment. The broker is killed
// meanwhile; the one that is started copies the segment again, under another id.
func (b *bench) hangingCopies(t *testing.T, ctx context.Context) {
	l, err := logstates.Create(ctx, b.cluster, "hanging", logstates.TieredTopic())
	must(t, err)
	must(t, l.Append(ctx, 400, 4000))
	awaitUpload(t, ctx, l)
	held, err := logstates.HoldCopies(ctx, b.debug[1])
	must(t, err)
	released := false
	defer func() {
		if !released {
			t.Log(held.Release())
		}
	}()
	must(t, l.Append(ctx, 800, 4000))
	must(t, held.AwaitCopy())
	began := time.Now()
	memory, err := held.Peek()
	must(t, err)
	memory, err = b.led(ctx, b.cluster.Node(1), memory)
	must(t, err)
	var c compared
	for ctx.Err() == nil && time.Since(began) < kafka.WaitTimeout { // tiergate's own reader may be late
		if c = b.differences(t, ctx, map[int32][]logstates.TieredInMemory{1: memory}, noCause); len(c.different) == 0 {
			break
		}
	}
	b.count(t, "copies hang", c, began)
	d, err := l.Disk()
	must(t, err)
	if d.HighestUploaded() >= d.Active()-1 {
		t.Errorf("copies hang, and all is uploaded: %v", d)
	}
	b.cluster.Node(1).Kill()
	held.Release()
	released = true
	must(t, b.cluster.StartNodes(ctx))
	awaitUpload(t, ctx, l)
	b.compare(t, ctx, "killed while copies hung, started", noCause)
}

// remoteRetention has the uploaded segments deleted of every log that can.
func (b *bench) remoteRetention(t *testing.T, ctx context.Context, logs []logstates.StateLog) {
	for _, l := range logs {
		if l.Tiered() {
			must(t, b.cluster.AlterTopicConfigs(ctx, l.Topic, map[string]string{"retention.bytes": "1", "local.retention.bytes": "1"}))
		}
	}
	for _, l := range logs {
		must(t, l.Await(ctx, "remote retention", func(_ kafka.Lookups, d logstates.Disk) error {
			// The last one stays where nothing else is left: the log would be too small without it.
			if l.Tiered() && len(d.Uploaded) > 1 {
				return errors.New("segments remain")
			}
			return nil
		}))
	}
	b.compare(t, ctx, "remote retention", deletedEpochs)
	must(t, b.cluster.Restart(ctx))
	b.compare(t, ctx, "remote retention, restarted", noCause)
}

// recreated deletes topics and creates them again under the same names, first without
// data.
func (b *bench) recreated(t *testing.T, ctx context.Context, logs []logstates.StateLog) {
	for _, l := range logs {
		_, err := b.cluster.Admin().DeleteTopic(ctx, l.Topic)
		must(t, err)
		must(t, kafka.Poll(ctx, "the end of topic "+l.Topic, func(ctx context.Context) error {
			if _, _, err := b.cluster.LeaderEpoch(ctx, l.Topic); err == nil {
				return errors.New("the broker still has it")
			}
			return nil
		}))
		must(t, b.cluster.CreateTopic(ctx, l.Topic, 1, 1, l.State.Configs))
	}
	b.compare(t, ctx, "created again", noCause)
	var records []*kgo.Record
	for _, l := range logs {
		for range 400 {
			records = append(records, &kgo.Record{Topic: l.Topic, Value: make([]byte, 4000)})
		}
	}
	b.produce(t, ctx, records)
	b.compare(t, ctx, "created again, with data", noCause)
	must(t, b.cluster.Restart(ctx))
	b.compare(t, ctx, "created again, with data, restarted", noCause)
}
