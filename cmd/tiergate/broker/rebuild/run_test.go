// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/loadtest/rig/tierlog"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

// at returns a script with one step for each of some seconds.
func at(steps map[int]func()) func(int) {
	return func(second int) {
		if step := steps[second]; step != nil {
			step()
		}
	}
}

func withoutEpochs() *tierlog.Log {
	l := uploaded(1000)
	l.LoseEpochs()
	return l
}

// fallBehind lets partition 0, which is in the ISR, stay where it is while its leader goes on.
func (w *world) fallBehind() {
	w.replica(0, uploaded(0), 0, 1, self)
	w.must(w.sim.Update(topic, 0, func(l *tierlog.Log) { l.Append(1) }))
}

// stoppedAlone stops the broker. It has the only replica of partition 1.
func (w *world) stoppedAlone() {
	w.runs, w.listed = false, false
	w.partitions[1].Leader, w.partitions[1].Replicas, w.partitions[1].ISR = -1, []int32{self}, nil
}

func (w *world) startAlone(log *tierlog.Log) {
	w.runs = true
	w.replica(1, log, self)
	w.change(func() { w.listed, w.partitions[1].Leader = true, self })
}

// TestExitCodes has a row for each way in which a run ends. Its brokers are simulated, and so are its seconds.
func TestExitCodes(t *testing.T) {
	type steps = map[int]func()
	for name, c := range map[string]struct {
		code int
		// The output has all of want, and none of not. The run takes from least to most seconds.
		want, not   []string
		least, most int
		arrange     func(w *world)
	}{
		"nothing to do": {0, []string{`"end":"complete"`}, nil, 0, 0, func(w *world) { w.join(nil) }},
		"a skip": {0, []string{`"start":1000`, "delivers its records", `"read_from_remote_storage":1`, "use --keep-waiting"}, nil, 4, 4, func(w *world) {
			w.script = at(steps{1: w.move, 2: w.built, 4: func() { w.join(uploaded(1000)) }})
		}},
		"a copy is under way": {0, []string{`"reason":"copying"`, "stop.sh --node-id=2", " --replace --log-dir "}, nil, 3, 3, func(w *world) {
			w.options.File = write(w.t, "server.properties", "remote.log.storage.system.enable=true\nprocess.roles=broker\n")
			w.script = at(steps{1: func() { w.fetch(100) }, 3: func() { w.join(nil) }})
		}},
		"a copy with ZooKeeper": {0, []string{`"reason":"copying"`}, []string{"--replace"}, 3, 3, func(w *world) {
			w.options.File = write(w.t, "server.properties", "remote.log.storage.system.enable=true\nzookeeper.connect=zk\n")
			w.script = at(steps{1: func() { w.fetch(100) }, 3: func() { w.join(nil) }})
		}},
		"in sync anyway": {0, []string{`"reason":"in_sync"`}, nil, 2, 2, func(w *world) { w.script = at(steps{2: func() { w.join(nil) }}) }},
		"copied past tiergate": {0, []string{`"reason":"not_seen"`}, nil, 2, 2, func(w *world) {
			w.cut, w.script = true, at(steps{2: func() { w.join(nil) }})
		}},
		"the broker lacks a permission": {0, []string{`"reason":"denied"`}, nil, 2, 2, func(w *world) {
			denied := replica.Event{Topic: topic, Partition: 1, Replica: self, Decision: replica.Decision{Outcome: replica.Denied}}
			w.script = at(steps{1: func() { w.mover.Observe(denied) }, 2: func() { w.join(nil) }})
		}},
		"the broker may not see the topic": {0, []string{`"reason":"denied"`}, nil, 2, 2, func(w *world) {
			denied := replica.Event{Partition: 1, Replica: self, Decision: replica.Decision{Outcome: replica.Denied}}
			w.script = at(steps{1: func() { w.mover.Observe(denied) }, 2: func() { w.join(nil) }})
		}},
		"wiped a moment ago": {0, nil, nil, 5, 5, func(w *world) {
			w.own = slices.Clone(w.partitions)
			w.join(nil)
			w.script = at(steps{5: func() { w.change(func() { w.own = nil }) }})
		}},
		"restored in time": {0, []string{"prepare --restore"}, []string{"lost"}, 2, 2, func(w *world) {
			w.stoppedAlone()
			w.script = at(steps{2: func() { w.startAlone(uploaded(1000)) }})
		}},
		"another replica comes back": {0, []string{"prepare --restore"}, []string{"lost"}, 4, 4, func(w *world) {
			w.stoppedAlone()
			w.script = at(steps{2: func() { w.runs = true; w.change(func() { w.listed = true }) }, 4: func() {
				w.join(nil)
				w.change(func() { w.listed, w.partitions[1].Leader, w.partitions[1].Replicas = true, 0, []int32{0, 1, self} })
			}})
		}},
		"the only replica has its directory": {0, nil, []string{"prepare --restore", "lost"}, 2, 2, func(w *world) {
			w.stoppedAlone()
			w.must(os.Mkdir(filepath.Join(w.options.Broker.LogDir[0], topic+"-1"), 0o700))
			w.script = at(steps{2: func() { w.startAlone(nil) }})
		}},
		"a follower that lags a little, for long": {0, nil, nil, 40, 40, func(w *world) {
			w.script = func(second int) {
				before, _ := w.sim.Model(topic, 0)
				w.fallBehind()
				if w.replica(0, before, 0, 1, self); second == 40 {
					w.join(nil)
				}
			}
		}},
		"a download hangs": {0, []string{`"start":1000`}, nil, 25, 25, func(w *world) {
			w.script = at(steps{
				1:  func() { w.move(); w.fallBehind(); w.cut = true },
				24: func() { w.built(); w.cut = false },
				25: func() { w.replica(0, nil, 0, 1, self); w.join(uploaded(1000)) },
			})
		}},
		"a replica is let go": {0, []string{"lets go", `"reason":"no_progress"`}, nil, 16, 19, func(w *world) {
			w.script = func(int) {
				if w.fetch(0) == replica.Copy {
					w.join(nil)
				}
			}
		}},
		"a replica waits for its turn": {0, nil, []string{"lets go"}, 40, 41, func(w *world) {
			w.script = func(second int) {
				w.fetch(0)
				other := replica.Candidate{Topic: topic, Partition: 9, Replica: self}
				w.mover.Choose(w.t.Context(), []replica.Candidate{other})
				m := w.mover.(*mover)
				m.histories[lookup.Partition{Topic: topic, Index: 9}].chosen = true
				if m.Observe(replica.Event{Kind: replica.Built, Topic: topic, Partition: 9, Replica: self}); second == 40 {
					w.join(nil)
				}
			}
		}},
		"a throttle keeps a replica out of the requests": {0, nil, nil, 24, 24, func(w *world) {
			w.script = at(steps{1: func() { w.fetch(0) }, 12: func() { w.fetch(0) }, 24: func() { w.join(nil) }})
		}},
		"a download hangs, and another fetcher goes on": {0, nil, nil, 50, 50, func(w *world) {
			w.script = at(steps{1: func() { w.move(); w.replica(1, short(1000), 0, 1) }, 50: func() { w.built(); w.join(uploaded(1000)) }})
		}},
		"Kafka's own download hangs": {0, nil, nil, 25, 25, func(w *world) {
			w.script = at(steps{
				1:  func() { w.post(replica.NoEpochs); w.fallBehind(); w.cut = true },
				25: func() { w.board = nil; w.replica(0, nil, 0, 1, self); w.join(nil) },
			})
		}},
		"a new leader gives a replica new time": {0, nil, nil, 16, 16, func(w *world) {
			w.script = at(steps{1: w.fallBehind, 8: func() { w.change(func() { w.partitions[0].Leader = 1 }) }, 16: func() { w.join(nil) }})
		}},
		"a leader is down": {0, nil, nil, 15, 15, func(w *world) {
			w.cut, w.dialing, w.partitions[0].Leader, w.partitions[1].Leader = true, true, 7, 7
			w.script = at(steps{15: func() {
				w.join(nil)
				w.change(func() { w.partitions[0].Leader, w.partitions[1].Leader = 0, 0 })
			}})
		}},
		"the broker's other clients connect": {0, nil, nil, 10, 10, func(w *world) {
			w.dialing, w.script = true, at(steps{10: func() { w.join(nil) }})
		}},
		"tiergate was frozen": {0, nil, nil, 62, 62, func(w *world) {
			w.script = at(steps{1: w.fallBehind, 2: func() { w.time = w.time.Add(59 * time.Second) }, 62: func() { w.join(nil) }})
		}},

		"another cluster": {1, []string{`belongs to the cluster "other"`}, nil, 0, 0, func(w *world) {
			w.must(os.WriteFile(filepath.Join(w.options.Broker.LogDir[0], "meta.properties"), []byte("cluster.id=other\n"), 0o600))
		}},
		"no privilege":          {1, []string{"no privilege"}, nil, 0, 0, func(w *world) { w.privileged = false }},
		"a check fails":         {1, []string{"a firewall"}, []string{"result"}, 0, 0, func(w *world) { w.checkErr = errors.New("a firewall") }},
		"other log directories": {1, []string{"give --log-dir"}, []string{"result"}, 0, 0, func(w *world) { w.runs = false }},
		"other log directories, later": {1, []string{"give --log-dir", `"end":"failed"`}, nil, 3, 4, func(w *world) {
			w.runs, w.listed = false, false
			w.script = at(steps{3: func() { w.change(func() { w.listed = true }) }})
		}},
		"a long backoff": {1, []string{"replica.fetch.backoff.ms is 10000"}, nil, 0, 0, func(w *world) {
			w.options.File = write(w.t, "server.properties", "remote.log.storage.system.enable=true\nreplica.fetch.backoff.ms=10000\n")
		}},
		"the path fails": {1, []string{`"cause":"the proxy has failed"`}, nil, 2, 4, func(w *world) {
			w.script = at(steps{1: w.move, 2: func() { w.fail(errors.New("the proxy has failed")) }})
		}},
		"the broker does not get through": {1, []string{"does not get through tiergate to node 0: a firewall"}, nil, 3, 5, func(w *world) {
			w.cut, w.dialing, w.cause = true, true, errors.New("a firewall")
		}},
		"a replica in the ISR falls behind": {1, []string{"behind their leaders for 10s: orders-0"}, nil, 11, 13, func(w *world) {
			w.script = at(steps{1: w.fallBehind})
		}},
		"the same with a short lag time": {1, []string{"behind their leaders for 4s"}, nil, 5, 7, func(w *world) {
			w.lag, w.script = "12000", at(steps{1: w.fallBehind})
		}},
		"tiergate is blind": {1, []string{"cannot tell whether"}, nil, 20, 23, func(w *world) { w.partitions[0].Leader = 7 }},
		"a replica is never fetched again": {1, []string{"still make no progress: orders-1"}, nil, 20, 24, func(w *world) {
			w.script = at(steps{1: func() { w.fetch(0) }})
		}},

		"damaged": {2, []string{`"end":"in_doubt"`, `"state":"damaged"`}, nil, 1, 1, func(w *world) {
			w.script = at(steps{1: func() { w.join(withoutEpochs()) }})
		}},
		"began at another offset": {2, []string{`"state":"unchecked_start"`}, nil, 1, 12, func(w *world) {
			w.script = at(steps{1: func() { w.post(replica.UncheckedStart); w.join(uploaded(1000)) }})
		}},
		"the records are unreadable": {2, []string{"No other replica skips", `"state":"unreadable"`}, []string{"delivers"}, 34, 36, func(w *world) {
			w.readError = kerr.UnknownServerError.Code
			w.script = at(steps{1: w.move, 2: w.built, 4: func() { w.join(uploaded(1000)) }})
		}},
		"the records are not read": {2, []string{`"state":"not_read"`}, []string{"delivers"}, 34, 36, func(w *world) {
			w.readError = kerr.TopicAuthorizationFailed.Code
			w.script = at(steps{1: w.move, 2: w.built, 4: func() { w.join(uploaded(1000)) }})
		}},
		"the only replica is lost": {2, []string{"do not start node 2", `"state":"lost"`, `"reason":"only_replica"`}, nil, 2, 2, func(w *world) {
			w.stoppedAlone()
			w.script = at(steps{2: func() { w.startAlone(short(0)) }})
		}},
		"offline":   {2, []string{`"state":"offline"`, `"reason":"offline"`}, nil, 30, 32, func(w *world) { w.partitions[1].OfflineReplicas = []int32{self} }},
		"--timeout": {2, []string{`"end":"timeout"`}, nil, 5, 5, func(w *world) { w.options.Timeout = 5 * time.Second }},
		"Ctrl-C, and a download hangs": {2, []string{`"end":"stopped"`, `"state":"moving"`}, nil, 47, 47, func(w *world) {
			w.cut, w.script = true, at(steps{1: w.move, 2: func() { w.ctrlC() }})
		}},
		"Ctrl-C, and a replica is held back": {2, []string{`"state":"no_epochs"`}, nil, 40, 51, func(w *world) {
			w.script = at(steps{1: func() { w.post(replica.NoEpochs) }, 40: func() { w.ctrlC() }})
		}},

		"Ctrl-C": {3, []string{`"end":"stopped"`, `"in_doubt":[]`}, nil, 2, 2, func(w *world) { w.script = at(steps{2: func() { w.ctrlC() }}) }},
		"Ctrl-C during a slow download": {3, []string{`"start":1000`, `"in_doubt":[]`}, nil, 20, 20, func(w *world) {
			w.cut, w.script = true, at(steps{1: w.move, 2: func() { w.ctrlC() }, 20: w.built})
		}},
		"Ctrl-C takes a skip back": {3, []string{`"in_doubt":[]`}, nil, 3, 3, func(w *world) {
			w.script = at(steps{1: w.move, 2: func() { w.ctrlC() }, 3: func() {
				if w.fetch(0) == replica.Copy {
					w.board = nil
				}
			}})
		}},
		"Ctrl-C just after a choice": {3, []string{`"start":1000`}, nil, 5, 5, func(w *world) {
			w.script = at(steps{1: func() { w.fetch(0); w.ctrlC() }, 2: func() { w.post(replica.Moving) }, 5: w.built})
		}},

		"dry run":                {0, []string{`"skips":true`}, []string{"not tested"}, 0, 0, func(w *world) { w.options.DryRun = true }},
		"dry run, a check fails": {1, []string{"a firewall"}, nil, 0, 0, func(w *world) { w.options.DryRun, w.checkErr = true, errors.New("a firewall") }},
		"dry run without privilege": {0, []string{"was not tested", `"skips":true`}, nil, 0, 0, func(w *world) {
			w.options.DryRun, w.privileged, w.options.Broker.LogDir = true, false, nil
		}},
		"dry run, another metadata manager": {0, []string{`"reason":"other_metadata_manager"`}, nil, 0, 0, func(w *world) {
			w.options.DryRun, w.options.TrustMetadataManager = true, false
		}},
		"dry run, offline": {2, []string{`"reason":"offline"`}, nil, 0, 0, func(w *world) {
			w.options.DryRun, w.partitions[1].OfflineReplicas = true, []int32{self}
		}},
		"dry run, the only replica": {2, []string{"prepare --restore", `"reason":"only_replica"`}, nil, 0, 0, func(w *world) {
			w.stoppedAlone()
			w.options.DryRun = true
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			c.arrange(w)
			code, output := w.run()
			lacks := slices.ContainsFunc(c.want, func(text string) bool { return !strings.Contains(output, text) })
			has := slices.ContainsFunc(c.not, func(text string) bool { return strings.Contains(output, text) })
			if code != c.code || lacks || has || w.second() < c.least || w.second() > c.most {
				t.Errorf("got %d after %d s, want %d after %d to %d s, with %q and without %q:\n%s", code, w.second(), c.code, c.least, c.most, c.want, c.not, output)
			}
			if w.options.DryRun && w.redirecting {
				t.Error("a dry run has started to redirect")
			}
		})
	}
}

func TestEveryDoubtHasASentence(t *testing.T) {
	for _, s := range survey.States() {
		if s != survey.Intact && doubtSentences[string(s)] == "" && s.Sentence() == string(s) {
			t.Errorf("%s has none", s)
		}
	}
}

func TestOldCountsProveNothing(t *testing.T) {
	if res := (&result{Replicas: 1, InSync: 1}); res.isComplete() {
		t.Error("a result without metadata from the end of the run is complete")
	}
}

func TestABrokerWhoseProcessHasEndedIsNotVerified(t *testing.T) {
	w := newWorld(t)
	w.join(nil)
	r := w.newRun()
	defer r.close()
	w.must(r.preflight(t.Context(), "test"))
	for _, w.runs = range []bool{true, false} {
		if found := r.verified(t.Context()); (found != nil) != w.runs {
			t.Errorf("it runs: %t; got %+v", w.runs, found)
		}
	}
}
