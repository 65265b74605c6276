// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/netns"
	"tiergate/loadtest/rig/raw"
	"tiergate/test/kit/stand"
)

var (
	rounds   = flag.Int("rounds", 10, "rounds of the measurements")
	baseline = flag.String("baseline", "", "other tiergate binaries to compare with, separated by commas")
	// On a busy machine, the first TLS handshakes of a broker can outlast the default timeouts.
	limits = flag.String("limits", "{dial_timeout: 1m, handshake_timeout: 1m}", "the limits in this tiergate's configuration")
)

const (
	// inNamespace is set in the process that runs the tests.
	inNamespace = "TIERGATE_TEST_IN_NAMESPACE"
	// home is the address of that process and of the broker.
	home = "192.0.2.1"

	mib = 1 << 20
)

func TestMain(m *testing.M) {
	raw.Main()
	flag.Parse()
	if os.Getenv(inNamespace) != "" {
		m.Run()
		stopBroker()
		return
	}
	if !stand.BrokersWanted() {
		fmt.Println(stand.LeftOut)
		return
	}
	if err := netns.Check("ss"); err != nil && os.Getenv("CI") != "true" && !stand.Includes(stand.Release) {
		fmt.Println("the tests of socket buffers are left out:", err)
		return
	}
	if err := runInNamespace(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runInNamespace runs this program again in a new network namespace. What needs a registry is fetched first.
func runInNamespace() error {
	if _, err := kafka.Fetch(context.Background(), kafka.Kafka41, slog.Default()); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "tiergate-buffers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := stand.Build(dir); err != nil {
		return err
	}
	namespace, err := netns.New()
	if err != nil {
		return err
	}
	defer namespace.Close()
	if _, err := namespace.Run("ip address add " + home + "/32 dev lo"); err != nil {
		return err
	}
	cmd := namespace.Command(os.Args...)
	cmd.Env = append(os.Environ(), inNamespace+"=1", "TMPDIR="+dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	tests, err := kafka.StartProcess(cmd)
	if err != nil {
		return err
	}
	return tests.Err()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var check = stand.Must

// output runs a command in a namespace. nil is the namespace of the tests.
func output(t testing.TB, namespace *netns.Namespace, words ...string) string {
	t.Helper()
	if namespace != nil {
		words = append(namespace.Prefix(), words...)
	}
	out, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", words, err, out)
	}
	return string(out)
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
