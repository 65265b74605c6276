// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"tiergate/loadtest/rig/cluster"
	"tiergate/test/kit/stand"
)

// advice is the result of `tiergate prepare --json`.
type advice struct {
	stand.PrepareResult
	// exitCode is that of the run.
	exitCode int
}

func (a advice) verbs() string {
	var verbs []string
	for _, s := range a.Next {
		verbs = append(verbs, s.Do)
	}
	return strings.Join(verbs, " ")
}

func (a advice) has(verb string) bool {
	return slices.ContainsFunc(a.Next, func(s stand.Step) bool { return s.Do == verb })
}

// prepareLine has a short --wait, because the tests themselves wait for the cluster to notice a stop.
func (m *machines) prepareLine(id int32, flags ...string) string {
	var servers []string
	for _, n := range m.Nodes() {
		if n.NodeID() != id && (n.Running() || len(m.runningNodes()) == 0) {
			servers = append(servers, n.ListenerAddress(interBroker))
		}
	}
	words := []string{"tiergate", "prepare", m.Node(id).PropertiesPath(), "-b", strings.Join(servers, ","), "--wait=5s"}
	return stand.ShellLine(append(words, flags...)...)
}

func (m *machines) prepare(id int32, flags ...string) advice {
	m.T.Helper()
	result := m.Try(m.prepareLine(id, slices.Concat(flags, []string{"--json"})...))
	a := advice{exitCode: result.ExitCode}
	m.DecodeResult(result.Stdout, &a)
	return a
}

// operator does the printed steps on machines, in their order. Where a step names a time, it waits for the effect instead.
type operator struct {
	*machines
	// controller is the node that runs as a controller only, or nil.
	controller *cluster.Command
	// rounds are the verbs of each list of steps that the operator has followed.
	rounds []string
	// afterwards are the commands that wait until all brokers are in sync.
	afterwards []string
}

// restore brings the stopped nodes back, beginning with --restore on each in this order.
func (o *operator) restore(ids ...int32) {
	for _, id := range ids {
		if len(o.runningNodes()) > 1 {
			o.awaitFenced()
		}
		o.bringBack(id)
	}
}

func (o *operator) bringBack(id int32) {
	flags := []string{"--restore"}
	for !o.Node(id).Running() {
		a := o.prepare(id, flags...)
		o.rounds = append(o.rounds, a.verbs())
		o.T.Logf("the steps for node %d are: %s", id, a.verbs())
		switch {
		case len(o.rounds) > maxRounds:
			o.T.Fatalf("the steps go in circles: %q", o.rounds)
		case len(a.Next) == 0 && a.exitCode == 0:
			o.start(id)
		case !a.has("start") && !a.has("again"):
			o.T.Fatalf("no step leads to the start of node %d", id)
		}

		for _, s := range a.Next {
			o.do(id, s)
			if s.Do == "again" {
				flags = append(flags, s.Flags...)
			}
		}
	}
}

// do does a step that the run on a node has printed.
func (o *operator) do(node int32, s stand.Step) {
	switch {
	case s.Do == "again":
	case s.Do == "fix" && strings.Contains(s.Text, "IF A STOPPED CONTROLLER STILL HAS ITS DISK"):
		// The scenes begin with such a controller, if there is one.
	case s.Do == "fix" && strings.Contains(s.Text, "If another broker is held back too"):
		o.runCommandsOfOthers(node)
	case s.Do == "format", s.Do == "run":
		o.Await(s.Command, func(context.Context) error { return o.runUnlessTimedOut(s) })
	case s.Do == "prepare" && strings.Contains(s.Text, "do what it prints"):
		o.bringBack(s.Nodes[0])
		o.awaitFenced()
	case s.Do == "prepare":
		for _, id := range s.Nodes {
			o.Try(o.prepareLine(id, s.Flags...))
		}
	case s.Do == "controller":
		o.startController(s.Command)
	case s.Do == "wait":
		o.awaitController()
	case s.Do == "stop" && strings.HasPrefix(s.Text, "Stop the controller"):
		o.stopController()
	case s.Do == "start":
		o.start(s.Nodes...)
	case s.Do == "after":
		if !slices.Contains(o.afterwards, s.Command) {
			o.afterwards = append(o.afterwards, s.Command)
		}
	default:
		o.T.Fatalf("no scene should need this step: %+v", s)
	}
}

// runCommandsOfOthers runs the elections and config changes that the other stopped nodes print.
func (o *operator) runCommandsOfOthers(node int32) {
	for _, n := range o.Nodes() {
		if n.Running() || n.NodeID() == node {
			continue
		}
		for _, s := range o.prepare(n.NodeID(), "--restore").Next {
			if s.Do == "run" {
				o.do(n.NodeID(), s)
			}
		}
	}
}

// runUnlessTimedOut returns an error only if the step allows the command to be repeated.
func (o *operator) runUnlessTimedOut(s stand.Step) error {
	result := o.Try(s.Command)
	mayRepeat := strings.Contains(s.Text, "times out, repeat it") && strings.Contains(result.Stderr, "TimeoutException")
	if result.ExitCode != 0 && !mayRepeat {
		o.T.Fatalf("the exit code is %d", result.ExitCode)
	}
	return succeeded(result)
}

// startController runs a command as if in another terminal. The trap lets the shell wait for Kafka's shutdown.
func (o *operator) startController(line string) {
	o.T.Logf("$ %s &", line)
	cmd := exec.Command("sh", "-c", "trap : TERM; "+line)
	cmd.Dir = o.Commands
	cmd.Env = append(os.Environ(), "PATH="+o.Commands+string(os.PathListSeparator)+os.Getenv("PATH"))
	started, err := cluster.StartCommand(cmd, o.dir)
	o.Must(err)
	o.T.Cleanup(started.Kill)
	o.controller = started
}

// awaitController waits for the quorum too, because an earlier round may have fenced the stopped brokers.
func (o *operator) awaitController() {
	o.Await("a leader of the quorum", func(ctx context.Context) error {
		if !o.controller.Running() {
			o.T.Fatalf("the controller has ended:\n%s", o.controller.Output())
		}
		if !o.hasQuorumLeader(ctx) {
			return errors.New("no controller leads")
		}
		return nil
	})
	o.awaitFenced()
}

func (o *operator) stopController() {
	o.Must(syscall.Kill(-o.controller.PID(), syscall.SIGTERM))
	_, err := o.controller.Wait(o.Ctx)
	o.Must(err)
	o.controller = nil
	o.awaitNoLeader()
}

// finish does the steps that wait for all brokers. A check is repeated until it passes, and its own steps are done too.
func (o *operator) finish() {
	isCheck := func(command string) bool { return strings.HasPrefix(command, "tiergate replicas") }
	for _, command := range o.afterwards {
		if isCheck(command) {
			o.Await(command, func(context.Context) error { return o.check(command) })
		}
	}
	o.awaitFullISRs()
	for _, command := range slices.DeleteFunc(o.afterwards, isCheck) {
		o.WantExit(0, command)
	}
}

func (o *operator) check(command string) error {
	result := o.Shell(command + " --json")
	if result.ExitCode == 0 {
		return nil
	}
	if result.ExitCode != 2 {
		return errors.New(result.String())
	}
	steps := o.StepsOf(result.Stdout)
	if slices.ContainsFunc(steps, func(s stand.Step) bool { return s.Command != "" }) {
		o.T.Logf("the check has these steps: %+v", steps)
		o.RunSteps(steps)
	}
	return fmt.Errorf("the check finds a problem: %v", result)
}
