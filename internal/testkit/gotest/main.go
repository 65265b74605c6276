// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command gotest runs go test for the Makefile:
//
//	gotest LOG [arguments of go test]
//
// It prints progress, writes all output of the tests to the file LOG, and ends with the cause of
// each failure in a few lines. go test and gotestsum end with all that a failed test wrote, which
// with the logs of brokers is more than a CI page shows. The variable GO names another go command.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: gotest LOG [arguments of go test]")
		os.Exit(2)
	}
	err := run(os.Stdout, os.Args[1], os.Args[2:])
	if err == nil {
		return
	}
	if !errors.Is(err, errFailed) {
		fmt.Fprintln(os.Stderr, "gotest:", err)
	}
	os.Exit(1)
}

var (
	errFailed = errors.New("tests failed") // the summary says which
	errNoTest = errors.New("no test ran")
)

func run(out io.Writer, logPath string, args []string) error {
	if err := os.MkdirAll(filepath.Dir(logPath), 0o755); err != nil {
		return err
	}
	log, err := os.Create(logPath)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	r := newReport(out, log)
	readErr := r.read(events)
	events.Close() // go test must not wait for a reader that gave up
	waitErr := cmd.Wait()
	r.summarize(logPath)
	switch {
	case len(r.failures) > 0:
		return errFailed
	case readErr != nil || waitErr != nil:
		return fmt.Errorf("go test: %w", errors.Join(readErr, waitErr))
	case r.passed == 0:
		return errNoTest
	}
	return nil
}
