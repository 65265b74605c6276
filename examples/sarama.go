// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build ignore

// This program prints the earliest pending upload offsets of a topic, with Sarama. Copy it to a new directory, and run:
//
//	go mod init example
//	go get github.com/IBM/sarama
//	go run sarama.go
//
// GetOffset sends one request for each partition. For many partitions, send each leader one OffsetRequest with
// Broker.GetAvailableOffsets.
package main

import (
	"fmt"
	"log"

	"github.com/IBM/sarama"
)

const earliestPendingUpload = -6

func main() {
	const topic = "orders"
	client, err := sarama.NewClient([]string{"127.0.0.1:9192"}, sarama.NewConfig())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	partitions, err := client.Partitions(topic)
	if err != nil {
		log.Fatal(err)
	}
	for _, partition := range partitions {
		offset, err := client.GetOffset(topic, partition, earliestPendingUpload)
		switch {
		case err != nil:
			log.Fatal(err)
		case offset == -1:
			fmt.Printf("%s-%d: no offset\n", topic, partition)
		default:
			fmt.Printf("%s-%d: %d\n", topic, partition, offset)
		}
	}
}
