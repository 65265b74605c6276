// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/logstates"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

const (
	uploadedState = "uploaded, all still local"
	localState    = "tiered, only the active segment"
)

// TestMissingPermissions grants tiergate's user one ACL after the other. Until it has all, -6 is an error wherever it depends
// on a missing one, and the log, check and the status page name that ACL. Nothing is restarted.
func TestMissingPermissions(t *testing.T) {
	stand.Tier(t, stand.Release)
	t.Parallel()
	for _, version := range []string{kafka.Kafka38, kafka.Kafka41} {
		t.Run(version, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(realBrokers(t), 4*time.Minute)
			defer cancel()
			s := newSecured(t, ctx, version, withoutGSSAPI)
			g := s.guard(t, ctx, side{listener: saslListener, mode: "auto", user: serviceWithoutConfigs})
			conn := dial(t, ctx, g.node)
			_, err := conn.Authenticate(ctx, kafka.SASLHandshakeV1, mechanisms(alice, passwordOf(alice))[1])
			must(t, err)
			disk, err := s.logIn(t, uploadedState).Disk()
			must(t, err)
			uploaded, unknown := fmt.Sprint(disk.HighestUploaded()+1), kerr.UnknownServerError.Message

			if version == kafka.Kafka38 {
				s.awaitPending(t, ctx, conn, unknown, unknown, unknown)
			} else {
				s.awaitPending(t, ctx, conn, uploaded, unknown, unknown)
			}
			g.wantRemedy(t, ctx, "DESCRIBE_CONFIGS on the topics")
			s.wantNoRetries(t, ctx, g)
			denied := s.denials(t, codec.RemoteLogMetadata)
			must(t, security.Allow(ctx, s.cluster, serviceWithoutConfigs, openPrefix, kadm.OpDescribe, kadm.OpDescribeConfigs))

			if version == kafka.Kafka38 {
				s.awaitPending(t, ctx, conn, unknown, unknown, "-1")
				must(t, kafka.Poll(ctx, "three readings", func(ctx context.Context) error {
					s.awaitPending(t, ctx, conn, unknown, unknown, "-1")
					return failUnless(g.counter(t, ctx, "tiergate_upstream_tiered_reader_restarts_total", "") >= 3)
				}))
				if n := s.denials(t, codec.RemoteLogMetadata) - denied; n != 1 {
					t.Errorf("the broker has logged %d denials for the metadata topic, want 1", n)
				}
				g.wantRemedy(t, ctx, "grant READ on the topic")
				must(t, security.Allow(ctx, s.cluster, serviceWithoutConfigs, codec.RemoteLogMetadata, kadm.OpRead))
			}

			s.awaitPending(t, ctx, conn, uploaded, "0", "-1")
			if out, err := exec.CommandContext(ctx, stand.Binary(), "check", g.ConfigPath()).CombinedOutput(); err != nil {
				t.Errorf("check with all ACLs: %v\n%s", err, out)
			}
			must(t, kafka.Poll(ctx, "a page without problems", func(ctx context.Context) error {
				page, err := g.Get(ctx, "/status")
				return failUnless(err == nil && strings.Contains(page, "No problem found"))
			}))
		})
	}
}

func (s *secured) logIn(t *testing.T, state string) logstates.StateLog {
	t.Helper()
	i := slices.IndexFunc(s.logs, func(l logstates.StateLog) bool { return l.State.Name == state })
	if i < 0 {
		t.Fatalf("no log is in the state %q", state)
	}
	return s.logs[i]
}

// wantNoRetries expects that Java and librdkafka report the error after one request.
func (s *secured) wantNoRetries(t *testing.T, ctx context.Context, g *guard) {
	t.Helper()
	failures := func() int {
		return g.counter(t, ctx, "tiergate_pending_upload_partitions_total", `outcome="none_unknown_remote_storage"`)
	}
	topic, before := s.logIn(t, localState).Topic, failures()

	properties := filepath.Join(t.TempDir(), "client.properties")
	must(t, os.WriteFile(properties, fmt.Appendf(nil, `security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;
`, alice, passwordOf(alice)), 0o600))
	java, err := jars(t, ctx, kafka.Kafka43).Run(ctx, kafka.Tool{Class: getOffsetShell, Args: []string{
		"--bootstrap-server", g.bootstrap, "--command-config", properties, "--topic", topic, "--time", "earliest-pending-upload",
	}})
	must(t, err)
	if java.Stdout != "" || !strings.Contains(java.Stderr, "UnknownServerException") {
		t.Errorf("Java: %v\nwant UnknownServerException", java)
	}

	out, err := exec.CommandContext(ctx, "kcat", "-b", g.bootstrap, "-Q", "-t", topic+":0:-6", "-X", "security.protocol=SASL_PLAINTEXT",
		"-X", "sasl.mechanism=PLAIN", "-X", "sasl.username="+alice, "-X", "sasl.password="+passwordOf(alice)).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "Unknown broker error") {
		t.Errorf("kcat: %v: %s\nwant an unknown broker error", err, out)
	}

	must(t, kafka.Poll(ctx, "the metrics", func(context.Context) error { return failUnless(failures() >= before+2) }))
	if n := failures() - before; n != 2 {
		t.Errorf("the two clients have sent %v requests, want 2", n)
	}
}

// denials counts the broker's log lines about denied requests for a topic.
func (s *secured) denials(t *testing.T, topic string) int {
	t.Helper()
	log, err := os.ReadFile(s.cluster.Node(nodeID).LogPath())
	must(t, err)
	return strings.Count(string(log), "resource = Topic:LITERAL:"+topic)
}

func failUnless(done bool) error {
	if !done {
		return errors.New("not yet")
	}
	return nil
}

// awaitPending waits until -6 has these offsets or errors, in one response, at the version of kcat. They are those of a log
// with uploads, a tiered one without, and one that is not tiered. No other offset may come meanwhile.
func (s *secured) awaitPending(t *testing.T, ctx context.Context, conn *kafka.Conn, uploaded, local, plain string) {
	t.Helper()
	wanted := map[string]string{uploadedState: uploaded, localState: local, logstates.NotTiered: plain}
	var all []want
	for _, l := range s.logs {
		all = append(all, pending(l.Topic))
	}
	must(t, kafka.Poll(ctx, "-6", func(ctx context.Context) error {
		resp, err := conn.Request(ctx, listOffsets(2, consumer, readUncommitted, all...))
		must(t, err)
		for _, r := range results(resp.(*kmsg.ListOffsetsResponse)) {
			state, got := s.log(t, r.topic).State.Name, fmt.Sprint(r.position.Offset)
			if r.errorCode != 0 {
				got = kerr.TypedErrorForCode(r.errorCode).Message
			}
			switch {
			case got == wanted[state]:
			case r.errorCode == 0:
				t.Fatalf("%s: the offset %s, want %s", state, got, wanted[state])
			default:
				err = fmt.Errorf("%s: %s, want %s", state, got, wanted[state])
			}
		}
		return err
	}))
}

// wantRemedy expects a remedy in the log, and as a problem in check and on the status page. tiergate stays ready.
func (g *guard) wantRemedy(t *testing.T, ctx context.Context, remedy string) {
	t.Helper()
	check := exec.CommandContext(ctx, stand.Binary(), "check", g.ConfigPath())
	out, _ := check.CombinedOutput()
	_, problems, _ := strings.Cut(string(out), "PROBLEM: ")
	if check.ProcessState.ExitCode() != 2 || !strings.Contains(problems, remedy) {
		t.Errorf("check exits with %d, want 2 and %q:\n%s", check.ProcessState.ExitCode(), remedy, out)
	}
	must(t, kafka.Poll(ctx, remedy+" in the log and on the page", func(ctx context.Context) error {
		page, err := g.Get(ctx, "/status")
		headline, _, _ := strings.Cut(page, "</section>")
		return failUnless(err == nil && strings.Contains(headline, remedy) && strings.Contains(g.LogTail(), remedy))
	}))
	_, err := g.Get(ctx, "/readyz")
	must(t, err)
}
