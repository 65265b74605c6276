// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/proxy/replica"
	"tiergate/test/kit/fixture"
)

var update = flag.Bool("update", false, "write docs/metrics.md, deploy/monitoring/metrics.txt and testdata/manual")

const (
	metricsDoc = "../../docs/metrics.md"
	// scrapedPage is a page of /metrics. The expressions of alerts and dashboard are tested with
	// its series.
	scrapedPage = "../../deploy/monitoring/metrics.txt"
)

// scrapeAll returns the /metrics page of a tiergate that uses every feature that has metrics.
func scrapeAll(t *testing.T) string {
	t.Helper()
	cluster := startSim(t, sim.Options{Version: sim.Kafka41, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	if err := cluster.StartCopy("clicks", 0, time.Hour); err != nil {
		t.Fatal(err)
	}
	p, at := startTwoListeners(t, cluster, "names.test", `earliest_pending_upload: metadata_topic
monitor: {interval: 1s}`)
	page := ""
	fixture.Await(t, "offsets of the monitor", func() bool {
		page = p.get(t, "/metrics")
		return strings.Contains(page, "\ntiergate_monitor_oldest_pending_age_seconds{") && strings.Contains(page, `cause="copy_hangs"`) &&
			strings.Contains(page, "\ntiergate_monitor_topics_hidden ")
	})
	holdBack(t, cluster, at(0))
	fixture.Await(t, "a replica that is held back", func() bool {
		page = strings.TrimPrefix(p.get(t, "/metrics"), "200 ")
		return strings.Contains(page, "\ntiergate_replicas_held_back{")
	})
	wantRows(t, p.get(t, "/status"), "held-back", `orders-0\|\d\|clients\|[ \dms]+\|no_epochs\|The replica has no leader epochs.*`)
	return page
}

// holdBack sends the Fetch of a follower that has lost its leader epochs.
func holdBack(t *testing.T, cluster *sim.Cluster, bootstrap string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	info := cluster.Kfake().PartitionInfo("orders", 0)
	follower := (info.Leader + 1) % 3
	if err := cluster.SetOutOfSync("orders", 0, follower); err != nil {
		t.Fatal(err)
	}
	empty := tierlog.New(info.Epoch)
	empty.SetRemoteStorage(codec.RemoteStorageEnabled)
	empty.Append(4200)
	empty.Upload(4199)
	empty.DeleteLocal(4200)
	empty.LoseEpochs()
	if err := cluster.SetReplica("orders", 0, follower, empty); err != nil {
		t.Fatal(err)
	}
	from := kmsg.NewFetchRequestTopicPartition()
	from.CurrentLeaderEpoch, from.FetchOffset = info.Epoch, 4200
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.ReplicaState.ID = follower, follower
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: cluster.Kfake().TopicInfo("orders").TopicID, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
	if _, err := req.RequestWith(within(t), client.Broker(int(info.Leader))); err != nil {
		t.Fatal(err)
	}
}

var labelPair = regexp.MustCompile(`([a-z_]+)="([^"]*)"`)

// openLabels have values that depend on the configuration, the traffic or the build. The series
// of all other labels exist from the start, so a page has all their values.
var openLabels = []string{"api", "error", "file", "goversion", "listener", "node", "partition", "replica", "revision", "topic", "use", "version"}

// labelsCell lists labels, with the values of those that are not open.
func labelsCell(labels map[string]map[string]bool) string {
	var cell []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		switch {
		case name == "le":
		case slices.Contains(openLabels, name):
			cell = append(cell, "`"+name+"`")
		default:
			cell = append(cell, "`"+name+"`: "+strings.Join(slices.Sorted(maps.Keys(labels[name])), ", "))
		}
	}
	return strings.Join(cell, "; ")
}

// metricsTable is the table of all metrics of tiergate's own on a page. Those of the upload
// monitor are described by hand.
func metricsTable(page string) string {
	type metric struct {
		kind, help string
		labels     map[string]map[string]bool // values by name
	}
	all := map[string]*metric{}
	family := ""
	for line := range strings.Lines(page) {
		line = strings.TrimSpace(line)
		if help, ok := strings.CutPrefix(line, "# HELP "); ok {
			name, text, _ := strings.Cut(help, " ")
			family, all[name] = name, &metric{help: text, labels: map[string]map[string]bool{}}
		} else if kind, ok := strings.CutPrefix(line, "# TYPE "+family+" "); ok {
			all[family].kind = kind
		} else if m := all[family]; m != nil {
			for _, label := range labelPair.FindAllStringSubmatch(line, -1) {
				if m.labels[label[1]] == nil {
					m.labels[label[1]] = map[string]bool{}
				}
				m.labels[label[1]][label[2]] = true
			}
		}
	}
	var table strings.Builder
	table.WriteString("| metric | type | labels | meaning |\n|---|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !strings.HasPrefix(name, "tiergate_") || strings.HasPrefix(name, "tiergate_monitor_") {
			continue
		}
		m := all[name]
		if name == "tiergate_replicas_held_back" { // it has series only for replicas that are held back
			for reason := replica.NoEpochs; reason.HeldBack(); reason++ {
				m.labels["reason"][reason.String()] = true
			}
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s | %s |\n", name, m.kind, labelsCell(m.labels), m.help)
	}
	return table.String()
}

// The table in the documentation is that of the metrics that a process shows.
func TestMetricsPage(t *testing.T) {
	page := scrapeAll(t)
	doc, err := os.ReadFile(metricsDoc)
	if err != nil {
		t.Fatal(err)
	}
	before, _, found := strings.Cut(string(doc), "| metric | type |")
	want := before + metricsTable(page)
	if *update {
		if err := os.WriteFile(metricsDoc, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(scrapedPage, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if !found || string(doc) != want {
		t.Errorf("%s is\n%s\nwant (go test ./cmd/tiergate -run TestMetricsPage -update writes it)\n%s", metricsDoc, doc, want)
	}
	scraped, err := os.ReadFile(scrapedPage)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := metricsTable(string(scraped)), metricsTable(page); got != want {
		t.Errorf("%s has the metrics\n%s\nwant (go test ./cmd/tiergate -run TestMetricsPage -update writes it)\n%s", scrapedPage, got, want)
	}
}
