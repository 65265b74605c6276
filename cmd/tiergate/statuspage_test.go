// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/certs"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/sim"
	"tiergate/internal/tierlog"
	"tiergate/upstream"
)

// tagged are the tags of a page, and tables its rows: the texts of their cells, separated by |.
var tagged = regexp.MustCompile(`<[^>]*>`)

func tableRows(page, id string) []string {
	_, section, _ := strings.Cut(page, `aria-labelledby="`+id+`"><h2`)
	section, _, _ = strings.Cut(section, "</section>")
	_, body, _ := strings.Cut(section, "<tbody>")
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
	t.Cleanup(client.Close)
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
	await(t, "a trend of the upload monitor, and the outcome of the -6 request", func() bool {
		page = p.get(t, "/") // leads to /status
		return strings.Contains(page, "<polyline") && slices.Contains(tableRows(page, "pending-upload"), "offset|1|")
	})
	for _, never := range []string{"<script", "\u202e", "\x01", "PRIVATE KEY"} {
		if strings.Contains(page, never) {
			t.Errorf("%q is in\n%s", never, page)
		}
	}
	brokers, words := cluster.Addresses(), func(s string) string { return regexp.QuoteMeta(s) }
	wantRows(t, page, "brokers",
		`0\|`+words(brokers[0])+`\|.*\|by tiergate\|.* looks up -4, -2, -5 and -1 instead`,
		`1\|`+words(brokers[1])+`\|.*\|by broker\|the broker supports -6; .*`,
		`2\|`+words(brokers[2])+`\|.*\|unsupported\|.* needs Kafka 3\.9 or later.*`)
	if !strings.Contains(page, "<li>-6 is unsupported at node 2") {
		t.Errorf("no problem with node 2 in\n%s", page)
	}
	if !strings.Contains(page, " Requests: 1. Mean response time: ") || !slices.Contains(tableRows(page, "pending-upload"), "error OFFSET_NOT_AVAILABLE|0|") {
		t.Errorf("not all figures of -6 requests: %q", tableRows(page, "pending-upload"))
	}
	wantRows(t, page, "uploads", `clicks-0\|0\|400\|\|\d+s\|-\|0\|400`)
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

// A second request waits for the first one, for a limited time.
func TestOneStatusPageAtATime(t *testing.T) {
	s := newStatusPage(nil, nil)
	s.turn <- struct{}{}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/status", nil))
	if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
		t.Errorf("status %d %v, want 503 and Retry-After", w.Code, w.Header())
	}
}

// Until the first broker has responded, the page has the addresses of the broker list.
func TestBrokersBeforeTheirResponse(t *testing.T) {
	c, _ := listener(t, `{name: a, bootstrap: "127.0.0.1:1", nodes: "127.0.0.1:2-3", advertised_host: gate}`)
	found := brokers{cfg: c, NamedCluster: config.NamedCluster{Cluster: c.Cluster}, nodes: []upstream.Capability{
		{NodeID: 1, Host: "kafka-1", Port: 9092, Rack: "r1", Versions: codec.NoVersions(), Err: errNoResponseYet},
	}}
	row := brokerTable([]brokers{found}, time.Time{}).Rows[0]
	var texts []string
	for _, cell := range row {
		texts = append(texts, cell.Text)
	}
	if got, want := strings.Join(texts, "|"), "1|kafka-1:9092|r1||gate:3|-|-|-|unknown|"+errNoResponseYet.Error(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A page that has no current response of the brokers reports no problem with them, whatever an old one
// said.
func TestStatusOfSilentBrokers(t *testing.T) {
	c, _ := listener(t, `{name: a, bootstrap: "127.0.0.1:1", nodes: "127.0.0.1:2-3", advertised_host: gate}
  - {name: b, direct: {"127.0.0.1:4": "kafka-1:9092"}}`)
	tls, err := certs.New(c, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		t.Fatal(err)
	}
	to, err := newClusters(c, tls, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer to.close()
	of := &setup{cfg: c, to: to}
	s := newStatusPage(nil, nil)
	s.last = &probe{of: of, began: time.Now().Add(-24 * time.Hour), found: []brokers{{}}}
	s.next = &probe{of: of, ended: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	found, at := s.brokers(ctx, of)
	rows := brokerTable(found, at).Rows
	if len(rows) != 1 || rows[0][1].Text != "kafka-1:9092" || rows[0][8].Text != "unknown" || rows[0][5].Text != "-" || !at.IsZero() {
		t.Errorf("rows %+v as of %v", rows, at)
	}
	if got := (findings{clusters: found}).problems(); len(got) != 0 {
		t.Errorf("problems %q", got)
	}
}

func TestAddressOf(t *testing.T) {
	if got := addressOf(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 5}).Port(); got != 5 {
		t.Errorf("port %d, want 5", got)
	}
	if addressOf(&net.UnixAddr{}).IsValid() {
		t.Error("an address that is not of TCP is valid")
	}
}

func TestFigures(t *testing.T) {
	f := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(grouped(0), "0")
	f(grouped(999), "999")
	f(grouped(-1000), "-1,000")
	f(grouped(-100), "-100")
	f(grouped(1234567), "1,234,567")
	f(sizeOf(uint64(1023)), "1023 B")
	f(sizeOf(1536.0), "1.5 KiB")
	f(sizeOf(512.0*1024*1024), "512 MiB")
	f(span(-time.Second), "0s")
	f(span(59*time.Second), "59s")
	f(span(61*time.Minute), "1h 1m")
	f(span(76*time.Hour), "3d 4h")
}

func TestStatusOfALeaderThatHasRestarted(t *testing.T) {
	cluster := startSim(t, sim.Options{Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	if err := cluster.Update("orders", 0, func(l *tierlog.Log) { l.Restart(5) }); err != nil {
		t.Fatal(err)
	}
	p, _ := startTwoListeners(t, cluster, "gate.test", `monitor: {topics: [orders], interval: 100ms}`)
	var rows []string
	await(t, "a round of the upload monitor", func() bool {
		rows = tableRows(p.get(t, "/status"), "uploads")
		return len(rows) == 3
	})
	if want := regexp.MustCompile(`^orders-0\|\d\|unknown\|.*200\|the leader does not know what is uploaded\|$`); !want.MatchString(rows[0]) {
		t.Errorf("the first row is %q, want %s", rows[0], want)
	}
}
