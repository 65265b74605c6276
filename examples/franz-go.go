// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build ignore

// This program prints the earliest pending upload offsets of a topic, with franz-go. Copy it to a new directory, and run:
//
//	go mod init example
//	go get github.com/twmb/franz-go/pkg/kadm
//	go run franz-go.go
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const earliestPendingUpload = -6

func main() {
	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:9192"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	results, err := kadm.NewClient(client).ListOffsetsAfterMilli(context.Background(), earliestPendingUpload, "orders")
	if err != nil {
		log.Fatal(err)
	}
	if err := results.Error(); err != nil {
		log.Fatal(err)
	}
	for _, result := range results.Offsets().Sorted() {
		if result.At == -1 {
			fmt.Printf("%s-%d: no offset\n", result.Topic, result.Partition)
		} else {
			fmt.Printf("%s-%d: %d\n", result.Topic, result.Partition, result.At)
		}
	}
}
