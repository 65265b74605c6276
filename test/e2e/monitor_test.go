// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/authority"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// testMonitor compares the upload monitor, whose client has an OAUTHBEARER token, with -5, -6 and
// -1 as a client requests them, and with `tiergate offsets` and a properties file of Java clients.
func (s *secured) testMonitor(t *testing.T, ctx context.Context) {
	must(t, security.Allow(ctx, s.cluster, serviceUser, openPrefix, kadm.OpDescribe, kadm.OpRead))
	must(t, authority.Write(s.file("token"), []byte(security.UnsecuredToken(serviceUser))))
	on := s.tlsSide(saslTLS, "auto")
	on.user, on.more = "", "monitor: {interval: 1s}\n"
	on.upstream += fmt.Sprintf("  sasl: {mechanism: OAUTHBEARER, token_file: %q}\n", s.file("token"))
	g := s.guard(t, ctx, on)

	conn := dialAs(t, ctx, g.node, g.tls)
	_, err := conn.Authenticate(ctx, kafka.SASLHandshakeV1, mechanisms(alice, passwordOf(alice))[1])
	must(t, err)
	byHand := func(topic string, timestamp int64) int64 {
		t.Helper()
		resp, err := conn.Request(ctx, listOffsets(11, consumer, readUncommitted, want{topic: topic, timestamp: timestamp, epoch: anyEpoch}))
		must(t, err)
		got := results(resp.(*kmsg.ListOffsetsResponse))
		if len(got) != 1 || got[0].errorCode != 0 {
			t.Fatalf("offset %d of %s: %+v", timestamp, topic, got)
		}
		return got[0].position.Offset
	}
	config := s.file("alice.properties")
	must(t, authority.Write(config, fmt.Appendf(nil, `security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s";
`, s.file("ca.pem"), alice, passwordOf(alice))))
	listed := pendingByCommand(t, ctx, g, "--command-config", config)
	for _, l := range s.logs {
		if l.State.Name == logstates.NotTiered {
			continue // not monitored
		}
		label := fmt.Sprintf("topic=%q", l.Topic)
		for name, timestamp := range map[string]int64{
			"latest_tiered": codec.LatestTieredTimestamp, "earliest_pending_upload": codec.EarliestPendingUploadTimestamp, "log_end": codec.LatestTimestamp,
		} {
			offset := byHand(l.Topic, timestamp)
			must(t, kafka.Poll(ctx, name, func(ctx context.Context) error {
				value, err := g.Metric(ctx, "tiergate_monitor_"+name+"_offset", label)
				if err == nil && value != max(0, float64(offset)) { // no series, if there is no offset
					err = fmt.Errorf("%s of log state %q is %v, by hand %d", name, l.State.Name, value, offset)
				}
				return err
			}))
		}
		from, end := byHand(l.Topic, codec.EarliestPendingUploadTimestamp), byHand(l.Topic, codec.LatestTimestamp)
		must(t, kafka.Poll(ctx, "the age of the oldest pending record", func(ctx context.Context) error {
			pending, err := g.Metric(ctx, "tiergate_monitor_records_pending", label)
			must(t, err)
			age, err := g.Metric(ctx, "tiergate_monitor_oldest_pending_age_seconds", label)
			if err == nil && (int64(pending) != end-from || age <= 0) {
				err = fmt.Errorf("log state %q has %v pending records, the first %v s old; by hand there are %d", l.State.Name, pending, age, end-from)
			}
			return err
		}))
		if listed[l.Topic] != end-from {
			t.Errorf("tiergate offsets: %d records of log state %q are pending, by hand %d", listed[l.Topic], l.State.Name, end-from)
		}
	}
}

// pendingByCommand runs `tiergate offsets` with these flags, and returns the pending records by
// topic.
func pendingByCommand(t *testing.T, ctx context.Context, g *guard, login ...string) map[string]int64 {
	t.Helper()
	pending := map[string]int64{}
	for line := range strings.Lines(output(t, ctx, stand.Binary(), append([]string{"offsets", "--bootstrap-servers", g.bootstrap, "--json"}, login...)...)) {
		var row struct {
			Topic    string `json:"topic"`
			Pending  int64  `json:"records_pending"`
			Computed bool   `json:"computed"`
		}
		must(t, json.Unmarshal([]byte(line), &row))
		if row.Computed {
			t.Errorf("the proxy does not serve -6: %s", line)
		}
		pending[row.Topic] = row.Pending
	}
	return pending
}
