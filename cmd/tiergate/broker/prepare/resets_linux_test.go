// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/prepare/render"
	"tiergate/cmd/tiergate/shell"
	"tiergate/loadtest/rig/tierlog"
)

// position is that of the group billing in orders-0. A share group has completed that many records from its offset on.
type position struct {
	groupType        string
	offset           int64
	epoch, completed int32
}

func (s *scene) hasGroup(at position) {
	s.change = func(node int32, request kmsg.Request, response kmsg.Response) {
		switch resp := response.(type) {
		case *kmsg.ListGroupsResponse:
			resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "billing", ProtocolType: at.groupType}}
		case *kmsg.FindCoordinatorResponse:
			for _, key := range request.(*kmsg.FindCoordinatorRequest).CoordinatorKeys {
				resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{
					Key: key, NodeID: node, Host: "127.0.0.1", Port: int32(s.addresses[node].Port),
				})
			}
		case *kmsg.OffsetFetchResponse:
			resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "billing", Topics: []kmsg.OffsetFetchResponseGroupTopic{{
				Topic: "orders", TopicID: s.topicID,
				Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: at.offset, LeaderEpoch: at.epoch}},
			}}}}
		case *kmsg.ReadShareGroupStateSummaryResponse:
			resp.Topics = []kmsg.ReadShareGroupStateSummaryResponseTopic{{
				TopicID:    s.topicID,
				Partitions: []kmsg.ReadShareGroupStateSummaryResponseTopicPartition{{StartOffset: at.offset, DeliveryCompleteCount: at.completed}},
			}}
		}
	}
}

// hasDeletedBranch adds the upload of the offsets 200 to 449 in epoch 1, which an unclean election has lost.
func (s *scene) hasDeletedBranch(records [][]byte) {
	lost := remoteSegment(3, 200, 449, 1)
	records = slices.Concat(records, [][]byte{lost.Record(), lost.Update(tierlog.CopySegmentFinished), lost.Update(tierlog.DeleteSegmentStarted)})
	s.metadataLog().end = int64(len(records))
	s.metadataLog().record = func(offset int64) []byte { return records[offset] }
}

// resets returns the steps that reset a group.
func (s *scene) resets() []shell.Step {
	return slices.DeleteFunc(s.lastResult().Next, func(s shell.Step) bool { return !strings.Contains(s.Command, "--reset-offsets") })
}

// The restored log has epoch 1 from offset 50 on, and epoch 4 from 200 to 399.
func TestNoResetSkipsARecord(t *testing.T) {
	for name, c := range map[string]struct {
		at         position
		hasBranch  bool
		want, text string
	}{
		"beyond the end":           {at: position{outcome.ConsumerGroup, 450, 4, 0}, want: "--to-offset 400", text: "new records. Stop"},
		"at the end":               {at: position{outcome.ConsumerGroup, 400, 4, 0}},
		"without an offset":        {at: position{outcome.ConsumerGroup, -1, -1, 0}},
		"another history":          {at: position{outcome.ConsumerGroup, 450, 1, 0}, want: "--to-offset 200", text: "histories part"},
		"the same below the end":   {at: position{outcome.ConsumerGroup, 300, 1, 0}, want: "--to-offset 200"},
		"a streams group":          {at: position{outcome.StreamsGroup, 450, 1, 0}, want: "--to-offset 200"},
		"no epoch":                 {at: position{outcome.ConsumerGroup, 450, -1, 0}, want: "--to-earliest", text: "WHOLE PARTITION"},
		"an epoch without uploads": {at: position{outcome.ConsumerGroup, 450, 6, 0}, want: "--to-earliest"},
		"no epoch below the end":   {at: position{outcome.ConsumerGroup, 300, -1, 0}},
		"no epoch on a branch":     {at: position{outcome.ConsumerGroup, 300, -1, 0}, hasBranch: true, want: "--to-earliest", text: "lost another history"},
		"a share group":            {at: position{outcome.ShareGroup, 450, 0, 0}, want: "--to-earliest", text: "WHOLE PARTITION"},
		"a share group at the end": {at: position{outcome.ShareGroup, 400, 0, 0}},
		"unacknowledged records":   {at: position{outcome.ShareGroup, 390, 0, 20}, want: "--to-earliest"},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, records := lostScene(t)
			s.hasGroup(c.at)
			if c.hasBranch {
				s.hasDeletedBranch(records)
			}
			s.expect(t.Context(), 0, `"groups_complete":true`, atX)

			got := s.resets()
			if c.want == "" && len(got) == 0 {
				return
			}
			if len(got) != 1 || !strings.HasSuffix(got[0].Command, " --reset-offsets "+c.want+" --execute") || !strings.Contains(got[0].Text, c.text) {
				t.Errorf("got %+v, want %q and %q", got, c.want, c.text)
			}
		})
	}
}

// refusesEarlierUploads lets the second read of the metadata topic fail.
func (s *scene) refusesEarlierUploads(err *kerr.Error) {
	respond := s.change
	s.change = func(node int32, request kmsg.Request, response kmsg.Response) {
		respond(node, request, response)
		if resp, ok := response.(*kmsg.FetchResponse); ok && s.sent[kmsg.OffsetFetch] > 0 {
			resp.Topics[0].Partitions[0].ErrorCode = err.Code
		}
	}
}

func TestNoResetWithoutTheEarlierUploads(t *testing.T) {
	s, _, _ := lostScene(t)
	s.hasGroup(position{outcome.ConsumerGroup, 300, -1, 0})
	s.refusesEarlierUploads(kerr.TopicAuthorizationFailed)

	s.expect(t.Context(), 0, `"groups_complete":false`, atX)
	if steps := s.lastResult().Next; len(s.resets()) > 0 || !strings.HasPrefix(steps[0].Text, "STILL OPEN") {
		t.Errorf("got %+v", steps)
	}
}

// Node 2 is the last leader, and is still stopped. The operator may yet keep its history.
func TestNoResetBeforeTheLeadersTurn(t *testing.T) {
	s, _, _ := lostScene(t)
	s.isr = []int32{2}
	s.isNeededElsewhere()
	s.hasGroup(position{outcome.ConsumerGroup, 450, 4, 0})

	s.expect(t.Context(), 0, `"committed":450,"end":400,"reset_to":null,"fallback_reset_to":400,`, atX)
	namesGroup := func(s shell.Step) bool {
		return strings.Contains(s.Text, "billing. Their resets depend on the logs of node 2")
	}
	res := s.lastResult()
	if len(s.resets()) > 0 || verbsOf(res.Next) != "format start after after" || !slices.ContainsFunc(res.Next, namesGroup) {
		t.Errorf("a script that follows next gets %+v", res.Next)
	}
	if verbsOf(res.Optional) != "fallback" || !slices.Equal(res.Optional[0].Nodes, []int32{2}) {
		t.Errorf("the optional steps are %+v", res.Optional)
	}
}

// hasGroups gives n groups the same position.
func (s *scene) hasGroups(n int, at position) {
	s.hasGroup(at)
	respond := s.change
	s.change = func(node int32, request kmsg.Request, response kmsg.Response) {
		respond(node, request, response)
		switch resp := response.(type) {
		case *kmsg.ListGroupsResponse:
			resp.Groups = nil
			for i := range n {
				resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: fmt.Sprint("billing-", i), ProtocolType: at.groupType})
			}
		case *kmsg.OffsetFetchResponse:
			topics := resp.Groups[0].Topics
			resp.Groups = nil
			for _, g := range request.(*kmsg.OffsetFetchRequest).Groups {
				resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, Topics: topics})
			}
		}
	}
}

// The text has every reset that is due, but only some of those that are rarely needed. A second run has all in its JSON.
func TestTheTextLimitsOnlyFallbackResets(t *testing.T) {
	f := func(lastLeader int32, groups, wantPrinted int, wantRest string) {
		t.Helper()
		s, _, _ := lostScene(t)
		s.isr = []int32{lastLeader}
		s.isNeededElsewhere()
		s.hasGroups(groups, position{outcome.ConsumerGroup, 450, 4, 0})
		s.JSON = false
		_, out := s.run(t.Context())
		rest := regexp.MustCompile(`and \d+ more resets?`).FindString(out)
		if got := strings.Count(out, "--reset-offsets"); got != wantPrinted || rest != wantRest || !strings.Contains(out, "Start the producers") {
			t.Errorf("%d groups: got %d resets and %q, want %d and %q", groups, got, rest, wantPrinted, wantRest)
		}
		s.JSON = true
		s.run(t.Context())
		if got := len(s.resets()) + len(s.lastResult().Optional); got != groups {
			t.Errorf("the JSON has %d of %d resets", got, groups)
		}
	}
	f(2, render.MaxRows, render.MaxRows, "")
	f(2, render.MaxRows+50, render.MaxRows, "and 50 more resets")
	f(self, render.MaxRows+50, render.MaxRows+50, "")
}

// The restored log has the offsets 50 to 399, and ends in epoch 4.
func TestWhatAResetRepeats(t *testing.T) {
	const all, shorter = `350,"shorter_reset_to":null`, `350,"shorter_reset_to":400`
	for name, c := range map[string]struct {
		at        position
		hasBranch bool
		want      string
	}{
		"a known epoch":               {at: position{outcome.ConsumerGroup, 450, 4, 0}, want: `0,"shorter_reset_to":null`},
		"a known fork":                {at: position{outcome.ConsumerGroup, 450, 1, 0}, want: `0,"shorter_reset_to":null`},
		"no epoch":                    {at: position{outcome.ConsumerGroup, 450, -1, 0}, want: shorter},
		"a later epoch":               {at: position{outcome.ConsumerGroup, 450, 6, 0}, want: shorter},
		"a later epoch below the end": {at: position{outcome.ConsumerGroup, 300, 6, 0}, want: `250,"shorter_reset_to":null`},
		"a lost epoch":                {at: position{outcome.ConsumerGroup, 450, 2, 0}, want: all},
		"uploads of another history":  {at: position{outcome.ConsumerGroup, 450, -1, 0}, hasBranch: true, want: all},
		"a share group":               {at: position{outcome.ShareGroup, 450, 0, 0}, want: all},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, records := lostScene(t)
			s.hasGroup(c.at)
			if c.hasBranch {
				s.hasDeletedBranch(records)
			}
			s.expect(t.Context(), 0, `"max_repeated":`+c.want, atX)
		})
	}
}

// The search for another history would outlast --timeout, and the restore would then keep its latch.
func TestAShorterResetCausesNoHold(t *testing.T) {
	s, _, _ := lostScene(t)
	s.Timeout = 3 * time.Second
	s.hasGroup(position{outcome.ConsumerGroup, 450, -1, 0})
	s.refusesEarlierUploads(kerr.NotLeaderForPartition) // The reader repeats this request for seconds.
	s.expect(t.Context(), 0, `"shorter_reset_to":null}],"groups_complete":true`, atX)
}

func TestNoShorterResetWithoutTheEarlierUploads(t *testing.T) {
	s, _, _ := lostScene(t)
	s.hasGroup(position{outcome.ConsumerGroup, 450, -1, 0})
	s.refusesEarlierUploads(kerr.TopicAuthorizationFailed)
	s.expect(t.Context(), 0, `"reset_to":50,"fallback_reset_to":null,"max_repeated":350,"shorter_reset_to":null}],"groups_complete":true`, atX)
}

// Another run may have printed a reset to offset 400, which would skip records of the history that is kept.
func TestAnAcceptedLossReplacesTheResets(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"the local history": func(s *scene) {
			s.hasLongerLog()
			s.write(s.dirs[0]+"/orders-0/leader-epoch-checkpoint", []byte("0\n2\n1 50\n6 200\n"))
		},
		"that of an unchecked broker": func(s *scene) { s.Checked = nil },
	} {
		s, _, _ := lostScene(t)
		change(s)
		s.AcceptLoss = []string{"orders:0"}
		s.hasGroup(position{outcome.ConsumerGroup, 450, 4, 0})
		s.run(t.Context())
		got := s.resets()
		if len(got) != 1 || !strings.Contains(got[0].Command, "--to-earliest") || !strings.Contains(got[0].Text, "RUN NO OTHER RESET") {
			t.Errorf("%s: got %+v", name, s.lastResult().Next)
		}
	}
}

func TestCommandsThatChangeATopicCompareItsID(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"a reset":     func(s *scene) { s.hasGroup(position{outcome.ConsumerGroup, 450, 4, 0}) },
		"an election": holds[outcome.LongerReplica].change,
		"a setting":   holds[outcome.UncleanElection].change,
	} {
		s, _, _ := lostScene(t)
		change(s)
		s.run(t.Context())
		steps := slices.DeleteFunc(s.lastResult().Next, func(s shell.Step) bool { return !strings.Contains(s.Command, "--bootstrap-server") })
		const guard = "--describe --topic orders | grep -q 'TopicId: AQAAAAAAAAAAAAAAAAAAAA' || "
		if len(steps) == 0 || slices.ContainsFunc(steps, func(s shell.Step) bool { return !strings.Contains(s.Command, guard) }) {
			t.Errorf("%s: got %+v", name, steps)
		}
	}
}
