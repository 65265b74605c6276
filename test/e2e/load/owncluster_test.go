// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// scenario writes a scenario with these shared topics, and one producing workload with these keys.
func (s *secured) scenario(t *testing.T, topics, keys string) string {
	return s.write(t, "mine.yaml", fmt.Sprintf(`name: mine
topics: [%s]
targets: [{kind: tiergate}]
phases: [{name: p, duration: 2s, may_end_early: true, workloads: [{kind: produce, partitions: 1, in_flight: 3000, %s}]}]
`, topics, keys))
}

func TestOwnCluster(t *testing.T) {
	stand.Tier(t, stand.Release)
	s := startSecured(t, kafka.TieredStorageOn, "3")

	t.Run("quick", func(t *testing.T) {
		o := s.run(t, "load", "quick", "--rounds", "1", "--write-limit", "4GiB")
		o.want(t, 0, "topics have 3 replicas, the default", "p50 ms p99 ms",
			`This run cannot tell what tiergate costs in latency.* or throughput.* Added latency of workload .* Throughput of workload`,
			`maximum direct \S+ MB/s – [\d.,]+ [\d.,]+ maximum tiergate \S+ MB/s \S+×`)
		if runtime.GOOS == "linux" {
			o.want(t, 0, `peak MiB .* maximum tiergate [\d.]+ [\d.]+ [\d.]+`)
		}
		if strings.Contains(o.printed, "throttled") || strings.Contains(o.printed, "refuses") {
			t.Error("the run reports a limit that the cluster does not have")
		}
		// For a topic without an upload, tiergate must read the configs with its own login.
		if o.Target("tiergate").Workload("pending-upload").Counts().Responses == 0 {
			t.Error("no offset was compared")
		}

		config, err := os.ReadFile(filepath.Join(o.dir, "loadtest-logs/tiergate/tiergate.yaml"))
		must(t, err)
		if text := string(config); strings.Contains(text, "insecure") || !strings.Contains(text, "ca_file") {
			t.Errorf("tiergate does not verify the CA:\n%s", text)
		}
	})

	t.Run("full batches", func(t *testing.T) {
		file := s.scenario(t, "{name: load-shared, records: 3000}", "replicas: -1, linger: 100ms")
		s.run(t, "load", file).want(t, 0, "at most 1000012 bytes", "Passed")
	})

	// This user cannot read the free space. At full speed, the limit would end the turn long before the fault.
	t.Run("a late fault", func(t *testing.T) {
		file := s.write(t, "late.yaml", `name: late
targets: [{kind: tiergate}]
phases:
  - name: p
    duration: 4s
    workloads: [{kind: produce, partitions: 1, in_flight: 500, configs: {remote.storage.enable: "true"}}]
    faults: [{at: 3s, kind: proxy-restart}]`)
		s.run(t, "load", file, "--write-limit", "1MiB").want(t, 0, "fault proxy-restart begins", "Passed", "longest pause", "were slowed down")
	})

	t.Run("compression", func(t *testing.T) {
		o := s.run(t, "load", s.scenario(t, "", "compression: zstd"))
		o.want(t, 0, `the records of produce compress [23]\.\d times`)

		gate := o.Target("tiergate")
		wire := gate.Spread("produce", report.FigureWire).Median
		if records := gate.Spread("produce", report.FigureThroughput).Median; !(wire > 0 && wire < records) {
			t.Errorf("%.0f bytes/s on the wire for %.0f bytes/s of records", wire, records)
		}
	})

	t.Run("quota", func(t *testing.T) {
		user := "limited"
		altered, err := s.Admin().AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}},
		}})
		must(t, err)
		must(t, altered[0].Err)
		s.allow(t, user, kadm.OpDelete)

		// A broker allows a burst of ten seconds' quota. The open loop sends 16 MB.
		o := s.run(t, user, s.scenario(t, "", "rate: 8000"))
		o.want(t, 0, "A broker throttled .*: produce. Passed", "fell behind")
	})

	s.allow(t, "keeper")
	for _, c := range []struct{ name, user, topics, keys, want string }{
		{name: "one replica", user: "load", keys: "replicas: 1", want: "POLICY_VIOLATION.*one replica is not allowed"},
		{name: "large records", user: "load", keys: "record_size: 1000KiB", want: "batches of up to 1000012 bytes"},
		{name: "no ACL to delete", user: "keeper", want: `lacks these ACLs on topic load-\S+: DELETE$`},
		{name: "no extension", user: withoutExtension, want: "logicalCluster"},
		{name: "no ACLs", user: "stranger", want: "READ, WRITE, DELETE, DESCRIBE_CONFIGS; .* set --prefix$"},
		{
			name: "no full segment", user: "load", want: "would never be uploaded",
			topics: "{name: load-small, tiered: true, uploaded: true, records: 100}",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := s.run(t, c.user, s.scenario(t, c.topics, c.keys))
			o.want(t, 1, c.want)
			if len(o.Targets) > 0 || strings.Contains(o.printed, "creating topic") {
				t.Error("the run had begun before it was refused")
			}
		})
	}
}

// This cluster's policy also refuses its own default of one replica.
func TestOwnClusterWithoutTieredStorage(t *testing.T) {
	stand.Tier(t, stand.Suite)
	s := startSecured(t, kafka.TieredStorageOff, "1")
	s.run(t, "load", "quick").want(t, 0, "refuses tiered storage for topic load-quick", "refuses its own default")
}
