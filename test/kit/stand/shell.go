// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"tiergate/loadtest/rig/kafka"
)

// InstallCommands creates a directory with tiergate and Kafka's scripts, in which Shell finds them.
func (b *Base) InstallCommands(jars kafka.Jars, dir string) {
	b.T.Helper()
	b.Must(os.MkdirAll(dir, 0o755))
	b.Must(WriteKafkaScripts(jars, dir))
	b.Must(os.Symlink(Binary(), filepath.Join(dir, "tiergate")))
	b.Commands = dir
}

// Shell runs a script as an operator's shell does, in the directory of the commands. Any exit code is a result.
func (b *Base) Shell(script string) kafka.Result {
	b.T.Helper()
	return b.ShellIn(b.Commands, script)
}

// Tiergate runs tiergate in the Shell.
func (b *Base) Tiergate(args ...string) kafka.Result {
	b.T.Helper()
	return b.Shell("tiergate " + ShellLine(args...))
}

// Try is Shell, and logs the script and its output.
func (b *Base) Try(script string) kafka.Result {
	b.T.Helper()
	result := b.Shell(script)
	b.T.Logf("$ %s\n%s%s", script, result.Stderr, result.Stdout)
	return result
}

// WantExit is Try for a script that must end with an exit code. It returns standard error, followed by standard output.
func (b *Base) WantExit(code int, script string) string {
	b.T.Helper()
	result := b.Try(script)
	if result.ExitCode != code {
		b.T.Fatalf("the exit code is %d, want %d", result.ExitCode, code)
	}
	return result.Stderr + result.Stdout
}

// ShellIn is Shell in another working directory.
func (b *Base) ShellIn(dir, script string) kafka.Result {
	b.T.Helper()
	if b.Commands == "" {
		b.T.Fatal("InstallCommands has not run")
	}
	ctx, cancel := b.limited()
	defer cancel()

	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+b.Commands+string(os.PathListSeparator)+os.Getenv("PATH"))
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Minute
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		b.Must(err)
	}
	return kafka.Result{Stdout: stdout.String(), Stderr: stderr.String(), ExitCode: cmd.ProcessState.ExitCode()}
}

// ShellLine quotes the words of a command.
func ShellLine(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(quoted, " ")
}
