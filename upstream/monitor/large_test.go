// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/sim"
)

// Each probe waits twice the latency, and `offsets` measures that while all leaders respond at once.
func TestLatencyOfACrowdIsMeasuredAgain(t *testing.T) {
	for partitions, stays := range map[int]bool{crowd: true, crowd + 1: false} {
		b := newBed(t, sim.Options{Brokers: 1, Topics: sim.SampleTopics()}, Options{})
		samples := Samples{Partitions: make([]Sample, partitions)}
		for i := range samples.Partitions {
			samples.Partitions[i] = Sample{Topic: "orders", Index: int32(i), Latency: time.Hour, Responds: i == 0}
		}
		b.prober.RoundOf(t.Context(), samples)
		if got := b.prober.brokers[0].latency; got == time.Hour != stays {
			t.Errorf("%d partitions: a latency of %v; want that of the samples: %t", partitions, got, stays)
		}
	}
}

// failingConfigs is a simulated cluster that responds to some DescribeConfigs requests, and then fails.
type failingConfigs struct {
	Client
	left int
}

func (c *failingConfigs) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if c.left--; c.left < 0 {
		return nil, errors.New("no response")
	}
	resp := &kmsg.DescribeConfigsResponse{}
	for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
		resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
			ResourceName: r.ResourceName, Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: segmentTime, Value: new("2")}},
		})
	}
	return resp, nil
}

func TestConfigsOfManyTopicsOutlastAFailedRequest(t *testing.T) {
	client := &failingConfigs{left: 5}
	c := NewProber(Options{Client: client}).catalog
	c.configs = map[string]topicConfig{}
	var topics []string
	for i := range 3 * configsAtOnce {
		topics = append(topics, fmt.Sprint("t", i))
		c.configs[topics[i]] = topicConfig{segmentMs: 1}
	}
	counts := map[int64]int{}
	for _, config := range c.readConfigs(t.Context(), topics) {
		counts[config.segmentMs]++
	}
	if counts[2] != 2500 || counts[1] != len(topics)-2500 || client.left != -1 {
		t.Errorf("%d new and %d old configs after %d failed requests, want 2500, the rest and 1", counts[2], counts[1], -client.left)
	}
}
