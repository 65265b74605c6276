// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"tiergate/test/kit/stand"
)

// tiergate runs a command, and returns its output and exit code.
func (c *proxiedLab) tiergate(args ...string) (output string, code int) {
	c.T.Helper()
	cmd := exec.CommandContext(c.Ctx, stand.Binary(), args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		c.T.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// prepared is the result of tiergate prepare: the start of each partition that skips, and the reason of each other one.
type prepared map[string]string

// prepare runs tiergate prepare for a stopped node.
func (c *proxiedLab) prepare(node int32, flags ...string) prepared {
	c.T.Helper()
	n := c.Node(node)
	args := []string{"prepare", n.PropertiesPath(), "-b", c.otherBroker(node), "--min-saving", "1", "--best-effort", "--json"}
	output, _ := c.tiergate(append(args, flags...)...)
	var result stand.PrepareResult
	c.DecodeResult(output, &result)
	all := prepared{}
	for _, r := range result.Prepared {
		all[fmt.Sprint(r.Topic, "-", r.Partition)] = fmt.Sprint(r.Start)
	}
	for _, r := range result.NotPrepared {
		all[fmt.Sprint(r.Topic, "-", r.Partition)] = r.Reason
	}
	return all
}

// otherBroker returns the inter-broker address of a broker that is not the node.
func (c *proxiedLab) otherBroker(node int32) string {
	if node == 1 {
		return c.proxies.GateAddress(2)
	}
	return c.proxies.GateAddress(1)
}

// wantPrepared runs tiergate prepare for the topic of one partition, and checks its start or reason.
func (c *proxiedLab) wantPrepared(node int32, p *partition, want string, flags ...string) {
	c.T.Helper()
	if got := c.prepare(node, append(flags, "--topic", p.topic)...)[p.String()]; got != want {
		c.T.Errorf("%v: tiergate prepare says %q, want %q", p, got, want)
	}
}

// noSegment is in the line about a remote log whose metadata is lost.
const noSegment = "the metadata topic has no segment for the offsets"

// survey runs tiergate replicas --read until it has an exit code and prints a text, and returns its output.
// A broker that has just started needs a moment for the metadata of the remote segments.
func (c *proxiedLab) survey(topics string, wantCode int, want string) (output string) {
	c.T.Helper()
	c.Await(fmt.Sprintf("exit code %d and %q from tiergate replicas", wantCode, want), func(context.Context) error {
		var code int
		output, code = c.tiergate(c.surveyArgs(topics)...)
		excused := 0
		if c.metadataLost {
			excused = strings.Count(output, noSegment)
		}
		if code != wantCode || !strings.Contains(output, want) || strings.Count(output, "could not be checked") > excused {
			return fmt.Errorf("exit code %d:\n%s", code, output)
		}
		return nil
	})
	c.T.Logf("tiergate replicas --read --topic %s\n%s", topics, output)
	return output
}

func (c *proxiedLab) surveyArgs(topics string) []string {
	return []string{"replicas", "-b", c.Node(1).Address(), "--read", "--sample", "100", "--timeout", "2m", "--topic", topics}
}

// steps waits for a problem as survey does, and returns the steps of its repair.
func (c *proxiedLab) steps(topics, problem string) []stand.Step {
	c.T.Helper()
	c.survey(topics, 2, problem)
	return c.StepsOf(c.Tiergate(append(c.surveyArgs(topics), "--json")...).Stdout)
}

// only returns the steps of one kind.
func only(do string, steps []stand.Step) []stand.Step {
	return slices.DeleteFunc(slices.Clone(steps), func(s stand.Step) bool { return s.Do != do })
}
