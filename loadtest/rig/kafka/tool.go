// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Tool is one run of a Java command line tool.
type Tool struct {
	// Class is the main class, for example org.apache.kafka.tools.GetOffsetShell.
	Class string
	// Args are its arguments.
	Args []string
	// JVM has additional Java options.
	JVM []string
	// ClassPath holds more classes, such as a test's own.
	ClassPath string
	// Env are more environment variables, as name=value.
	Env []string
	// Stdin is the tool's standard input, or nil.
	Stdin io.Reader
}

// Result is how a tool ended.
type Result struct {
	Stdout, Stderr string
	ExitCode       int
}

// String shows everything, for a failing test.
func (r Result) String() string {
	return fmt.Sprintf("exit code %d\n--- stdout\n%s\n--- stderr\n%s", r.ExitCode, r.Stdout, r.Stderr)
}

// Command returns the command for a tool, without starting it. It runs in dir, because the logging of Kafka's test jars
// creates files in the working directory.
func (j Jars) Command(tool Tool, dir string) *exec.Cmd {
	args := append([]string{
		"-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto",
		"-Djava.net.preferIPv4Stack=true",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", strings.Trim(tool.ClassPath+string(os.PathListSeparator)+j.ClassPath(), string(os.PathListSeparator)),
	}, tool.JVM...)
	if tool.ClassPath == "" {
		args = append(j.classes().options(), args...)
	}
	cmd := exec.Command("java", append(append(args, tool.Class), tool.Args...)...)
	cmd.Dir, cmd.Stdin = dir, tool.Stdin
	cmd.Env = append(os.Environ(), tool.Env...)
	return cmd
}

// Compile writes the source of a Java class into dir, and compiles it with these jars into the directory classes.
func (j Jars) Compile(ctx context.Context, class string, source []byte, dir, classes string) error {
	file := filepath.Join(dir, class+".java")
	if err := os.WriteFile(file, source, 0o644); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", j.ClassPath(), "-d", classes, file)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("compile %s with javac, of a JDK 17 or later: %w\n%s", class, err, out)
	}
	return nil
}

// Run runs a tool with the jars of this version and waits for its end. The error is nil
// when the tool ran and ended by itself, whatever its exit code.
func (j Jars) Run(ctx context.Context, tool Tool) (Result, error) {
	dir, err := os.MkdirTemp("", "tiergate-tool-")
	if err != nil {
		return Result{}, fmt.Errorf("%s of Kafka %s: %w", tool.Class, j.Version, err)
	}
	defer os.RemoveAll(dir)
	cmd := j.Command(tool, dir)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	p, err := StartProcess(cmd)
	if err != nil {
		return Result{}, fmt.Errorf("%s of Kafka %s: %w", tool.Class, j.Version, err)
	}
	select {
	case <-p.Done():
	case <-ctx.Done():
		p.Kill()
	}
	r := Result{Stdout: stdout.String(), Stderr: stderr.String()}
	code, ok := exitCode(p.Err())
	if !ok || ctx.Err() != nil {
		return r, fmt.Errorf("%s of Kafka %s was cut short: %w\n%v", tool.Class, j.Version, errors.Join(p.Err(), ctx.Err()), r)
	}
	r.ExitCode = code
	return r, nil
}
