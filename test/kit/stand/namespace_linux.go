// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/netns"
)

// inNamespace is set in the process that runs the tests.
const inNamespace = "TIERGATE_TEST_IN_NAMESPACE"

// Namespace describes a suite that runs in a network namespace of its own.
type Namespace struct {
	// Programs are needed besides those of package netns.
	Programs []string
	// Kafka has the versions that are fetched first, because the namespace reaches no registry.
	Kafka []string
	// SetUp has the commands that prepare the namespace.
	SetUp []string
}

// Main is the body of TestMain. It starts this program again in a new namespace, and calls run there.
func (n Namespace) Main(run func() int) int {
	flag.Parse()
	if os.Getenv(inNamespace) != "" {
		return run()
	}
	if !BrokersWanted() {
		fmt.Fprintln(os.Stdout, LeftOut)
		return 0
	}
	if err := netns.Check(n.Programs...); err != nil && os.Getenv("CI") != "true" && !Includes(Suite) {
		fmt.Fprintln(os.Stdout, "the tests in a network namespace are left out:", err)
		return 0
	}
	if err := n.restart(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func (n Namespace) restart() error {
	for _, version := range n.Kafka {
		if _, err := kafka.Fetch(context.Background(), version, slog.Default()); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp("", "tiergate-namespace-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := Build(dir); err != nil {
		return err
	}
	namespace, err := netns.New()
	if err != nil {
		return err
	}
	defer namespace.Close()
	for _, command := range n.SetUp {
		if _, err := namespace.Run(command); err != nil {
			return err
		}
	}
	cmd := namespace.Command(os.Args...)
	cmd.Env = append(os.Environ(), inNamespace+"=1", "TMPDIR="+dir)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	tests, err := kafka.StartProcess(cmd)
	if err != nil {
		return err
	}
	return tests.Err()
}
