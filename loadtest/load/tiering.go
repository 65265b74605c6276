// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// tieringJob repeatedly turns the tiering of topics on and off, while it keeps requesting -6 for them. Half of the
// changes go through the target, and half go directly to the brokers. Nothing is ever uploaded, so the correct offset
// is the first record's offset for a tiered topic, and -1 otherwise.
type tieringJob struct {
	setting
}

// After every broker has a change, the old offset is still accepted for this long: freshThrough for a change through
// the target, and freshPast for a direct change. docs/earliest-pending-upload.md documents these times.
const (
	freshThrough = 3 * time.Second
	freshPast    = 15 * time.Second
)

func (j *tieringJob) prepare(context.Context) error {
	text := fmt.Sprintf("%s whose tiering is switched every %s, with deletion and creation under the same name, half of the changes directly",
		program.Count(j.spec.Clients, "topic"), j.spec.every())
	j.got = j.measure("", text, "responses", "from sending a request until its response", closedLoop)
	for _, name := range j.topics() {
		j.cluster.remaining[name] = nil // the changes create them
	}
	return nil
}

func (j *tieringJob) topics() []string {
	names := make([]string, j.spec.Clients)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%d", j.topic, i)
	}
	return names
}

func (j *tieringJob) run(ctx context.Context, stop <-chan struct{}) error {
	g, ctx := errgroup.WithContext(ctx)
	for i, name := range j.topics() {
		client, err := kgo.NewClient(append(baseOptions(j.target.access()), kgo.RetryTimeout(retryTimeout), kgo.RequestRetries(1000))...)
		if err != nil {
			return err
		}
		t := &switched{
			job: j, name: name, through: client, gauge: j.got.meter.gauge(),
			direct: kadm.NewClient(j.cluster.admin), admin: kadm.NewClient(client),
		}
		g.Go(func() error {
			defer client.Close()
			return t.run(ctx, stop, i)
		})
	}
	return g.Wait()
}

func (j *tieringJob) finish(context.Context) error {
	if j.got.counts.Responses == 0 {
		return errors.New("no response was compared")
	}
	return nil
}

func (j *tieringJob) close(ctx context.Context) {
	j.cluster.deleteTopics(ctx, j.topics()...) // the next turn uses new topics
}

// switched is a topic with one partition whose tiering is switched.
type switched struct {
	job     *tieringJob
	name    string
	through *kgo.Client
	admin   *kadm.Client // through the target
	direct  *kadm.Client
	gauge   *gauge
}

// tiering is the state of a topic after a change.
type tiering struct {
	tiered, anew bool // anew: the topic is deleted and created
}

// changes returns the changes, in order.
func changes() []tiering {
	return []tiering{
		{tiered: true, anew: true},
		{tiered: false},
		{tiered: true},
		{tiered: false, anew: true},
		{tiered: true},
		{tiered: true, anew: true},
		{tiered: false, anew: true},
	}
}

func (s *switched) run(ctx context.Context, stop <-chan struct{}, first int) error {
	ctx, cancel := stopContext(ctx, stop)
	defer cancel()
	previous := tiering{tiered: true}
	for n := first; ctx.Err() == nil; n++ {
		change := changes()[n%len(changes())]
		if n == first {
			change.anew = true // there is no topic yet
		}
		admin, fresh := s.admin, freshThrough
		if n/len(changes())%2 == 1 {
			admin, fresh = s.direct, freshPast
		}
		if err := s.change(ctx, admin, change, previous, fresh); err != nil && ctx.Err() == nil {
			return fmt.Errorf("topic %s, change %d: %w", s.name, n, err)
		}
		previous = change
	}
	return nil
}

// change makes one change. It then sends requests until some time after the old offset has become wrong.
func (s *switched) change(ctx context.Context, admin *kadm.Client, to, from tiering, fresh time.Duration) error {
	if err := s.job.cluster.budget.Take(partitionOverhead); err != nil {
		return err
	}
	var id kadm.TopicID
	now := to
	err := retry(ctx, s.gauge, func(ctx context.Context) (err error) {
		id, err = s.attempt(ctx, admin, now)
		// A request that timed out may still be executed later, so start again from deletion.
		now.anew = now.anew || err != nil
		return err
	})
	if err != nil {
		return err
	}
	settled := time.Now()
	for time.Since(settled) < fresh+time.Duration(s.job.spec.every()) {
		began := time.Now()
		offset, err := s.request(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			s.gauge.retry()
		} else {
			s.gauge.record(began, time.Now(), 0)
			s.compare(ctx, offset, to, from, began.Sub(settled), fresh, id)
		}
		pause(ctx, nil, 100*time.Millisecond)
	}
	return nil
}

// compare checks and counts an offset. age is how long every broker had had the change when the request was sent. If a
// client has retried a deletion or creation, a broker may still execute the first attempt later. So an offset that
// seems wrong is not counted if the topic has been deleted or created again meanwhile.
func (s *switched) compare(ctx context.Context, offset int64, to, from tiering, age, fresh time.Duration, id kadm.TopicID) {
	want := map[bool]int64{true: 0, false: -1}
	if offset != want[to.tiered] && (age >= fresh || offset != want[from.tiered]) {
		ctx, cancel := context.WithTimeout(ctx, retryTimeout)
		defer cancel()
		var now kadm.TopicID
		err := retry(ctx, s.gauge, func(ctx context.Context) (err error) {
			now, err = s.settled(ctx, to)
			return err
		})
		if err != nil || now != id {
			s.gauge.retry()
			return
		}
	}
	if offset == want[to.tiered] || offset == want[from.tiered] && age < fresh {
		s.job.got.add(report.Counts{Responses: 1})
		return
	}
	s.job.got.add(report.Counts{Responses: 1, Wrong: 1}, fmt.Sprintf("topic %s, tiered %v (before: %v, recreated: %v) for %s at every broker: offset %d",
		s.name, to.tiered, from.tiered, to.anew, age.Round(time.Millisecond), offset))
}

// attempt makes the change once, and waits until every broker has it.
func (s *switched) attempt(ctx context.Context, admin *kadm.Client, to tiering) (id kadm.TopicID, err error) {
	if err := s.apply(ctx, admin, to); err != nil {
		return id, err
	}
	if to.anew {
		if err := s.produce(ctx); err != nil {
			return id, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	err = retry(ctx, s.gauge, func(ctx context.Context) error {
		id, err = s.settled(ctx, to)
		return err
	})
	return id, err
}

// apply makes the change, which may be partly done already.
func (s *switched) apply(ctx context.Context, admin *kadm.Client, to tiering) error {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	enable := strconv.FormatBool(to.tiered)
	if !to.anew {
		configs := []kadm.AlterConfig{
			{Op: kadm.SetConfig, Name: "remote.storage.enable", Value: &enable},
			{Op: kadm.SetConfig, Name: "remote.log.delete.on.disable", Value: new(strconv.FormatBool(!to.tiered))},
		}
		altered, err := admin.AlterTopicConfigs(ctx, configs, s.name)
		if err != nil {
			return err
		}
		response, err := altered.On(s.name, nil)
		if err != nil {
			return err
		}
		return response.Err
	}
	if _, err := admin.DeleteTopic(ctx, s.name); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	_, err := admin.CreateTopic(ctx, 1, int16(s.job.spec.Replicas), map[string]*string{"remote.storage.enable": &enable}, s.name)
	return err
}

// produce adds a few records with a new client: an older one would first have to notice that
// the topic was recreated.
func (s *switched) produce(ctx context.Context) error {
	client, err := kgo.NewClient(append(baseOptions(s.job.target.access()), kgo.DefaultProduceTopic(s.name), kgo.RecordDeliveryTimeout(exchangeTimeout))...)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c")).FirstErr()
}

// settled returns an error unless every broker has the changed topic with its records. It also returns the topic id,
// which tells the topic from earlier ones with the same name.
func (s *switched) settled(ctx context.Context, to tiering) (id kadm.TopicID, err error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	meta, err := s.direct.Metadata(ctx, s.name)
	if err != nil {
		return id, err
	}
	id = meta.Topics[s.name].ID
	ends, err := s.job.cluster.endOffsets(ctx, s.name)
	if err != nil {
		return id, err
	}
	if ends[0] == 0 {
		return id, fmt.Errorf("topic %s has no records", s.name)
	}
	for _, b := range meta.Brokers {
		broker := s.job.cluster.admin.Broker(int(b.NodeID))
		known, err := kafka.TopicMetadata(ctx, broker, s.name)
		if err != nil {
			return id, err
		}
		if kadm.TopicID(known.TopicID) != id {
			return id, fmt.Errorf("broker %d has another topic %s", b.NodeID, s.name)
		}
		describe := kmsg.NewPtrDescribeConfigsRequest()
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType = kmsg.ConfigResourceTypeTopic
		resource.ResourceName = s.name
		resource.ConfigNames = []string{"remote.storage.enable"}
		describe.Resources = append(describe.Resources, resource)
		c, err := describe.RequestWith(ctx, broker)
		if err != nil {
			return id, err
		}
		if len(c.Resources) != 1 || len(c.Resources[0].Configs) != 1 || c.Resources[0].Configs[0].Value == nil ||
			*c.Resources[0].Configs[0].Value != strconv.FormatBool(to.tiered) {
			return id, fmt.Errorf("broker %d does not have the new configuration of %s yet", b.NodeID, s.name)
		}
	}
	return id, nil
}

// request sends one request for -6 through the target.
func (s *switched) request(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	found, err := kafka.ListOffsets(ctx, s.through, []string{s.name}, []int32{0}, codec.EarliestPendingUploadTimestamp)
	if err != nil {
		return 0, err
	}
	at, ok := found[s.name][0]
	if !ok {
		return 0, errors.New("a ListOffsets response without the partition")
	}
	return at.Offset, nil
}
