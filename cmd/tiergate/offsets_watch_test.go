// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/sim"
)

// tables stops a command when it has printed a word, such as one of a table, that often.
type tables struct {
	bytes.Buffer
	most int
	word string
	stop context.CancelFunc
}

func (w *tables) Write(b []byte) (int, error) {
	n, err := w.Buffer.Write(b)
	if bytes.Count(w.Bytes(), []byte(w.word)) >= w.most {
		w.stop()
	}
	return n, err
}

// watchUntil runs offsets --watch until it prints a text, and returns its output. Unlike a single table, it also sends
// Metadata requests to the advertised addresses.
func watchUntil(t *testing.T, text string, flags ...string) string {
	t.Helper()
	// kgo picks the broker of a request at random, and only some picks give the text. After the first dial has timed
	// out, at 10 s, the picks no longer do, so each attempt has a new client and ends before that.
	const attempt = 9 * time.Second
	var all string
	for patience := within(t); patience.Err() == nil && !strings.Contains(all, text); {
		ctx, stop := context.WithTimeout(patience, attempt)
		out := &tables{most: 1, word: text, stop: stop}
		run(append([]string{"offsets", "--watch", "--every", "100ms"}, flags...), program.Stop{Soon: ctx, Now: ctx}, out, io.Discard)
		stop()
		all += out.String()
	}
	if !strings.Contains(all, text) {
		t.Errorf("no %q in\n%s", text, all)
	}
	return all
}

// A failed request does not end --watch, with --json either.
func TestWatchGoesOn(t *testing.T) {
	for _, json := range []bool{false, true} {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		faults := &tables{most: 2, word: "127.0.0.1:1", stop: stop}
		args := []string{"offsets", "--bootstrap-servers", "127.0.0.1:1", "--timeout", "200ms", "--watch", "--every", "100ms"}
		out, errs := io.Writer(faults), io.Discard
		if json {
			args, out, errs = append(args, "--json"), io.Discard, faults
		}
		if code := run(args, program.Stop{Soon: ctx, Now: ctx}, out, errs); code != program.ExitOK {
			t.Errorf("json %t: exit code %d, want 0\n%s", json, code, faults)
		}
	}
}

func TestWatchOffsets(t *testing.T) {
	cluster, err := sim.New(sim.Options{Version: sim.Kafka43, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out := &tables{most: 3, word: "No partition is overdue", stop: stop}
	args := []string{"offsets", "--bootstrap-servers", cluster.Addresses()[0], "--topic", "payments", "--watch", "--every", "100ms"}
	if code := run(args, program.Stop{Soon: ctx, Now: ctx}, out, io.Discard); code != program.ExitOK {
		t.Errorf("exit code %d, want 0\n%s", code, out)
	}
	want := regexp.MustCompile(`(?m)^[-0-9]+ [:0-9]+, every 100ms, until Ctrl-C

No partition is overdue\. 2 of 2 partitions are on time\. .*

TOPIC     PARTITION  LEADER  LOG START  LOCAL START  LATEST TIERED  PENDING UPLOAD   END  RECORDS PENDING  OLDEST PENDING  BYTES PENDING  LOCAL BYTES  OVERDUE
payments          1       \d       1700         1700           1299            1700  2100              400 +(\d+m)?\d+s +[.\d]+ KiB +[.\d]+ KiB +no
payments          0       \d          0         2000           1999               -  2000                0               -            0 B +[.\d]+ KiB +no
note: the columns from LOG START to END are offsets.*
`)
	if n := len(want.FindAllString(out.String(), -1)); n < 2 {
		t.Errorf("%d tables as wanted, want at least 2:\n%s", n, out)
	}
}

// The overdue partition comes first, although the idle one has more and older pending records.
func TestWatchOverdueUploads(t *testing.T) {
	t.Parallel()
	cluster := stuckCluster(t)
	f := func(want string, flags ...string) {
		t.Helper()
		ctx, stop := context.WithCancel(within(t))
		defer stop()
		// On a slow machine, the first table comes before the verdict.
		var printed []byte
		wanted := regexp.MustCompile(want)
		out := writerFunc(func(b []byte) (int, error) {
			printed = append(printed, b...)
			if wanted.Match(printed) {
				stop()
			}
			return len(b), nil
		})
		args := append([]string{"offsets", "-b", cluster.Addresses()[0], "--watch", "--every", "100ms"}, flags...)
		if code := run(args, program.Stop{Soon: ctx, Now: ctx}, out, io.Discard); code != program.ExitOK {
			t.Errorf("exit code %d, want 0", code)
		}
		if !wanted.Match(printed) {
			t.Errorf("no %s in\n%s", want, printed)
		}
	}
	f(`\n1 of 2 partitions is overdue, by \d\d minutes\.(?s:.*)\n\nTOPIC .* OVERDUE\nstuck .* \d\dm\d+s\nidle .* 24h\S+ .* no\n`)
	f(`"topic":"stuck".*"overdue":true,"overdue_seconds":1\d\d\d`, "--json")
}

// writerFunc is an io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestWatchFollowsAClusterThatIsCreatedAgain(t *testing.T) {
	t.Parallel()
	port, at := reservePorts(t, 1)
	create := func(id string) *sim.Cluster {
		return startSim(t, sim.Options{
			Version: sim.Kafka43, Brokers: 1, Ports: []int{port}, Topics: sim.SampleTopics(), Kfake: []kfake.Opt{kfake.ClusterID(id)},
		})
	}
	first := create("first")
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	var last string
	out := writerFunc(func(b []byte) (int, error) {
		last = string(b)
		switch {
		case strings.Contains(last, "--connect-to"):
			stop()
		case !strings.Contains(last, "payments"):
		case first == nil:
			stop()
		default:
			first.Close()
			first = nil
			create("second")
		}
		return len(b), nil
	})
	run([]string{"offsets", "-b", at(0), "--watch", "--every", "100ms"}, program.Stop{Soon: ctx, Now: ctx}, out, io.Discard)
	if !strings.Contains(last, `note: the cluster id has changed from "first" to "second" at `) || !strings.Contains(last, "payments") {
		t.Errorf("want a table with a note on the cluster id:\n%s", last)
	}
}

// A broker without -5 has no verdict, but its logs have sizes.
func TestWatchShowsSizesOfOlderBrokers(t *testing.T) {
	watchUntil(t, `"local_bytes":`, "-b", sampleCluster(t, sim.Kafka38).Addresses()[0], "--topic", "orders", "--json")
}
