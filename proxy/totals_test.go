// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
)

func TestTotals(t *testing.T) {
	s := unstarted(t, newEcho(t).dial, rewrite.Rules{})
	s.account.add(7)
	s.metrics.add(&counts{bytes: [peers]uint64{PeerClient: 10, PeerBroker: 200}})
	s.metrics.lookups.observe(pendingupload.Report{Offsets: 3, Codes: map[int16]int{kerr.OffsetNotAvailable.Code: 2}}, 250*time.Millisecond)
	s.metrics.replicas.partitions.WithLabelValues("skipped").Inc()
	s.metrics.refused.WithLabelValues(refusalHandshake).Add(3)
	s.metrics.refused.WithLabelValues(refusalSessions).Inc()
	got := s.Totals()
	if got.RefusedHandshakes != 3 {
		t.Errorf("%d refused handshakes, want 3", got.RefusedHandshakes)
	}
	if got.BufferedBytes != 7 || got.RequestBytes != 10 || got.ResponseBytes != 200 || got.PendingUploadRequests != 1 || got.PendingUploadTime != 250*time.Millisecond {
		t.Errorf("totals %+v", got)
	}
	counted := func(all []Outcome) []Outcome {
		return slices.DeleteFunc(all, func(o Outcome) bool { return o.Count == 0 })
	}
	if got, want := counted(got.PendingUpload), []Outcome{{"offset", "", 3}, {"error", "OFFSET_NOT_AVAILABLE", 2}}; !slices.Equal(got, want) {
		t.Errorf("partitions %v, want %v", got, want)
	}
	if got, want := counted(got.Replicas), []Outcome{{"skipped", "", 1}}; !slices.Equal(got, want) {
		t.Errorf("replicas %v, want %v", got, want)
	}
}
