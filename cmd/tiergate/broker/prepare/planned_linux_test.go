// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestPlan(t *testing.T) {
	// opens does what a broker does to a directory that it adopts.
	opens := func(s *scene) {
		indexes, _ := filepath.Glob(s.dirs[0] + "/orders-0/*.index")
		for _, index := range indexes {
			s.write(index, make([]byte, 8))
		}
	}
	assigns := func(s *scene) { s.replicas = []int32{1, 2, self} }
	executes := func(s *scene) { assigns(s); opens(s); s.isr = s.replicas }
	for name, c := range map[string]struct {
		// before changes the scene, and ready acts when the plan may be executed. stop is Ctrl-C after that.
		before, ready   func(*scene)
		stop            bool
		code            int
		text, directory string
	}{
		"executed":       {ready: executes, text: `"in_sync":1,"remote_read":true`, directory: atX},
		"not executed":   {stop: true, code: 3, text: `"removed":[{"topic":"orders"`},
		"opened":         {ready: opens, stop: true, code: 3, text: `"removed":[]`, directory: atX},
		"assigned":       {ready: assigns, stop: true, code: 3, text: `"removed":[]`, directory: atX},
		"topic deleted":  {ready: func(s *scene) { clear(s.logs) }, code: 2, text: "topic_deleted"},
		"topic made new": {ready: func(s *scene) { s.topicID[1] = 1 }, code: 2, text: "topic_deleted"},
		"made new here":  {ready: func(s *scene) { s.topicID[1] = 1; assigns(s); opens(s) }, code: 2, text: "topic_recreated", directory: atX},
		"only the controller knows": {ready: func(s *scene) {
			on(s, func(_ int32, _ kmsg.Request, r *kmsg.ListPartitionReassignmentsResponse) {
				r.Topics = []kmsg.ListPartitionReassignmentsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListPartitionReassignmentsResponseTopicPartition{{Replicas: []int32{self}}}}}
			})
		}, stop: true, code: 3, text: `"removed":[]`, directory: atX},
		"the controller is denied": {ready: func(s *scene) {
			on(s, func(_ int32, _ kmsg.Request, r *kmsg.ListPartitionReassignmentsResponse) {
				r.ErrorCode = kerr.ClusterAuthorizationFailed.Code
			})
		}, stop: true, code: 3, text: "unused directories such as orders-0 are left", directory: atX},
		"remote storage is unreadable": {ready: func(s *scene) {
			executes(s)
			on(s, func(_ int32, _ kmsg.Request, r *kmsg.FetchResponse) {
				r.Topics[0].Partitions[0].ErrorCode = kerr.UnknownServerError.Code
			})
		}, code: 2, text: `"state":"unreadable"`, directory: atX},
		"executed already":  {before: assigns, ready: executes, text: "has_folder"},
		"in sync already":   {before: executes, text: `"replicas":0`},
		"an unknown topic":  {before: func(s *scene) { clear(s.logs) }, code: 1, text: `no partition "orders-0"`},
		"a starting broker": {before: func(s *scene) { s.down[self] = true }, code: 1, text: "not in the broker list"},
		"two log directories": {before: func(s *scene) {
			s.dirs = append(s.dirs, s.tb.TempDir())
			on(s, func(_ int32, _ kmsg.Request, r *kmsg.AlterReplicaLogDirsResponse) {
				r.Topics[0].Partitions[0].ErrorCode = kerr.LogDirNotFound.Code
			})
		}, ready: executes, text: "log_dir_refused"},
	} {
		t.Run(name, func(t *testing.T) {
			s := plannedScene(t)
			if c.before != nil {
				c.before(s)
			}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			s.out.seen = func(text string) {
				if ready := strings.Contains(text, `"event":"ready"`); ready && c.ready != nil {
					s.update(func() { c.ready(s) })
				} else if !ready {
					return
				}
				if c.stop {
					stop()
				}
			}
			s.expect(ctx, c.code, c.text, c.directory)
		})
	}
}

func plannedScene(t *testing.T) *scene {
	s := newScene(t)
	s.replicas, s.Plan = []int32{1, 2}, []string{filepath.Join(t.TempDir(), "plan.json")}
	s.write(s.Plan[0], []byte(`{"partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 3]}, {"topic": "other", "partition": 0, "replicas": [1]}]}`))
	s.runs()
	return s
}

func TestAPlanNeedsARunningBroker(t *testing.T) {
	s := plannedScene(t)
	s.dirs = []string{t.TempDir()}
	s.expect(t.Context(), 1, "Start it first", "")
}

func TestLeftoversOfAKill(t *testing.T) {
	s := newScene(t)
	s.expect(t.Context(), 0, "", atX)
	s.runs()
	s.expect(t.Context(), 1, "is running", atX)
	s.update(func() { s.replicas, s.down[self] = []int32{1, 2}, true })
	s.expect(t.Context(), 1, "is running", atX) // a broker that is starting opens every directory
	s.update(func() { s.down[self], s.DryRun = false, true })
	s.expect(t.Context(), 1, "is running", atX)
	s.DryRun = false
	s.expect(t.Context(), 1, "Removed 1 directory", "")
}

func TestParsePlan(t *testing.T) {
	const row = `{"topic": "t", "partition": 0, "replicas": [1]}`
	for text, want := range map[string]string{
		"":                          "line 1",
		"{\n\"partitions\": [}":     "line 2",
		`[]`:                        "not a reassignment",
		`{"topics": [` + row + `]}`: "not a reassignment",
		"Current partition replica assignment\n{}\nProposed partition reassignment configuration\n{}": "keep only the line after",
		`{"version": 2, "partitions": [` + row + `]}`:                                                 "invalid version 2",
		`{"partitions": [{"topic": "t", "replicas": [1]}]}`:                                           "entry 1 lacks",
		`{"partitions": [` + row + `,` + row + `]}`:                                                   `duplicate partition "t-0"`,
		`{"partitions": [{"topic": "t", "partition": 0, "replicas": [1], "log_dirs": ["a", "b"]}]}`:   "1 replicas, but 2 log_dirs",
	} {
		if _, err := parsePlan([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
