// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// strict denies every topic until it is granted, and counts the denials.
type strict struct {
	granted bool
	denials int
}

func (s *strict) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp := &kmsg.DescribeConfigsResponse{}
	for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
		one := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		if !s.granted {
			one.ErrorCode = kerr.TopicAuthorizationFailed.Code
			s.denials++
		}
		resp.Resources = append(resp.Resources, one)
	}
	return resp, nil
}

func TestDeniedConfigsPause(t *testing.T) {
	var topics []string
	for i := range 100 {
		topics = append(topics, fmt.Sprint(i))
	}
	broker, now := &strict{}, time.Now()
	configs := PausingRequestor{Requestor: broker, Denied: &DeniedTopics{}}
	round := func() (denied int) {
		now = now.Add(30 * time.Second)
		configs.Denied.BeginRound(now)
		all, err := TopicConfigs(t.Context(), configs, topics)
		if err != nil {
			t.Fatal(err)
		}
		for _, config := range all {
			if config.Err != nil {
				denied++
			}
		}
		return denied
	}
	for i := range 10 {
		if denied := round(); denied != 100 || broker.denials != 100+i {
			t.Fatalf("round %d: %d topics have an error, and the broker has logged %d denials; want 100 and %d", i, denied, broker.denials, 100+i)
		}
	}
	broker.granted = true
	if first, second := round(), round(); first != 99 || second != 0 {
		t.Errorf("after the grant, %d and then %d topics have an error; want 99 and 0", first, second)
	}
}
