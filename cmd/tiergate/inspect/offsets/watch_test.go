// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/loadtest/rig/sim"
)

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

// The simulated broker never responds to the Fetch requests for the ages. The first table does not wait for them.
func TestWatchPrintsOffsetsFirst(t *testing.T) {
	cluster, err := sim.New(sim.Options{
		Version: sim.Kafka43, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.Kfake().ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.Kfake().KeepControl()
		return nil, nil, true
	})

	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var first string
	out := writerFunc(func(table []byte) {
		if ctx.Err() == nil {
			first = string(table)
		}
		stop()
	})
	options := Options{BootstrapServers: cluster.Addresses(), Watch: true, Every: time.Hour, Timeout: time.Hour}
	if err := options.List(ctx, "test", out, io.Discard); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`payments .* 1299 +1700 +2100 +400 +unknown `).MatchString(first) {
		t.Errorf("want offsets without an age, got\n%s", first)
	}
}

// Many partitions with long names and large offsets fit a small terminal, the largest backlog first.
func TestWatchFitsATerminal(t *testing.T) {
	table := &offsetTable{watched: true}
	const from = 123_456_789_000
	for i := range int32(100) {
		table.rows = append(table.rows, row("com.example.orders.payments.settled.v2", i, 1, 0, from-100, from-1, from, from+int64(i)))
	}
	table.rows[0].cells[columnPendingUpload] = cell{state: cellFailed, err: kerr.NotLeaderForPartition}
	size := output.Size{Columns: 80, Rows: 24}
	got := (&round{offsetTable: table}).screen("now\n\n", size, tools{})
	want := regexp.MustCompile(`(?s)^now\n\nIt is unknown whether 100 partitions are overdue\.\n.*\n\n +PENDING +RECORDS +BYTES\nTOPIC [^\n]* OVERDUE\n` +
		`com\.[^\n]*v2 +99 +123456789000 +99 +unknown +unknown\n[^\n]* 98 .*` +
		`Too narrow for LOG START, .*\nand \d\d more partitions, with [,\d]+ records pending; unknown for 1\nnote: [^\n]* are offsets[^\n]*\n$`)
	if !size.Fits(got) || size.Room(got) != 0 || !want.MatchString(got) {
		t.Errorf("got\n%s", got)
	}
	if got := (&round{offsetTable: table}).screen("", output.Size{}, tools{}); strings.Count(got, "\ncom.") != 100 || !strings.Contains(got, "LOG START") {
		t.Errorf("a pipe gets\n%s", got)
	}
}

// A watch does not end, so the remedy for an older broker is on its screen.
func TestWatchNamesOlderBrokers(t *testing.T) {
	table := &offsetTable{watched: true, rows: []*partitionRow{row("clicks", 0, 1, 0, 0, -1, 0, 1000)}}
	table.rows[0].server.listOffsets = 8
	table.rows[0].cells[columnPendingUpload] = cell{state: cellUnsupported}
	if got := (&round{offsetTable: table}).screen("", output.Size{}, tools{}); !strings.Contains(got, "Run tiergate in front of them") {
		t.Errorf("got\n%s", got)
	}
}

// People read the heading of -6 as an offset. Scripts keep theirs.
func TestHeadingOfPendingUpload(t *testing.T) {
	table := &offsetTable{rows: []*partitionRow{row("clicks", 0, 1, 0, 0, -1, 0, 1000)}}
	for size, want := range map[output.Size]string{
		{Columns: 120, Rows: 24}: "LATEST TIERED  PENDING FROM   END  RECORDS PENDING\n",
		{}:                       "LATEST TIERED  PENDING UPLOAD   END  RECORDS PENDING\n",
	} {
		if got := table.text(table.rows, size); !strings.Contains(got, want) {
			t.Errorf("%v: got\n%swant %s", size, got, want)
		}
	}
}

func TestWatchSparesLargeLeaders(t *testing.T) {
	for _, c := range []struct {
		leaders, partitionsEach int
		want                    time.Duration
	}{{0, 0, 5 * time.Second}, {50, 100, 5 * time.Second}, {1, 400, 15 * time.Second}, {1, 1000, 30 * time.Second}, {2, 4000, 30 * time.Second}} {
		table := &offsetTable{}
		for range c.leaders {
			table.rows = append(table.rows, slices.Repeat([]*partitionRow{{server: &server{}}}, c.partitionsEach)...)
		}
		if got := table.every(); got != c.want {
			t.Errorf("%d leaders of %d partitions: a table every %v, want %v", c.leaders, c.partitionsEach, got, c.want)
		}
	}
}

// A broker without -6 gets no more ListOffsets requests than the table has other columns.
func TestTableRequestsEachOffsetOnce(t *testing.T) {
	cluster, err := sim.New(sim.Options{Brokers: 1, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	options := Options{BootstrapServers: cluster.Addresses()}
	if err := options.List(t.Context(), "test", io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	if got := cluster.RequestsOf(kmsg.ListOffsets); got != 4 {
		t.Errorf("%d ListOffsets requests, want 4", got)
	}
}

func TestLongProbingIsAnnounced(t *testing.T) {
	for partitions, want := range map[int]string{
		400:  "",
		2000: "note: looking for closed segments in 2,000 partitions, which takes about 7 s for each 1,000 of a leader\n",
	} {
		table := &offsetTable{rows: slices.Repeat([]*partitionRow{{server: &server{}}}, partitions)}
		if got := table.probingNote(); got != want {
			t.Errorf("%d partitions: got %q, want %q", partitions, got, want)
		}
	}
}
