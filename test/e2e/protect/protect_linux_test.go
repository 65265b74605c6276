// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var (
	timed  = flag.Bool("timed", false, "limit the delay of brokers with intact volumes; needs an idle machine")
	pairs  = flag.Bool("pairs", false, "play only as many rows of the table as cover all pairs of values")
	wait   = flag.Duration("wait", 0, "tiergate's --wait, if it is not to be the default")
	passed = flag.String("passed", "", "a file that gets the results of the passed cases; a later run skips those")
)

// maxDelay is how long tiergate may delay a broker whose volume is intact.
const maxDelay = 2 * time.Second

func TestMain(m *testing.M) { os.Exit(stand.Main(m, []string{kafka.Kafka41})) }

// playAll plays two layouts at a time, because a scene mostly waits for timeouts.
func playAll(t *testing.T, version string, scenes []scene) {
	stand.NeedBrokers(t)

	var layouts errgroup.Group
	layouts.SetLimit(2)
	if *timed {
		layouts.SetLimit(1)
	}
	for _, l := range []layout{combined, separate, pair} {
		layouts.Go(func() error {
			playLayout(t, version, l, scenes)
			return nil
		})
	}
	layouts.Wait()
}

// playLayout launches the cluster when the first scene needs it.
func playLayout(parent *testing.T, version string, l layout, scenes []scene) {
	var c *snapshotLab
	for _, sc := range scenes {
		if sc.layout != l || !stand.Includes(stand.Suite) && !sc.always {
			continue
		}
		parent.Run(sc.name, func(t *testing.T) {
			skipIfPassed(t)
			if c == nil {
				c = launch(parent, t, version, l)
			}
			c.T = t
			c.judge(sc)
		})
	}
}

func (c *snapshotLab) judge(sc scene) {
	got := c.play(sc, protected)
	result := got.String()

	var alone outcome
	// A control can only excuse a defect, so a run without one needs none.
	for range sc.maxControls() {
		if len(sc.objections(got, alone)) == 0 {
			break
		}
		alone = c.play(sc, kafkaAlone)
		result += "; Kafka alone: " + alone.String()
	}
	for _, objection := range sc.objections(got, alone) {
		c.T.Error(objection)
	}
	if *timed && len(sc.newVolumes) == 0 && got.delay > maxDelay {
		c.T.Errorf("a broker with an intact volume was delayed by %s", got.delay)
	}

	if *passed != "" && !c.T.Failed() {
		file, err := os.OpenFile(*passed, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		c.Must(err)
		fmt.Fprintf(file, "%s: %s\n", c.T.Name(), result)
		c.Must(file.Close())
	}
}

// maxControls is how often Kafka alone may run to show the same defects. If all three voters were down and two
// have new volumes, a race decides whether it keeps all records or almost none.
func (sc scene) maxControls() int {
	switch {
	case !sc.mayLose:
		return 0
	case sc.layout == combined && sc.allDown && len(sc.newVolumes) == 2:
		return 4
	}
	return 1
}

func skipIfPassed(t *testing.T) {
	results, _ := os.ReadFile(*passed) // The first run finds no file.
	if strings.Contains(string(results), t.Name()+": ") {
		t.Skip("an earlier run has passed this case: see " + *passed)
	}
}

// objections returns the rules that an outcome breaks.
func (sc scene) objections(got, alone outcome) (broken []string) {
	if len(sc.newVolumes) == 0 && got.holds > 0 {
		broken = append(broken, "a pod was held although all volumes are intact")
	}
	if sc.unattended && got.rounds > 0 {
		broken = append(broken, "a hold needed the operator although a start loses nothing")
	}

	worse := slices.DeleteFunc(slices.Clone(got.defects), func(defect string) bool {
		return sc.mayLose && slices.Contains(alone.defects, defect)
	})
	if len(worse) > 0 {
		broken = append(broken, "the cluster has these defects: "+strings.Join(worse, ", "))
	}
	return broken
}

func TestObjections(t *testing.T) {
	stand.Tier(t, stand.CI)
	one := []int32{1}
	lacksA, lacksB := outcome{defects: []string{"a"}}, outcome{defects: []string{"b"}}
	tests := map[string]struct {
		scene      scene
		got, alone outcome
		fails      bool
	}{
		"a hold of an intact volume": {got: outcome{holds: 1}, fails: true},
		"a hold that ends by itself": {scene: scene{newVolumes: one, unattended: true}, got: outcome{holds: 1}},
		"needless steps":             {scene: scene{newVolumes: one, unattended: true}, got: outcome{rounds: 1}, fails: true},
		"a loss to prevent":          {got: lacksA, alone: lacksA, fails: true},
		"the loss of Kafka alone":    {scene: scene{mayLose: true}, got: lacksA, alone: lacksA},
		"another loss":               {scene: scene{mayLose: true}, got: lacksA, alone: lacksB, fails: true},
	}
	for name, test := range tests {
		if broken := test.scene.objections(test.got, test.alone); test.fails != (len(broken) > 0) {
			t.Errorf("%s: got the objections %q", name, broken)
		}
	}
}
