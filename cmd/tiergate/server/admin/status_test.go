// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/findings"
	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/proxy"
	"tiergate/proxy/replica"
	"tiergate/test/kit/fixture"
)

// A second request waits for the first one, for a limited time.
func TestOneStatusPageAtATime(t *testing.T) {
	s := newStatusPage(nil)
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
	c, _ := fixture.Listener(t, `{name: a, bootstrap: "127.0.0.1:1", nodes: "127.0.0.1:2-3", advertised_host: gate}`)
	found := findings.Unprobed(c, c.All()[0], []codec.Node{{NodeID: 1, Host: "kafka-1", Port: 9092, Rack: "r1"}})
	row := brokerTable([]findings.Cluster{found}, time.Time{}).Rows[0]
	var texts []string
	for _, cell := range row {
		texts = append(texts, cell.Text)
	}
	if got, want := strings.Join(texts, "|"), "1|kafka-1:9092|r1||gate:3|-|-|-|unknown|no response yet: load the page again"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A page that has no current response of the brokers reports no problem with them, whatever an old one
// said.
func TestStatusOfSilentBrokers(t *testing.T) {
	c, _ := fixture.Listener(t, `{name: a, bootstrap: "127.0.0.1:1", nodes: "127.0.0.1:2-3", advertised_host: gate}
  - {name: b, direct: {"127.0.0.1:4": "kafka-1:9092"}}`)
	current, err := clusters.Open(c, clusters.Options{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer current.Close()
	of := current.Load()
	s := newStatusPage(nil)
	s.last = &probe{of: of, began: time.Now().Add(-24 * time.Hour), found: []findings.Cluster{{}}}
	s.next = &probe{of: of, ended: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	found, at := s.brokers(ctx, of)
	rows := brokerTable(found, at).Rows
	if len(rows) != 1 || rows[0][1].Text != "kafka-1:9092" || rows[0][8].Text != "unknown" || rows[0][5].Text != "-" || !at.IsZero() {
		t.Errorf("rows %+v as of %v", rows, at)
	}
	if got := (findings.Report{Clusters: found}).Problems(); len(got) != 0 {
		t.Errorf("problems %q", got)
	}
}

func TestCertificatesThatExpireSoon(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	f := func(life, left time.Duration, want string) {
		t.Helper()
		l := certs.Life{For: "admin", Key: "cert_file", NotBefore: now.Add(left - life), NotAfter: now.Add(left)}
		if got := strings.Join(expiring([]certs.Life{l}, now), "\n"); got != want {
			t.Errorf("%v of %v left: got %q, want %q", left, life, got, want)
		}
	}
	f(90*day, 15*day, "")
	f(90*day, 13*day, "the certificate in cert_file of admin expires in 13d 0h")
	f(day, 8*time.Hour, "")
	f(day, 5*time.Hour, "the certificate in cert_file of admin expires in 5h 0m")
	f(day, -time.Hour, "") // that is a problem, which check reports
}

func TestAddressOf(t *testing.T) {
	if got := addressOf(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 5}).Port(); got != 5 {
		t.Errorf("port %d, want 5", got)
	}
	if addressOf(&net.UnixAddr{}).IsValid() {
		t.Error("an address that is not of TCP is valid")
	}
}

func TestStatusExplainsEveryDecisionForReplicas(t *testing.T) {
	if tables := replicaTables([]proxy.Outcome{{Name: "skipped"}}); tables != nil {
		t.Errorf("a table without a decision: %v", tables)
	}
	for outcome := range replica.Outcomes {
		row := replicaTables([]proxy.Outcome{{Name: outcome.String(), Count: 1200}})[0].Rows[0]
		if row[0].Text != outcome.String() || row[1].Text != "1,200" || row[2].Text == "" {
			t.Errorf("%v: row %v", outcome, row)
		}
	}
}

func TestStatusExplainsEveryReplicaThatIsHeldBack(t *testing.T) {
	for reason := replica.NoEpochs; reason <= replica.Moving; reason++ {
		tables := heldBackTables([]replica.Status{{Reason: reason}}, time.Time{})
		if reason.HeldBack() != (len(tables) == 1 && tables[0].Rows[0][5].Text != "") {
			t.Errorf("%v: %v", reason, tables)
		}
	}
}

// A gateway has every outcome from the start.
func TestStatusExplainsEveryOutcome(t *testing.T) {
	cfg, _ := fixture.Listener(t, `{name: a, direct: {"127.0.0.1:4": "127.0.0.1:1"}}`)
	log := output.NewQueue(io.Discard)
	defer log.Close(t.Context())
	g, err := gateway.New(cfg, gateway.Options{Err: log})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	totals := g.Snapshot().Totals
	if rows := pendingUploadTable(totals).Rows; rows != nil {
		t.Errorf("rows without a request: %v", rows)
	}
	for i := range totals.PendingUpload {
		totals.PendingUpload[i].Count = uint64(1 + i)
	}
	var got []string
	for _, row := range pendingUploadTable(totals).Rows {
		if got = append(got, row[0].Text+"="+row[1].Text); row[2].Text == "" {
			t.Errorf("%s is not explained", row[0].Text)
		}
	}
	const want = "error OFFSET_NOT_AVAILABLE=7 offset=6 none_unknown_uploads=5 none_unknown_remote_storage=4 none_not_tiered=3 none_no_records=2 none_all_uploaded=1"
	if strings.Join(got, " ") != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
