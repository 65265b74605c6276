// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// after changes the cluster while a survey pauses.
func (c *cluster) after(d time.Duration, change func()) {
	time.AfterFunc(d, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		change()
	})
}

func (c *cluster) take(t *testing.T, topics ...string) ([]*Partition, error) {
	return newSurvey(c.broker(1), c.broker, Options{}).take(t.Context(), topics)
}

func (c *cluster) wantStates(t *testing.T, want string) {
	t.Helper()
	if got := c.states(t, t.Context()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTopicWhoseConfigIsDeniedStays(t *testing.T) {
	for _, c := range []struct {
		configs map[string]string
		want    []string
	}{{nil, []string{"t"}}, {map[string]string{remoteStorageEnable: "false"}, nil}, {map[string]string{}, nil}} {
		of := newCluster()
		of.configs = c.configs
		if got, err := Tiered(t.Context(), of.broker(1), []string{"t"}); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("with %v: %q, %v; want %q", c.configs, got, err, c.want)
		}
	}
}

func TestAnotherFindingConfirmsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.logs[3].DeleteRecords(400)
		c.after(500*time.Millisecond, func() { c.logs[3] = withoutEpochs(200) })
		c.after(1500*time.Millisecond, func() { c.logs[3] = usual() })
		c.wantStates(t, "intact, intact, intact")
	})
}

func TestSilentBrokerCostsOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := newCluster(), time.Now()
		c.silent, c.logs[3] = 2, withoutEpochs(200)
		c.wantStates(t, "intact, unknown no_offsets, damaged no_epochs")
		if took := time.Since(began); took != 6*time.Second {
			t.Errorf("two readings took %v of simulated time, want one timeout and one pause", took)
		}
	})
}

func TestBrokerThatReturnsIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.down, c.logs[3] = 2, withoutEpochs(200)
		c.after(500*time.Millisecond, func() { c.down = 0 })
		c.wantStates(t, "intact, intact, damaged no_epochs")
	})
}

func TestNoOffsetIsNotIntact(t *testing.T) {
	c := newCluster()
	c.edit = func(node int32, _ kmsg.Request, resp kmsg.Response) {
		if got, ok := resp.(*kmsg.ListOffsetsResponse); ok && node == 2 {
			got.Topics[0].Partitions[0].Offset = -1
		}
	}
	c.wantStates(t, "intact, unknown no_offsets, intact")
}

// A replica stays suspect, with the error, if the leader fails a lookup of the cause.
func TestCauseThatCannotBeLookedUp(t *testing.T) {
	fault := kerr.UnknownServerError
	for name, edit := range map[string]func(int32, kmsg.Request, kmsg.Response){
		"the oldest record": func(_ int32, req kmsg.Request, resp kmsg.Response) {
			if got, ok := resp.(*kmsg.ListOffsetsResponse); ok && req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp >= 0 {
				got.Topics[0].Partitions[0].ErrorCode = fault.Code
			}
		},
		"the end of the epoch": func(_ int32, _ kmsg.Request, resp kmsg.Response) {
			if got, ok := resp.(*kmsg.OffsetForLeaderEpochResponse); ok {
				got.Topics[0].Partitions[0].ErrorCode = fault.Code
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster()
			c.logs[3].DeleteRecords(2200)
			c.edit = edit
			all, _ := c.take(t, "t")
			if r := all[0].Replica(3); r.State != Suspect || !errors.Is(r.Err, fault) {
				t.Errorf("%s: %s, %v; want suspect, and the error", name, r.State, r.Err)
			}
		})
	}
}

func TestTopicThatCannotBeDescribedIsAnError(t *testing.T) {
	c := newCluster()
	c.edit = func(_ int32, _ kmsg.Request, resp kmsg.Response) {
		if got, ok := resp.(*kmsg.MetadataResponse); ok {
			got.Topics = append(got.Topics, kmsg.MetadataResponseTopic{Topic: new("u"), ErrorCode: kerr.TopicAuthorizationFailed.Code})
		}
	}
	if all, err := c.take(t, "t", "u"); len(all) != 1 || !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("%d partitions, %v; want that of t, and the error of u", len(all), err)
	}
}

func TestNoTopicsAreNotAllTopics(t *testing.T) {
	if all, err := newCluster().take(t); len(all) != 0 || err != nil {
		t.Errorf("%d partitions, %v; want none", len(all), err)
	}
}
