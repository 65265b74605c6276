// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Podclient is the Kafka client of the tests in deploy/test/pods. It runs in a pod, where each call of
// Kafka's own tools would start a JVM. It prints JSON.
//
//	podclient jars VERSION|GROUP:NAME:VERSION          fetch Kafka's jars, or those of a library, and print their directory
//	podclient create SERVERS TOPIC PARTITIONS NODE...  create a tiered topic whose replicas are on these nodes
//	podclient fill SERVERS TOPIC RECORDS               write so many records to each partition of an empty topic
//	podclient describe SERVERS TOPIC                   print the leader and the ISR of each partition
//	podclient elect SERVERS TOPIC                      let the first replica of each partition lead
//	podclient read SERVERS TOPIC                       verify every record, and print how many each partition has
//	podclient traffic SERVERS TOPIC                    write to partition 0 and request -6, until SIGTERM
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/kafka"
)

// patience is the time after which a command counts as hanging, also on an overloaded machine.
const patience = 5 * time.Minute

var errUsage = errors.New("invalid command line: see the documentation of this package")

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "podclient:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 2 && args[0] == "jars" {
		return printJars(ctx, args[1])
	}
	if len(args) < 3 {
		return errUsage
	}
	numbers, err := parseNumbers(args[3:])
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(args[1], ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(batchBytes),
		kgo.MetadataMinAge(time.Second),
		kgo.UnknownTopicRetries(-1),
	)
	if err != nil {
		return err
	}
	defer client.Close()
	t := topic{client: client, name: args[2]}
	if args[0] == "traffic" {
		return t.traffic(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	switch command := args[0]; {
	case command == "create" && len(numbers) > 1:
		return t.create(ctx, numbers[0], numbers[1:])
	case command == "fill" && len(numbers) == 1:
		return t.fill(ctx, int64(numbers[0]))
	case command == "describe":
		return t.describe(ctx)
	case command == "elect":
		return t.elect(ctx)
	case command == "read":
		return t.read(ctx)
	}
	return errUsage
}

func parseNumbers(words []string) ([]int32, error) {
	var numbers []int32
	for _, word := range words {
		n, err := strconv.ParseInt(word, 10, 32)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, int32(n))
	}
	return numbers, nil
}

// printJars prints the directory with the jars of a Kafka version, or of a library's Maven coordinates.
func printJars(ctx context.Context, what string) error {
	if parts := strings.Split(what, ":"); len(parts) == 3 {
		dir, err := kafka.FetchLibrary(ctx, parts[1], parts[0], parts[1], parts[2], slog.Default())
		if err != nil {
			return err
		}
		return printJSON(filepath.Join(dir, "lib"))
	}
	jars, err := kafka.Fetch(ctx, what, slog.Default())
	if err != nil {
		return err
	}
	return printJSON(filepath.Join(jars.Dir, "lib"))
}

func printJSON(value any) error { return json.NewEncoder(os.Stdout).Encode(value) }
