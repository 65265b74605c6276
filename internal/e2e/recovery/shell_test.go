// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"tiergate/internal/testkit/stand"
	"tiergate/loadtest/kafka"
)

// installCommands fills a directory with tiergate and with Kafka's scripts, which its jars do not include.
func (c *lab) installCommands() {
	c.must(os.Mkdir(c.commandsDir(), 0o755))
	c.must(stand.WriteKafkaScripts(c.Jars(), c.commandsDir()))
	c.must(os.Symlink(stand.Binary(), filepath.Join(c.commandsDir(), "tiergate")))
}

func (c *lab) commandsDir() string { return filepath.Join(c.dir, "bin") }

func shellLine(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(quoted, " ")
}

// shell runs a line as a person's shell does.
func (c *lab) shell(line string) kafka.Result {
	ctx, cancel := context.WithTimeout(c.ctx, kafka.WaitTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Dir = c.commandsDir()
	cmd.Env = append(os.Environ(), "PATH="+c.commandsDir()+string(os.PathListSeparator)+os.Getenv("PATH"))
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = kafka.WaitTimeout
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		c.must(err)
	}
	return kafka.Result{Stdout: stdout.String(), Stderr: stderr.String(), ExitCode: cmd.ProcessState.ExitCode()}
}

// abridged cuts the long lists of partitions out of a text for the log.
func abridged(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i, line := range lines {
		if len(line) > 400 {
			lines[i] = line[:250] + " ... " + line[len(line)-150:]
		}
	}
	if len(lines) > 40 {
		return strings.Join(lines[:15], "\n") + "\n...\n" + strings.Join(lines[len(lines)-25:], "\n")
	}
	return strings.Join(lines, "\n")
}
