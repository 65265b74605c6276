// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	gates "tiergate/internal/testkit/stand"
	"tiergate/loadtest/kafka"
)

// The binary has -race when the tests themselves do.
func TestMain(m *testing.M) {
	os.Exit(gates.Main(m, []string{kafka.Kafka36, kafka.Kafka38, kafka.Kafka39, kafka.Kafka41, kafka.Kafka43}, raceFlags...))
}

// realBrokers is the first line of every test here. The context ends before the time
// that `make real` allows, so that failures show what was waited for.
func realBrokers(t *testing.T) context.Context {
	t.Helper()
	if testing.Short() {
		t.Skip("a -short run starts no real Kafka brokers; run without -short, with Java 17+ and Maven")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func progress() *slog.Logger { return slog.New(slog.NewTextHandler(os.Stdout, nil)) }

// report logs a figure. `make test` prints it as progress.
func report(t *testing.T, format string, args ...any) {
	t.Helper()
	line := fmt.Sprintf(format, args...)
	t.Log(line)
	t.Attr("result", strings.ReplaceAll(line, "\n", " "))
}

// must ends the test when there is an error.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
