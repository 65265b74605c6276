// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build ignore

// This program prints the earliest pending upload offsets of a topic, with kafka-go. Copy it to a new directory, and run:
//
//	go mod init example
//	go get github.com/segmentio/kafka-go
//	go run kafka-go.go
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	const proxy, topic = "127.0.0.1:9192", "orders"
	partitions, err := kafka.LookupPartitions(context.Background(), "tcp", proxy, topic)
	if err != nil {
		log.Fatal(err)
	}
	for _, partition := range partitions {
		leader, err := kafka.DialPartition(context.Background(), "tcp", proxy, partition)
		if err != nil {
			log.Fatal(err)
		}
		offset, err := leader.ReadOffset(time.UnixMilli(-6))
		leader.Close()
		switch {
		case err != nil:
			log.Fatal(err)
		case offset == -1:
			fmt.Printf("%s-%d: no offset\n", topic, partition.ID)
		default:
			fmt.Printf("%s-%d: %d\n", topic, partition.ID, offset)
		}
	}
}
