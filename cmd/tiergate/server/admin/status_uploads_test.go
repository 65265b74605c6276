// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/cmd/tiergate/server/status"
	"tiergate/test/kit/chromium"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor"
	"tiergate/upstream/monitor/overdue"
)

const gib = 1 << 30

var (
	onTime = overdue.Verdict{State: overdue.OnTime}
	// Kafka allows topic names of up to 249 characters.
	longName    = "prod.eu-central-1.payments.settlements.v12"
	longestName = strings.Repeat("w", 249)
)

func lateBy(due time.Duration, evidence overdue.Evidence) overdue.Verdict {
	return overdue.Verdict{State: overdue.Overdue, Due: due, Evidence: evidence}
}

// fleet makes the round of a monitor. Each of its partitions has 1 GiB pending.
type fleet struct {
	round
	verdicts map[*monitor.Partition]overdue.Verdict
}

func newFleet(cluster string, dirs ...monitor.LogDir) *fleet {
	f := &fleet{cluster: cluster, dirs: dirs, verdicts: map[*monitor.Partition]overdue.Verdict{}}
	f.read = func(p *monitor.Partition) reading { return reading{f.verdicts[p], gib, p.Err == nil} }
	return f
}

// add appends partitions to the last topic, or begins a new one.
func (f *fleet) add(topic string, partitions int, leader int32, v overdue.Verdict) (last *monitor.Partition) {
	for range partitions {
		last = &monitor.Partition{
			Topic: topic, Leader: leader, LatestTiered: 98_765_432_099, PendingUpload: 98_765_432_100, End: 98_777_777_777,
			Oldest: time.Now().Add(-20*time.Minute - 30*time.Second), Trend: []int64{1, 3, 4, 7},
		}
		if n := len(f.partitions); n > 0 && f.partitions[n-1].Topic == topic {
			last.Partition = f.partitions[n-1].Partition + 1
		}
		f.partitions = append(f.partitions, last)
		f.verdicts[last] = v
	}
	return last
}

func dirOf(node int32, usableGiB int64) monitor.LogDir {
	return monitor.LogDir{Node: node, Path: "/var/lib/kafka/data", UsableBytes: usableGiB * gib, TotalBytes: 1000 * gib}
}

// outage has 407 partitions in 20 topics. 205 are overdue, on the leaders 1 and 2. Node 4 leads nothing, and is nearly full.
func outage() *fleet {
	f := newFleet("", dirOf(1, 190), dirOf(2, 310), dirOf(3, 640), dirOf(4, 10))
	fails := lateBy(17*time.Minute, overdue.Evidence{Cause: overdue.CopiesFail, Failed: 35})
	for i := range 16 {
		topic := fmt.Sprintf("events-%02d", i)
		f.add(topic, 6, 1, fails)
		f.add(topic, 6, 2, fails)
		f.add(topic, 11, 3, onTime)
	}
	f.add("orders", 1, 2, lateBy(18*time.Minute, overdue.Evidence{Cause: overdue.CopyHangs, For: 18 * time.Minute}))
	f.add("orders", 1, 3, overdue.Verdict{State: overdue.Unknown, Gap: overdue.NoAge, Cause: overdue.OpenTransaction, Offset: 5120})
	f.add("orders", 1, -1, overdue.Without(overdue.NoOffsets)).Err = errors.New("the partition has no leader")
	f.add("orders", 3, 3, overdue.Verdict{State: overdue.CatchingUp})
	f.add("orders", 2, 3, overdue.Verdict{State: overdue.Delayed})
	f.add(longName, 11, 1, lateBy(17*time.Minute+time.Second, fails.Evidence))
	f.add("quiet", 19, 3, onTime)
	f.add(longestName, 1, 2, lateBy(19*time.Minute, overdue.Evidence{}))
	return f
}

// view returns the figures and the tables that a link leads to. The tables are keyed by their id.
func view(t *testing.T, link string, rounds ...round) ([]status.Fact, map[string]status.Table) {
	t.Helper()
	u, err := url.Parse(link)
	if err != nil {
		t.Fatal(err)
	}
	facts, list := uploadSections(rounds, queryOf(u.Query()), "No disk.", time.Now())
	tables := map[string]status.Table{}
	for _, table := range list {
		tables[table.ID] = table
	}
	return facts, tables
}

// lines returns the first columns of a table's rows. A fault has an exclamation mark, and a note is in brackets.
func lines(table status.Table, columns int) (all []string) {
	for _, row := range table.Rows {
		var texts []string
		for _, c := range row[:min(columns, len(row))] {
			text := strings.ReplaceAll(c.Text, longestName, "w...")
			if c.Mark == status.Bad {
				text += "!"
			}
			if c.Note != "" {
				text += " [" + c.Note + "]"
			}
			texts = append(texts, text)
		}
		all = append(all, strings.Join(texts, "|"))
	}
	return all
}

func wantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// follow returns the first column of a table, from a link to the last page.
func follow(t *testing.T, link, id string, rounds ...round) (names []string) {
	t.Helper()
	for {
		_, tables := view(t, link, rounds...)
		names = append(names, lines(tables[id], 1)...)
		next := slices.IndexFunc(tables[id].Pages, func(l status.Link) bool { return l.Text == "Next" })
		if next < 0 {
			return names
		}
		link = tables[id].Pages[next].To
	}
}

func TestSumsOfAnOutage(t *testing.T) {
	facts, tables := view(t, "", outage().round)
	if want := []status.Fact{
		{Name: "Backlog", Value: "over 406 GiB", Note: "The pending bytes of 1 partition are unknown."},
		{Name: "Fullest disk", Value: "99 %", Note: "Node 4 has 10.0 GiB left.", Mark: status.Bad},
		{Name: "Partitions on time", Value: "195 of 407", Note: "205 overdue, 2 unknown, 3 catching up, 2 delayed"},
	}; !slices.Equal(facts, want) {
		t.Errorf("got %+v, want %+v", facts, want)
	}
	wantLines(t, lines(tables["causes"], 4),
		"copies_fail|203|"+longName+"-0 on node 1 [at least 35 copies in a row have failed]|"+overdue.CopiesFail.NextStep(),
		"copy_hangs|1|orders-0 on node 2 [one copy has been running for 18 minutes]|"+overdue.CopyHangs.NextStep(),
		"open_transaction|1|orders-1 on node 3 [a transaction has been open since offset 5120]|"+overdue.OpenTransaction.NextStep(),
		"unknown|1|w...-0 on node 2 [a closed segment has waited for at least 19 minutes]|"+overdue.Cause("").NextStep())
	// The states are overdue, unknown, catching up, delayed and on time.
	wantLines(t, lines(tables["uploads-by-broker"], 20),
		"4|0||||||||0 B|99 %, nearly full!",
		"1|107|107!|||||17m 1s|copies_fail (107)|107 GiB|81 %",
		"2|98|98!|||||19m 0s|copies_fail (96), copy_hangs (1), unknown (1)|98.0 GiB|69 %",
		"3|201||1|3|2|195||open_transaction (1)|201 GiB|36 %",
		"none|1||1||||||unknown|")
	wantLines(t, lines(tables["uploads-by-topic"], 20)[:1], "events-00|23|12!|11|17m 0s|copies_fail (12)|23.0 GiB")
	wantLines(t, lines(tables["disks"], 3)[:2], "4|/var/lib/kafka/data|99 %, nearly full!", "1|/var/lib/kafka/data|81 %")

	_, tables = view(t, "?topic=orders", outage().round)
	wantLines(t, lines(tables["uploads"], 2)[:7],
		"orders-0|overdue by 18m 0s! [one copy has been running for 18 minutes]",
		"orders-1|unknown [a transaction has been open since offset 5120]",
		"orders-2|unknown! [the partition has no leader]",
		"orders-3|catching up [copies finish, and the backlog falls]",
		"orders-4|catching up [copies finish, and the backlog falls]",
		"orders-5|catching up [copies finish, and the backlog falls]",
		"orders-6|delayed [the topic's config delays the upload of its closed segments]")
}

func TestSumsOfAHealthyCluster(t *testing.T) {
	f := newFleet("", dirOf(1, 100), monitor.LogDir{Node: 2, Path: "/no/size"})
	f.add("orders", 2, 1, onTime)
	f.add("orders", 1, 3, onTime)
	facts, tables := view(t, "", f.round)
	if _, ok := tables["causes"]; ok || facts[0].Value != "3.0 GiB" || facts[1].Mark != status.Plain {
		t.Errorf("figures %+v, causes %+v", facts, tables["causes"])
	}
	wantLines(t, lines(tables["uploads-by-broker"], 20), "1|2|2|2.0 GiB|90 %", "3|1|1|1.0 GiB|unknown", "2|0||0 B|0 %")
	wantLines(t, lines(tables["uploads"], 2), "orders-0|on time", "orders-1|on time", "orders-2|on time")
}

// Links reach every partition and topic once, and each count leads to as many partitions as it says.
func TestLinksReachEveryPartition(t *testing.T) {
	other := newFleet("other")
	other.add("orders", 30, 1, onTime)
	named := outage().round
	named.cluster = "main"
	for _, c := range []struct {
		rounds                     []round
		partitions, topics, unique int
	}{{[]round{outage().round}, 407, 20, 407}, {[]round{named, other.round}, 437, 21, 429}} {
		all := follow(t, "", "uploads", c.rounds...)
		unique := slices.Compact(slices.Sorted(slices.Values(all)))
		topics := follow(t, "", "uploads-by-topic", c.rounds...)
		if len(all) != c.partitions || len(unique) != c.unique || len(topics) != c.topics {
			t.Errorf("%d partitions with %d names, in %d topics; want %+v", len(all), len(unique), len(topics), c)
		}

		counts := 0
		_, tables := view(t, "?topic_page=2&state=delayed&page=9", c.rounds...)
		for _, id := range []string{"causes", "uploads-by-broker", "uploads-by-topic"} {
			for _, row := range tables[id].Rows {
				for _, cell := range row[1:] {
					if cell.Link == "" {
						continue
					}
					counts++
					if got := len(follow(t, cell.Link, "uploads", c.rounds...)); fmt.Sprint(got) != cell.Text {
						t.Errorf("%s leads to %d partitions, want %s", cell.Link, got, cell.Text)
					}
				}
			}
		}
		if counts == 0 {
			t.Error("no count has a link")
		}
	}
}

func TestInvalidParameters(t *testing.T) {
	for link, want := range map[string]int{
		"?page=0": 25, "?page=-1": 25, "?page=x": 25, "?page=18": 7, "?page=99999999999999999999": 7, "?other=1": 25,
		"?topic=absent": 0, "?leader=x": 0, "?state=late": 0, "?cause=%00": 0, "?topic=" + longestName: 1, "?leader=none": 1,
	} {
		if _, tables := view(t, link, outage().round); len(tables["uploads"].Rows) != want {
			t.Errorf("%s: %d rows, want %d", link, len(tables["uploads"].Rows), want)
		}
	}
}

func TestEveryStateIsShown(t *testing.T) {
	for _, state := range overdue.States() {
		if !slices.ContainsFunc(stateWords, func(w stateWord) bool { return w.state == state }) {
			t.Errorf("no word for %s", state)
		}
	}
	var tally overdue.Tally
	tally.Add(onTime)
	wantLines(t, unverified(&tally))
	tally.Add(overdue.Verdict{State: overdue.CatchingUp})
	tally.Add(overdue.Verdict{State: overdue.Delayed})
	wantLines(t, unverified(&tally), "the uploads of 1 partition are catching up: copies finish, and the backlog falls",
		"the uploads of 1 partition are delayed by remote.copy.lag.ms or remote.copy.lag.bytes")
}

// An open page reads the partitions once in a round, and again for another view.
func TestSectionsAreKeptForARound(t *testing.T) {
	f := newFleet("")
	f.add("orders", 3, 1, onTime)
	reads, read := 0, f.read
	f.read = func(p *monitor.Partition) reading {
		reads++
		return read(p)
	}
	var cache sectionCache
	want := func(q query, backlog string, isRead bool) {
		t.Helper()
		reads = 0
		facts, _ := cache.sections([]round{f.round}, q, "", time.Now())
		if facts[0].Value != backlog || reads > 0 != isRead {
			t.Errorf("%v: a backlog of %s after %d reads, want %s", q, facts[0].Value, reads, backlog)
		}
	}
	want(nil, "3.0 GiB", true)
	want(nil, "3.0 GiB", false)
	want(query{byState: "overdue"}, "3.0 GiB", true)
	f.partitions = slices.Clone(f.partitions[:2])
	want(query{byState: "overdue"}, "2.0 GiB", true)
	if facts, tables := cache.sections(nil, query{byState: "overdue"}, "", time.Now()); facts != nil || tables != nil {
		t.Errorf("sections without a monitor: %v %v", facts, tables)
	}
}

// A page must be quick with 100,000 topics, so a healthy topic costs one allocation.
func TestAllocationsForEachTopic(t *testing.T) {
	allocations := func(topics int) float64 {
		f := newFleet("")
		for i := range topics {
			f.add(fmt.Sprintf("topic-%04d", i), 2, int32(i%3), onTime)
		}
		return testing.AllocsPerRun(2, func() { uploadSections([]round{f.round}, query{}, "", time.Now()) })
	}
	if each := (allocations(3000) - allocations(1000)) / 2000; each > 1.1 {
		t.Errorf("%.1f allocations for each topic, want 1", each)
	}
}

// pageHandler serves the sections on uploads.
func pageHandler(of round, problems ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		p := status.Page{Host: "gate-1", Version: "v1", At: time.Now(), Problems: problems}
		p.Facts, p.Tables = uploadSections([]round{of}, queryOf(r.URL.Query()), "No disk.", p.At)
		status.Write(w, p)
	}
}

// Neither the page nor a table scrolls sideways, on a laptop, a tablet or a phone.
func TestLongNamesFit(t *testing.T) {
	stand.Tier(t, stand.CI)
	tab := chromium.Start(t)
	server := reserved.NewServer(t, pageHandler(outage().round, longestName+"-0 has a problem"))
	defer server.Close()
	const overflowing = `[document.documentElement, ...document.querySelectorAll(".scroll")].
		filter(e => e.scrollWidth > e.clientWidth).map(e => e.id + " " + e.scrollWidth)`
	for _, width := range []int{1440, 820, 360} {
		for _, link := range []string{"/?topic_page=2", "/?topic=" + longestName} {
			tab.Open(t, server.URL+link, width, 900)
			tab.Want(t, `document.querySelector("#uploads-table").textContent.includes("`+longestName+`")`, "true")
			if got := tab.Run(t, overflowing); got != "[]" {
				t.Errorf("%s is wider than %d pixels: %s", link, width, got)
			}
		}
	}
}

// BenchmarkPage writes the sections on 200,000 partitions in 2,000 topics, and the last page of partitions.
func BenchmarkPage(b *testing.B) {
	for name, verdict := range map[string]func(*monitor.Partition) overdue.Verdict{
		"healthy": func(*monitor.Partition) overdue.Verdict { return onTime },
		"outage": func(p *monitor.Partition) overdue.Verdict {
			return lateBy(time.Hour+time.Duration(p.End)*time.Millisecond, overdue.Evidence{Cause: overdue.CopiesFail})
		},
	} {
		b.Run(name, func(b *testing.B) {
			of := round{read: func(p *monitor.Partition) reading { return reading{verdict(p), gib, true} }}
			for i := range 200_000 {
				of.partitions = append(of.partitions, &monitor.Partition{
					Topic: fmt.Sprintf("topic-%04d", i/100), Partition: int32(i % 100), Leader: int32(i % 60), End: int64(i * 7919 % 100_003),
				})
			}
			b.ReportAllocs()
			for b.Loop() {
				pageHandler(of)(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/?page=8000", nil))
			}
		})
	}
}
