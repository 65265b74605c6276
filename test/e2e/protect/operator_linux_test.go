// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// maxRounds ends steps that go in circles.
const maxRounds = 10

// kubectl simulates `kubectl -n kafka annotate pod NAME --overwrite tiergate/KEY=VALUE...`, with a file for each key.
const kubectl = `#!/bin/sh -e
[ "$1 $2 $3 $4 $6" = "-n kafka annotate pod --overwrite" ]
pod=$5
shift 6
for annotation; do
	setting=${annotation#tiergate/}
	printf %s "${setting#*=}" >"$pod.${setting%%=*}"
done
`

// annotations are those that the chart passes to the init container.
var annotations = []string{"restore", "discard-local", "accept-loss", "checked", "elect"}

func (c *snapshotLab) installCommands() {
	c.InstallCommands(c.Jars(), filepath.Join(c.dir, "bin"))
	c.Must(os.WriteFile(filepath.Join(c.Commands, "kubectl"), []byte(kubectl), 0o755))
}

// annotationsOf returns the variables that have a pod's annotations.
func (r *run) annotationsOf(p *pod) (env []string) {
	for _, key := range annotations {
		value, _ := os.ReadFile(filepath.Join(r.podsDir, p.name()+"."+key)) // An absent one gives an empty variable.
		env = append(env, "TIERGATE_"+strings.ToUpper(strings.ReplaceAll(key, "-", "_"))+"="+string(value))
	}
	return env
}

var (
	// printedStep matches a numbered step, and the commands below it.
	printedStep     = regexp.MustCompile(`(?m)^\d+\. (.*)\n((?:    .*\n)*)`)
	printedDeletion = regexp.MustCompile(`^Delete the pod of nodes? ([\d, ]+)`)
	printedOrder    = regexp.MustCompile(`START ORDER \d`)
)

// operate follows the steps of one held pod. It reports whether any pod had something to do.
func (r *run) operate(held []*pod) bool {
	// The pods without a start order come first.
	slices.SortStableFunc(held, func(a, b *pod) int {
		return strings.Compare(printedOrder.FindString(a.hold.output), printedOrder.FindString(b.hold.output))
	})
	for _, p := range held {
		for _, step := range printedStep.FindAllStringSubmatch(p.hold.output, -1) {
			r.follow(step[1], slices.Collect(strings.Lines(step[2])))
		}
		if p.hold.began.After(r.changed) {
			continue
		}

		r.outcome.rounds++
		if r.outcome.rounds > maxRounds {
			r.T.Fatalf("%s is still held after %d rounds of steps", p.name(), maxRounds)
		}
		return true
	}
	return false
}

func (r *run) follow(text string, commands []string) {
	switch deletion := printedDeletion.FindStringSubmatch(text); {
	case strings.HasPrefix(text, "Stop node"):
		r.T.Fatalf("a StatefulSet cannot do this step: %s", text)
	case strings.HasPrefix(text, "Take this step ONLY IF"):
		return // Every pod returns.
	case strings.HasPrefix(text, "Choose"):
		commands = commands[:1]
	case deletion != nil:
		for _, p := range r.pods {
			if strings.Contains(deletion[1], fmt.Sprint(p.NodeID())) {
				r.deletePod(p)
			}
		}
	}

	for _, command := range commands {
		r.shell(strings.TrimSpace(command))
	}
}

// deletePod replaces a pod by a new one, which has the same volume and no annotation.
func (r *run) deletePod(p *pod) {
	r.terminate(p.Node)
	for _, key := range annotations {
		r.Must(os.RemoveAll(filepath.Join(r.podsDir, p.name()+"."+key)))
	}
	*p = pod{Node: p.Node}
	r.enter(p, initializing, "is deleted and created again")
}

// printedRelease matches the command that ends a hold in every state.
var printedRelease = regexp.MustCompile(`(?m)^To start the broker anyway.*\n    (.*)`)

// release is the last resort, for when no pod has steps and waiting has not helped.
func (r *run) release(p *pod) {
	found := printedRelease.FindStringSubmatch(p.hold.output)
	if found == nil || p.released {
		r.T.Fatalf("deadlock: no printed command ends the hold of %s", p.name())
	}
	p.released = true
	r.outcome.rounds++
	r.shell(found[1])
}

func (r *run) shell(line string) {
	result := r.ShellIn(r.podsDir, line)
	r.logf("the operator ran: %s\n%s%s", line, result.Stdout, result.Stderr)
	if result.ExitCode != 0 {
		r.T.Errorf("the printed command has failed with the exit code %d", result.ExitCode)
	}
	r.changed = time.Now()
}
