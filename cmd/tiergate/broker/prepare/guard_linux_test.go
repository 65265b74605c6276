// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestProtectSkipsOnlyOnRequest(t *testing.T) {
	for name, c := range map[string]struct {
		protect         bool
		topics          []string
		text, directory string
	}{
		"a run by hand":           {false, nil, `"start":400`, atX},
		"--protect":               {true, nil, `"reason":"only_protected"`, ""},
		"--protect for all":       {true, []string{"*"}, `"start":400`, atX},
		"--protect for the topic": {true, []string{"ord*"}, `"start":400`, atX},
		"--protect for another":   {true, []string{"payments"}, `"reason":"not_chosen"`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.Protect = c.protect
			s.Topic = c.topics
			s.expect(t.Context(), 0, c.text, c.directory)
		})
	}
}

// The cluster names a crashed leader until the controller has fenced it. Kafka can then elect the empty replica.
func TestProtectOutlastsALeaderThatHasJustDied(t *testing.T) {
	s, _, _ := lostScene(t)
	s.doesNotRestore()
	s.Protect = true
	s.Wait = 3 * time.Second
	s.leader = 2
	s.isr = []int32{2}
	s.configs["unclean.leader.election.enable"] = "true"
	s.down[2] = false
	on(s, func(_ int32, _ kmsg.Request, resp *kmsg.ListOffsetsResponse) {
		if topic := resp.Topics[0]; topic.Topic == orders.Topic {
			topic.Partitions[0].ErrorCode = kerr.NotLeaderForPartition.Code
		}
	})
	s.out.seen = func(text string) {
		if strings.Contains(text, `"step":"waiting"`) {
			s.update(func() {
				s.leader = -1
				s.down[2] = true
			})
		}
	}
	s.expect(t.Context(), 2, `"held_back":true`, "")
}
