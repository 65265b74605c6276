// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package wholecluster

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"tiergate/loadtest/rig/kafka"
	programs "tiergate/test/kit/clients"
	"tiergate/test/kit/stand"
)

// toolsEnv tells the tests where TestMain put the compiled clients.
const toolsEnv = "TIERGATE_TEST_CLIENTS"

func TestMain(m *testing.M) {
	if !stand.BrokersWanted() {
		fmt.Println(stand.LeftOut)
		os.Exit(m.Run())
	}
	if !stand.Includes(stand.Release) {
		os.Exit(m.Run()) // The earlier tiers need none of the clients.
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "tiergate-wholecluster-")
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer os.RemoveAll(dir)
	os.Setenv(toolsEnv, dir)
	for _, prepare := range []func(context.Context, string) error{checkTools, buildGate, buildWatch, installClients} {
		if err := prepare(ctx, dir); err != nil {
			fmt.Println(err)
			return 1
		}
	}
	return m.Run()
}

// checkTools says in one sentence what the machine lacks.
func checkTools(ctx context.Context, _ string) error {
	var missing []string
	for _, tool := range []string{"javac", "gcc", "python3"} {
		if _, err := exec.LookPath(tool); err != nil {
			missing = append(missing, tool)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("tests of whole clusters need a JDK, GCC 16 and Python 3.15, and this machine lacks %s: "+
			"install them (JDK 25 from adoptium.net; on Debian or Ubuntu: apt-get install gcc python3-venv)", strings.Join(missing, ", "))
	}
	return kafka.Check(ctx, kafka.Kafka41, kafka.Kafka43)
}

func buildGate(_ context.Context, dir string) error { return stand.Build(dir, raceFlags...) }

// buildWatch compiles the library that is preloaded into clients.
func buildWatch(ctx context.Context, dir string) error {
	return command(ctx, "gcc", "-std=gnu23", "-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o", filepath.Join(dir, "connects.so"), "testdata/connects.c", "-ldl")
}

// installClients installs those of other languages, once.
func installClients(ctx context.Context, _ string) error {
	for _, name := range []string{javaClient, librdkafka, kcat} {
		c, err := programs.One(name)
		if err == nil {
			_, err = c.Command(ctx, programs.Environment{})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func command(ctx context.Context, name string, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, kafka.WaitTimeout)
	defer cancel()
	if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}

func progress() *slog.Logger { return slog.New(slog.NewTextHandler(os.Stdout, nil)) }

var must = stand.Must
