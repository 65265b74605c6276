// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/testkit"
	"tiergate/internal/testkit/stand"
	"tiergate/loadtest/kafka"
)

// Remote storage refuses the uploads of one topic. The status page, the log, the metrics and `offsets --watch` agree on
// that, and on its end. The records carry old timestamps, so the test need not wait for the threshold.
func (f *fleet) testOutage(t *testing.T) {
	const stuck, idle = "stuck", "idle"
	ctx := t.Context()
	must(t, f.cluster.CreateTopics(ctx, []string{idle, stuck}, 1, 1, map[string]string{
		"remote.storage.enable": "true", "segment.ms": "60000", "retention.ms": "-1",
	}))
	defer f.cluster.Admin().DeleteTopics(ctx, idle, stuck)
	client, err := f.cluster.Client()
	must(t, err)
	defer client.Close()
	produce := func(topic string, age time.Duration) { // each of these closes the segment of the one before
		must(t, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-age)}).FirstErr())
	}
	produce(idle, 24*time.Hour)
	produce(stuck, 2*time.Hour)
	produce(stuck, time.Hour)
	testkit.Await(t, ctx, "the first upload", func(ctx context.Context) error {
		all, err := kafka.LookUp(ctx, client, stuck, 1)
		if err == nil && all[0].Tiered.Offset != 0 {
			return fmt.Errorf("offsets %v", all)
		}
		return err
	})
	repair := f.refuseUploads(t, stuck)
	produce(stuck, 18*time.Minute)

	monitored := *f
	monitored.gate = stand.Start(t, ctx, fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nmonitor: {interval: 1s, topics: [idle, stuck]}\n",
		f.cluster.BootstrapServers()[0]))
	awaitWatch := f.watch(t, idle, stuck)
	const trouble = `1 partition is overdue, by [12]\d minutes`
	monitored.awaitHeadline(t, trouble)
	awaitWatch(trouble)
	must(t, monitored.gauge(ctx, `tiergate_monitor_partition_states{state="overdue"}`, 1))
	_, err = monitored.gate.Get(ctx, "/readyz")
	must(t, err)

	repair()
	monitored.awaitHeadline(t, `No problem found\. The uploads of 2 partitions are on time\.`)
	awaitWatch(`No partition is overdue\.`)
	testkit.Await(t, ctx, "one line for the beginning, and one for the end", func(context.Context) error {
		log, err := os.ReadFile(monitored.gate.LogPath())
		got := regexp.MustCompile("uploads are (no longer )?overdue").FindAllString(string(log), -1)
		if err == nil && strings.Join(got, ", ") != "uploads are overdue, uploads are no longer overdue" {
			return fmt.Errorf("the log has %q", got)
		}
		return err
	})
}

// refuseUploads puts a file in the place of the remote directory of a topic's only partition.
func (f *fleet) refuseUploads(t *testing.T, topic string) (repair func()) {
	dirs, err := filepath.Glob(filepath.Join(f.cluster.RemoteDir(), "*", topic+"-*"))
	if len(dirs) != 1 {
		t.Fatalf("remote directories of %s: %q (%v)", topic, dirs, err)
	}
	aside := filepath.Join(f.cluster.RemoteDir(), "aside")
	must(t, os.Rename(dirs[0], aside))
	must(t, os.WriteFile(dirs[0], nil, 0o600))
	return func() {
		must(t, os.Remove(dirs[0]))
		must(t, os.Rename(aside, dirs[0]))
	}
}

func (f *fleet) awaitHeadline(t *testing.T, pattern string) {
	t.Helper()
	first := regexp.MustCompile(`<section id="problems".*\n<ul><li>(.*?)</li>`)
	testkit.Await(t, t.Context(), "the headline "+pattern, func(ctx context.Context) error {
		page, err := f.gate.Get(ctx, "/status")
		if got := first.FindStringSubmatch(page); err == nil && (got == nil || !regexp.MustCompile(pattern).MatchString(got[1])) {
			return fmt.Errorf("the page begins with %q", got)
		}
		return err
	})
}

// watch runs `tiergate offsets --watch` through the proxy. await reads its output until a line matches.
func (f *fleet) watch(t *testing.T, topics ...string) (await func(pattern string)) {
	ctx, stop := context.WithTimeout(t.Context(), 2*kafka.WaitTimeout)
	cmd := exec.CommandContext(ctx, stand.Binary(),
		"offsets", "-b", kafka.Loopback(f.ports[0]), "--topic", strings.Join(topics, ","), "--watch", "--every", "1s")
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		stop()
		cmd.Wait()
	})
	lines := bufio.NewScanner(out)
	return func(pattern string) {
		t.Helper()
		var seen []string
		for lines.Scan() {
			if regexp.MustCompile(pattern).Match(lines.Bytes()) {
				return
			}
			seen = append(seen, lines.Text())
		}
		t.Fatalf("offsets --watch has not printed %s, but\n%s", pattern, strings.Join(seen[max(len(seen)-20, 0):], "\n"))
	}
}
