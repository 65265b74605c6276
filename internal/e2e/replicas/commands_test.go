// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"tiergate/internal/testkit/stand"
)

// tiergate runs a command, and returns its output and exit code.
func (c *lab) tiergate(args ...string) (output string, code int) {
	c.t.Helper()
	cmd := exec.CommandContext(c.ctx, stand.Binary(), args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		c.t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// prepared is the result of tiergate prepare: the start of each partition that skips, and the reason of each other one.
type prepared map[string]string

// prepare runs tiergate prepare for a stopped node.
func (c *lab) prepare(node int32, flags ...string) prepared {
	c.t.Helper()
	n := c.Node(node)
	args := []string{"prepare", n.PropertiesPath(), "-b", c.otherBroker(node), "--min-saving", "1", "--best-effort", "--json"}
	output, _ := c.tiergate(append(args, flags...)...)
	_, line, found := strings.Cut(output, `{"event":"result"`)
	if !found {
		c.t.Fatalf("tiergate prepare has printed no result:\n%s", output)
	}
	type row struct {
		Topic, Reason    string
		Partition, Start int64
	}
	var result struct {
		Prepared    []row
		NotPrepared []row `json:"not_prepared"`
	}
	c.must(json.NewDecoder(strings.NewReader(`{"event":"result"` + line)).Decode(&result))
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
func (c *lab) otherBroker(node int32) string {
	if node == 1 {
		return c.GateAddress(2)
	}
	return c.GateAddress(1)
}

// wantPrepared runs tiergate prepare for the topic of one partition, and checks its start or reason.
func (c *lab) wantPrepared(node int32, p *partition, want string, flags ...string) {
	c.t.Helper()
	if got := c.prepare(node, append(flags, "--topic", p.topic)...)[p.String()]; got != want {
		c.t.Errorf("%v: tiergate prepare says %q, want %q", p, got, want)
	}
}

// survey runs tiergate replicas --read until it has an exit code and prints a text, and returns its output.
// A broker that has just started needs a moment for the metadata of the remote segments.
func (c *lab) survey(topics string, wantCode int, want string) (output string) {
	c.t.Helper()
	c.await(fmt.Sprintf("exit code %d and %q from tiergate replicas", wantCode, want), func(context.Context) error {
		var code int
		output, code = c.tiergate("replicas", "-b", c.Node(1).Address(), "--read", "--sample", "100", "--timeout", "2m", "--topic", topics)
		if code != wantCode || !strings.Contains(output, want) || strings.Contains(output, "could not be checked") {
			return fmt.Errorf("exit code %d:\n%s", code, output)
		}
		return nil
	})
	c.t.Logf("tiergate replicas --read --topic %s\n%s", topics, output)
	return output
}

// followAdvice gives each command in tiergate's output to a shell, in order. It repeats --verify until nothing is in progress.
func (c *lab) followAdvice(output string) {
	c.t.Helper()
	dir := c.t.TempDir()
	c.must(stand.WriteKafkaScripts(c.Jars(), dir))
	commands := printedCommands(output)
	if len(commands) == 0 {
		c.t.Fatalf("no command in the output:\n%s", output)
	}
	for _, command := range commands {
		var failure error
		c.await(command, func(ctx context.Context) error {
			shell := exec.CommandContext(ctx, "sh", "-ec", command)
			shell.Dir = dir
			shell.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
			out, err := shell.CombinedOutput()
			switch {
			case err != nil:
				failure = fmt.Errorf("%s: %w\n%s", command, err, out)
			case strings.Contains(command, "--verify") && !strings.Contains(string(out), "is completed"),
				strings.Contains(string(out), "still in progress"):
				return fmt.Errorf("it has printed:\n%s", out)
			}
			return nil
		})
		c.must(failure)
	}
}

// printedCommands returns the lines that call one of Kafka's tools, and the here-documents that write their files.
func printedCommands(output string) (commands []string) {
	inDocument := false
	for line := range strings.Lines(output) {
		program, _, _ := strings.Cut(line, " ")
		switch {
		case inDocument:
			commands[len(commands)-1] += line
			inDocument = line != "EOF\n"
		case program == "cat", strings.HasPrefix(program, "kafka-") && strings.HasSuffix(program, ".sh"):
			commands = append(commands, line)
			inDocument = program == "cat"
		}
	}
	return commands
}
