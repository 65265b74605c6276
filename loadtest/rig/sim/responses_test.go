// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestBrokersWithoutSASLOfferNoMechanism(t *testing.T) {
	c, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, mechanism := range []string{"UNKNOWN", "PLAIN"} {
		req := kmsg.NewPtrSASLHandshakeRequest()
		req.Mechanism = mechanism
		resp, err := req.RequestWith(t.Context(), c.client.SeedBrokers()[0])
		if err != nil || resp.ErrorCode != kerr.IllegalSaslState.Code || len(resp.SupportedMechanisms) > 0 {
			t.Errorf("%s: got %+v, %v; want ILLEGAL_SASL_STATE and no mechanisms", mechanism, resp, err)
		}
	}
}

func TestDisksAreLargerThanTheirFreeSpace(t *testing.T) {
	c, err := New(Options{Topics: SampleTopics()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(t.Context(), c.client.SeedBrokers()[0])
	if err != nil || len(resp.Dirs) != 1 || resp.Dirs[0].UsableBytes <= 0 || resp.Dirs[0].TotalBytes <= resp.Dirs[0].UsableBytes {
		t.Errorf("got %+v, %v", resp, err)
	}
}
