// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSeveralPlans(t *testing.T) {
	t.Chdir(t.TempDir())
	const row = `{"partitions": [{"topic": %q, "partition": 0, "replicas": [%d]}]}`
	for name, content := range map[string]string{
		"a.json": fmt.Sprintf(row, "a", 1), "b.json": fmt.Sprintf(row, "b", 1), "other-a.json": fmt.Sprintf(row, "a", 2),
		"input": fmt.Sprintf(row, "c", 1),
		"proposals.json": `{"summary": {}, "version": 1, "proposals": [{"topicPartition": {"hash": 7, "partition": 4, "topic": "d"},
			"oldLeader": 1, "oldReplicas": [1, 2], "newReplicas": [1, 3]}]}`,
	} {
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	input, err := os.Open("input")
	if err != nil {
		t.Fatal(err)
	}
	defer input.Close()
	original := os.Stdin
	os.Stdin = input
	defer func() { os.Stdin = original }()

	moves, err := readPlans([]string{"a.json", "b.json", "./a.json", "-", "-", "proposals.json"})
	var got string
	for _, m := range moves {
		got += fmt.Sprint(m.id(), m.Replicas)
	}
	if want := "a-0 [1]b-0 [1]c-0 [1]d-4 [1 3]"; err != nil || got != want {
		t.Fatalf("got %q and %v, want %q", got, err, want)
	}
	text := howToExecute(moves, "kafka:9092")
	for _, want := range []string{
		"--execute --reassignment-json-file a.json\n", "--execute --additional --reassignment-json-file b.json\n",
		"-file FILE\n", "dryrun=false",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	for plans, want := range map[string]string{"a.json other-a.json": `move "a-0" differently`, "-": "standard input is empty"} {
		if _, err := readPlans(strings.Fields(plans)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", plans, err, want)
		}
	}
}

func TestResponsesOfCruiseControlWithoutMoves(t *testing.T) {
	for text, want := range map[string]string{
		`{"summary": {}, "version": 1}`:         "verbose=true",
		`{"progress": [], "version": 1}`:        "still computing",
		`{"proposals": [{"newReplicas": [1]}]}`: "entry 1 lacks",
		`{"summary": {}, "proposals": []}`:      "<nil>",
	} {
		if _, err := parsePlan([]byte(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestCordonedLogDirs(t *testing.T) {
	// cordoned returns a running broker with two log directories, which reports the first n as cordoned.
	cordoned := func(n int) *scene {
		s := plannedScene(t)
		s.dirs = append(s.dirs, t.TempDir())
		on(s, func(_ int32, _ kmsg.Request, r *kmsg.DescribeLogDirsResponse) {
			for _, dir := range s.dirs[:n] {
				r.Dirs = append(r.Dirs, kmsg.DescribeLogDirsResponseDir{Dir: dir, IsCordoned: true})
			}
		})
		return s
	}
	s := cordoned(1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s.out.seen = func(text string) {
		if strings.Contains(text, `"event":"ready"`) {
			stop()
		}
	}
	s.expect(ctx, 3, fmt.Sprintf(`"log_dir":%q`, s.dirs[1]), "")

	s = cordoned(1)
	const plan = `{"partitions": [{"topic": "orders", "partition": 0, "replicas": [3], "log_dirs": [%q]}]}`
	s.write(s.Plan[0], fmt.Appendf(nil, plan, s.dirs[0]))
	s.expect(t.Context(), 1, "name another log directory", "")

	cordoned(2).expect(t.Context(), 1, "uncordon one first", "")

	s = newScene(t) // a stopped broker
	s.dirs = append(s.dirs, t.TempDir())
	s.properties += "cordoned.log.dirs=" + s.dirs[0] + "\n"
	s.expect(t.Context(), 0, fmt.Sprintf(`"log_dir":%q`, s.dirs[1]), atX)
}

func TestContradictingNodeIDs(t *testing.T) {
	s := newScene(t)
	s.Broker.NodeID = new(int32(0))
	s.expect(t.Context(), 1, "has node.id=3, and node 0 has no replicas", "")
	s.Broker.NodeID = new(int32(2))
	s.expect(t.Context(), 1, "has node.id=3, and node 3 is down", "")

	// The file is that of node 1, which is running, so node 3 shares it.
	s.Broker.NodeID = new(int32(self))
	s.Broker.Override = []string{"node.id=1"}
	s.expect(t.Context(), 0, "Going on as node 3", atX)

	s.update(func() { s.down[2] = true })
	s.Broker.Override = []string{"node.id=2"}
	s.write(filepath.Join(s.dirs[0], "meta.properties"), []byte("node.id=3"))
	s.expect(t.Context(), 0, "", atX)
}
