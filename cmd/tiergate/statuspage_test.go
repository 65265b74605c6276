// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/sim"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/stand"
)

// tagged are the tags of a page, and tables its rows: the texts of their cells, separated by |.
var tagged = regexp.MustCompile(`<[^>]*>`)

func tableRows(page, id string) []string {
	_, section, _ := strings.Cut(page, `aria-labelledby="`+id+`"><h2`)
	section, _, _ = strings.Cut(section, "</section>")
	_, body, _ := strings.Cut(section, "<tbody>")
	body, _, _ = strings.Cut(body, "</tbody>")
	var rows []string
	for row := range strings.SplitSeq(body, "</tr>") {
		if text := strings.TrimSpace(tagged.ReplaceAllString(strings.NewReplacer("</td>", "|", "</th>", "|").Replace(row), "")); text != "" {
			rows = append(rows, text)
		}
	}
	return rows
}

// wantRows fails the test unless a table has exactly the rows that match.
func wantRows(t *testing.T, page, id string, want ...string) {
	t.Helper()
	rows := tableRows(page, id)
	if !slices.EqualFunc(rows, want, func(row, pattern string) bool { return regexp.MustCompile("^" + pattern + `\|$`).MatchString(row) }) {
		t.Errorf("%s has the rows\n%s\nwant\n%s", id, strings.Join(rows, "\n"), strings.Join(want, "\n"))
	}
}

// connected returns a client that has sent its names and a -6 request.
func connected(t *testing.T, address string, opts ...kgo.Opt) {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(address))...)
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, client.Close)
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	topic := kmsg.NewListOffsetsRequestTopic()
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp, partition.CurrentLeaderEpoch = codec.EarliestPendingUploadTimestamp, -1
	topic.Topic, topic.Partitions = "clicks", append(topic.Partitions, partition)
	req.Topics = append(req.Topics, topic)
	if _, err := req.RequestWith(within(t), client); err != nil {
		t.Fatal(err)
	}
}

func TestStatusPage(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{
		Version: sim.Kafka41, NodeVersions: map[int32]sim.Version{1: sim.Kafka43, 2: sim.Kafka38}, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled,
	})
	if err := cluster.MoveLeader("clicks", 0, 0); err != nil {
		t.Fatal(err)
	}
	p, at := startTwoListeners(t, cluster, "gate.test", `monitor: {topics: [clicks], interval: 100ms}`)

	connected(t, at(0), kgo.ClientID("<script>alert(1)</script>"), kgo.SoftwareNameAndVersion("my-client", "1.2.3"))
	long := kmsg.NewRequestFormatter(kmsg.FormatterClientID("a\u202eb" + strings.Repeat("\x01", 10<<10)))
	if _, err := session(t, at(0)).Write(long.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 2)); err != nil {
		t.Fatal(err)
	}
	sendRaw(t, at(0), "GET / HTTP/1.1\r\n\r\n")

	page := ""
	fixture.Await(t, "a trend of the upload monitor, and the outcome of the -6 request", func() bool {
		page = p.get(t, "/") // leads to /status
		return strings.Contains(page, "<polyline") && len(tableRows(page, "pending-upload")) > 0 && strings.Contains(page, " Requests: ")
	})
	for _, never := range []string{"<script>", "\u202e", "\x01", "PRIVATE KEY"} {
		if strings.Contains(page, never) {
			t.Errorf("%q is in\n%s", never, page)
		}
	}
	brokers, words := cluster.Addresses(), func(s string) string { return regexp.QuoteMeta(s) }
	wantRows(t, page, "brokers",
		`0\|`+words(brokers[0])+`\|.*\|by tiergate\|.* looks up -4, -2, -5 and -1 instead`,
		`1\|`+words(brokers[1])+`\|.*\|by broker\|the broker supports -6; .*`,
		`2\|`+words(brokers[2])+`\|.*\|by tiergate\|.* from the topic __remote_log_metadata`)
	if !strings.Contains(page, " Requests: 1. Mean response time: ") {
		t.Errorf("no figures of -6 requests in\n%s", page)
	}
	wantRows(t, page, "pending-upload", `offset\|1\|The client got the first offset .*`)
	if _, first, _ := strings.Cut(page, `<nav aria-label="Sections"><ul><li>`); !strings.HasPrefix(first, `<a href="#uploads-by-broker">`) {
		t.Errorf("the uploads are not the first section of\n%s", page)
	}
	wantRows(t, page, "uploads", `clicks-0\|on time\|0\|400\|\|\d+s\|-\|0\|400\|[.\d]+ KiB\|[.\d]+ KiB`)
	wantRows(t, page, "uploads-by-topic", `clicks\|1\|1\|[.\d]+ KiB`)
	wantRows(t, p.get(t, "/status?leader=1"), "uploads")
	wantRows(t, page, "disks", `0\|/mem/kfake\|0 %\|32.0 GiB\|32.0 GiB`)
	if !strings.Contains(page, "Pending upload <small>(offset)</small>") {
		t.Errorf("no unit in\n%s", page)
	}
	wantRows(t, page, "certificates", `listener &#34;names&#34;\|cert_file\|CN=gate\|.*\|valid for \d+h \d+m`)
	wantRows(t, page, "log", `.*\|warn\|session closed: .*\|.*reason=not_kafka.*`)
	sessions := tableRows(page, "sessions")
	for _, want := range []string{
		`^127\.0\.0\.1:\d+\|&lt;script&gt;alert\(1\)&lt;/script&gt;\|my-client 1\.2\.3\|clients\|node 0\|\d+s\|\d+s\|\d+ B\|.* B\|0\|\|by tiergate\|$`,
		`\|a\\u202eb(\\u0001){59}\|`,
	} {
		if !slices.ContainsFunc(sessions, regexp.MustCompile(want).MatchString) {
			t.Errorf("no session %s in\n%s", want, strings.Join(sessions, "\n"))
		}
	}
	for sort, column := range map[string]int{"id": 1, "listener": 3, "broker": 4} {
		var got []string
		for _, row := range tableRows(p.get(t, "/status?sort="+sort), "sessions") {
			got = append(got, strings.Split(row, "|")[column])
		}
		if len(got) != 3 || !slices.IsSorted(got) {
			t.Errorf("sorted by %s: %q", sort, got)
		}
	}
	if got := tableRows(p.get(t, "/status?sort=<script>"), "sessions"); len(got) != 3 {
		t.Errorf("an unknown column: %q", got)
	}
}

func TestStatusOfALeaderThatHasRestarted(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	if err := cluster.Update("orders", 0, func(l *tierlog.Log) { l.Restart(5) }); err != nil {
		t.Fatal(err)
	}
	p, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {topics: [orders], interval: 100ms}`)
	var rows []string
	fixture.Await(t, "a round of the upload monitor", func() bool {
		rows = tableRows(p.get(t, "/status"), "uploads")
		return len(rows) == 3
	})
	if want := regexp.MustCompile(`^orders-0\|unknown the leader does not know what is uploaded\|\d\|unknown\|.*200\|unknown\|[.\d]+ KiB\|$`); !want.MatchString(rows[0]) {
		t.Errorf("the first row is %q, want %s", rows[0], want)
	}
}

// awaitHeadline waits until the page has a tone and a first line, and returns the page.
func awaitHeadline(t *testing.T, p *process, tone, line string) (page string) {
	t.Helper()
	want := regexp.MustCompile(`<section id="problems" class="verdict ` + tone + `".*\n<ul><li>` + line + `</li>`)
	fixture.Await(t, "headline "+line, func() bool {
		page = p.get(t, "/status")
		return want.MatchString(page)
	})
	return page
}

// stuckCluster has two partitions with records of 18 minutes ago. The topic stuck has started a copy then, and the
// topic idle has only its active segment.
func stuckCluster(t *testing.T) *sim.Cluster {
	t.Helper()
	var topics []sim.Topic
	for _, name := range []string{"idle", "stuck"} {
		l := tierlog.New(0)
		l.SetRemoteStorage(codec.RemoteStorageEnabled)
		topics = append(topics, sim.Topic{Name: name, Partitions: []*tierlog.Log{l}, Configs: map[string]string{"segment.ms": "60000"}})
	}
	cluster := startSim(t, sim.Options{Version: sim.Kafka43, Topics: topics, SystemRemoteStorage: codec.RemoteStorageEnabled})
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addresses()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	produce := func(topic string, age time.Duration) {
		if err := client.ProduceSync(within(t), &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-age)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 {
		produce("idle", 24*time.Hour)
	}
	produce("stuck", time.Hour)
	if err := cluster.StartCopy("stuck", 0, 18*time.Minute); err != nil {
		t.Fatal(err)
	}
	produce("stuck", 18*time.Minute)
	return cluster
}

// Late uploads lead the page and are in the log, but tiergate stays ready.
func TestStatusOfOverdueUploads(t *testing.T) {
	t.Parallel()
	cluster := stuckCluster(t)
	p, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {interval: 100ms}`)
	page := awaitHeadline(t, p, "trouble", `1 partition is overdue, by \d\d minutes`)
	if !strings.Contains(page, `<tr class="faulty"><th scope="row" class="name" data-title="Partition">stuck-0<`) {
		t.Errorf("the row is not marked in\n%s", page)
	}
	if rows := tableRows(page, "uploads"); !strings.HasPrefix(rows[0], "stuck-0|overdue by ") {
		t.Errorf("the rows are %q, want the overdue one first", rows)
	}
	if got := p.get(t, "/readyz"); !strings.HasPrefix(got, "200 ") {
		t.Errorf("/readyz: %s", got)
	}
	p.awaitLines(t, 1, "uploads are overdue")
	p.awaitLines(t, 1, "copy_hangs")

	if err := cluster.Update("stuck", 0, func(l *tierlog.Log) { l.Upload(0) }); err != nil {
		t.Fatal(err)
	}
	awaitHeadline(t, p, "calm", `No problem found\. The uploads of 2 partitions are on time\.`)
	p.awaitLines(t, 1, "uploads are no longer overdue")
}

func TestStatusOfAMonitorThatWatchesNothing(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	p, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {topics: [ordres], interval: 100ms}`)
	page := awaitHeadline(t, p, "trouble", `the upload monitor watches nothing: no topic with remote storage matches &#34;ordres&#34; of monitor.topics`)
	if strings.Contains(page, "needs DESCRIBE") || strings.Contains(page, "uploads read") {
		t.Errorf("the page blames a permission, or claims a measurement:\n%s", page)
	}
}

// The page is green only where `offsets --check` exits with 0.
func TestStatusIfACLsMayHideTopics(t *testing.T) {
	t.Parallel()
	cluster := sampleCluster(t, sim.Kafka41)
	hide(cluster, "payments", "tiergate-probe")
	cluster.Kfake().Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeLogDirs}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
	all, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {interval: 100ms}`)
	awaitHeadline(t, all, "caution", `ACLs may hide topics from the monitor: grant .*?`)
	named, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {topics: [orders], interval: 100ms}`)
	awaitHeadline(t, named, "calm", `No problem found\. The uploads of 3 partitions are on time\.`)
}

// serveBrokers runs `serve -b` in front of a cluster.
func serveBrokers(t *testing.T, cluster *sim.Cluster, flags ...string) *process {
	t.Helper()
	first, at := reservePorts(t, 10)
	p := newProcess(t, t.TempDir(), at(0), "")
	p.cmd.Args = append([]string{"tiergate", "serve", "-b", cluster.Addresses()[0], "--admin", at(0), "--port", strconv.Itoa(first + 1)}, flags...)
	p.start(t)
	return p
}

// `serve -b` checks uploads. With --no-monitor, its page does not claim that it does.
func TestStatusWithoutAFile(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	off := serveBrokers(t, cluster, "--no-monitor")
	awaitHeadline(t, off, "neutral", "uploads are not checked, because the upload monitor is off")
	on := serveBrokers(t, cluster)
	awaitHeadline(t, on, "calm", `No problem found\. The uploads of 7 partitions are on time\.`)
	if log := on.log.String(); strings.Contains(log, "level=WARN") {
		t.Errorf("a healthy cluster has warnings:\n%s", log)
	}
}

// `serve -b` has no flag for monitor.max_partitions, so it must not run into that limit.
func TestLargeClusterWithoutAFile(t *testing.T) {
	t.Parallel()
	large := sim.Topic{Name: "large", Records: sim.NoRecords}
	for range 2001 {
		l := tierlog.New(0)
		l.SetRemoteStorage(codec.RemoteStorageEnabled)
		large.Partitions = append(large.Partitions, l)
	}
	p := serveBrokers(t, startSim(t, sim.Options{Topics: []sim.Topic{large}, SystemRemoteStorage: codec.RemoteStorageEnabled}))
	awaitHeadline(t, p, "calm", `No problem found\. The uploads of 2,001 partitions are on time\.`)
	wantRows(t, p.get(t, "/status?page=81"), "uploads", `large-2000\|on time\|.*`)
}

// With Kafka 3.8, nothing is known until __remote_log_metadata is read. The simulated cluster lacks that topic.
func TestStatusWithoutTheMetadataTopic(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	p := serveBrokers(t, startSim(t, sim.Options{Version: sim.Kafka38, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled}))
	awaitHeadline(t, p, "trouble", `-5 and -6 cannot be computed for Kafka 3.6 to 3.8: there is no topic __remote_log_metadata: .*?`)
	fixture.Await(t, "the monitor's doubt", func() bool {
		return strings.Contains(p.get(t, "/status"), "it is unknown whether 7 partitions are overdue: clicks-0: __remote_log_metadata has not been read yet; ")
	})
}

// A nearly full disk is trouble even if its broker leads nothing, and all uploads are on time.
func TestStatusOfAFollowersFullDisk(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Brokers: 2, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	if err := cluster.MoveLeader("clicks", 0, 0); err != nil {
		t.Fatal(err)
	}
	cluster.SetDisk(0, sim.Disk{UsableBytes: 50 << 30, TotalBytes: 100 << 30})
	cluster.SetDisk(1, sim.Disk{UsableBytes: 1 << 30, TotalBytes: 100 << 30})
	p, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {topics: [clicks], interval: 100ms}`)
	page := awaitHeadline(t, p, "trouble", `a disk of node 1 is 99 % full, .*?`)
	wantRows(t, page, "disks", `1\|.*\|99 %, nearly full\|1.0 GiB\|100 GiB`, `0\|.*\|50 %\|50.0 GiB\|100 GiB`)

	cluster.SetDisk(1, sim.Disk{UsableBytes: 10 << 30, TotalBytes: 100 << 30})
	awaitHeadline(t, p, "calm", `No problem found\. .*?`)
}
