// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until_test

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/inspect/offsets"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/stand"
)

// bed is a simulated cluster, with the topic orders of one partition that node 0 leads.
type bed struct {
	t *testing.T
	*sim.Cluster
	client   *kgo.Client
	segments byte
}

// logOf returns a tiered log with the offsets below end, of which those below uploaded are uploaded.
func logOf(uploaded, end int64) *tierlog.Log {
	log := tierlog.New(0)
	log.SetRemoteStorage(codec.RemoteStorageEnabled)
	log.Append(end)
	log.Upload(uploaded - 1)
	return log
}

func topicOf(name string, logs ...*tierlog.Log) sim.Topic {
	return sim.Topic{Name: name, Partitions: logs, Records: sim.NoRecords}
}

// newBedWithoutMetadata has brokers that look for closed segments every millisecond.
func newBedWithoutMetadata(t *testing.T, opts sim.Options) *bed {
	t.Helper()
	opts.Kfake = append([]kfake.Opt{kfake.BrokerConfigs(map[string]string{"remote.log.manager.task.interval.ms": "1"})}, opts.Kfake...)
	cluster, err := sim.New(opts)
	stand.Must(t, err)
	bounded.Cleanup(t, cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addresses()...))
	stand.Must(t, err)
	bounded.Cleanup(t, client.Close)
	stand.Must(t, cluster.MoveLeader("orders", 0, 0))
	return &bed{t: t, Cluster: cluster, client: client}
}

func newBed(t *testing.T, version sim.Version, topics ...sim.Topic) *bed {
	t.Helper()
	b := newBedWithoutMetadata(t, sim.Options{Version: version, Topics: topics})
	stand.Must(t, b.RecordUploads())
	return b
}

func (b *bed) update(change func(*tierlog.Log)) { stand.Must(b.t, b.Update("orders", 0, change)) }

// upload uploads the offsets of orders-0 below end.
func (b *bed) upload(end int64) {
	b.update(func(l *tierlog.Log) { l.Upload(end - 1) })
	stand.Must(b.t, b.RecordUploads())
}

// segment returns a segment of orders-0 in one leader epoch, with the offsets from start to below end.
func (b *bed) segment(epoch int32, start, end int64) tierlog.RemoteSegment {
	b.segments++
	return tierlog.RemoteSegment{
		Topic: "orders", TopicID: b.Kfake().TopicInfo("orders").TopicID, ID: [16]byte{b.segments},
		Start: start, End: end - 1, Epochs: []tierlog.EpochStart{{Epoch: epoch, Offset: start}},
		Author: &tierlog.Author{Broker: 0, Time: 1_800_000_000_000},
	}
}

// record writes that the copy of a segment has begun, and then its further states.
func (b *bed) record(s tierlog.RemoteSegment, states ...int8) {
	values := [][]byte{s.Record()}
	for _, state := range states {
		values = append(values, s.Update(state))
	}
	b.write(values...)
}

func (b *bed) write(values ...[]byte) {
	for _, value := range values {
		stand.Must(b.t, b.client.ProduceSync(b.t.Context(), &kgo.Record{Topic: codec.RemoteLogMetadata, Value: value}).FirstErr())
	}
}

func (b *bed) deny(key kmsg.Key, topic string, err *kerr.Error) *kfake.FaultHandle {
	return b.Kfake().Fault(kfake.Fault{Keys: []kmsg.Key{key}, Topic: topic, Err: err, Count: -1})
}

// awaitRounds waits until the command has begun some further rounds, each of which requests the configs.
func (b *bed) awaitRounds(n int) {
	before := b.RequestsOf(kmsg.DescribeConfigs)
	stand.AwaitTrue(b.t, b.t.Context(), "further rounds", func() bool { return b.RequestsOf(kmsg.DescribeConfigs) >= before+n })
}

// text is an output that the test reads while it is written.
type text struct {
	mu      sync.Mutex
	written strings.Builder
}

func (x *text) Write(p []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.written.Write(p)
}

func (x *text) String() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.written.String()
}

// run is a command that is running.
type run struct {
	t          *testing.T
	out, notes text
	stop       context.CancelFunc
	ended      chan struct{}
	err        error
}

func (b *bed) start(opts *offsets.Options) *run {
	opts.UntilUploaded, opts.BootstrapServers = true, b.Addresses()[:1]
	opts.Every = 10 * time.Millisecond
	ctx, stop := context.WithTimeout(b.t.Context(), time.Minute)
	r := &run{t: b.t, stop: stop, ended: make(chan struct{})}
	go func() {
		defer close(r.ended)
		r.err = opts.List(ctx, "test", &r.out, &r.notes)
	}()
	bounded.Cleanup(b.t, func() {
		stop()
		<-r.ended
	})
	return r
}

func only(topics ...string) *offsets.Options { return &offsets.Options{Topic: topics} }

// await waits for a note, which must come before the command ends.
func (r *run) await(pattern string) *run {
	r.t.Helper()
	matches := regexp.MustCompile(pattern).MatchString
	hasEnded := false
	stand.Must(r.t, kafka.Poll(r.t.Context(), pattern, func(context.Context) error {
		select {
		case <-r.ended:
			hasEnded = true
		default:
			if !matches(r.notes.String()) {
				return errors.New(r.notes.String())
			}
		}
		return nil
	}))
	if hasEnded {
		r.t.Fatalf("the command has ended with %v, want it to wait with %s\n%s%s", r.err, pattern, &r.notes, &r.out)
	}
	return r
}

// want waits for the end, and returns the output.
func (r *run) want(code int, pattern string) string {
	r.t.Helper()
	<-r.ended
	got := program.ExitOK
	if exit, ok := errors.AsType[*program.Exit](r.err); ok {
		got = exit.Code
	} else if r.err != nil {
		got = program.ExitFault
		r.out.Write([]byte(r.err.Error()))
	}
	if got != code || !regexp.MustCompile(pattern).MatchString(r.out.String()) {
		r.t.Errorf("exit code %d, want %d and %s\n%s%s", got, code, pattern, &r.notes, &r.out)
	}
	return r.out.String()
}

// wantPending waits for a note, stops the command, and returns its output.
func (r *run) wantPending(pattern string) string {
	r.t.Helper()
	r.await(pattern).stop()
	return r.want(program.ExitCannotTell, `^The wait was stopped\.(?s:.*)`+pattern)
}
