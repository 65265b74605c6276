// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/reserved"
	"tiergate/test/kit/stand"
)

// The launcher makes up for the election that the controller misses if it learns a new directory id too late.
func TestSoleReplicaLeadsOnANewDisk(t *testing.T) {
	stand.Tier(t, stand.Release)
	t.Parallel()
	ctx := realBrokers(t)
	c, err := cluster.New(stand.Brokers(t, kafka.Options{
		Version: kafka.Kafka41, Nodes: []kafka.NodeOptions{{NodeID: 1}, {NodeID: 2, Role: kafka.RoleBroker}},
	}))
	must(t, err)
	defer c.Close()
	must(t, c.CreateAssigned(ctx, "sole", 1, []int32{2}, nil))
	must(t, c.WipeDisk(ctx, 2))

	node := c.Node(2)
	var dropped atomic.Bool
	controller := forwardUnless(t, c.Node(1).ControllerAddress(), func(key kmsg.Key) bool {
		if key != kmsg.AssignReplicasToDirs {
			return false
		}
		log, _ := os.ReadFile(node.LogPath())
		if strings.Count(string(log), "Kafka Server started") == 2 {
			return false
		}
		dropped.Store(true)
		return true
	})
	must(t, node.SetProperty("controller.quorum.voters", "1@"+controller))
	must(t, node.Start(ctx))

	if !dropped.Load() {
		t.Error("the report of the directory id was not delayed")
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Version = 9
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new("sole")}}
	metadata, err := request.RequestWith(ctx, cluster.Address(node.Address()))
	must(t, err)
	if p := metadata.Topics[0].Partitions[0]; p.Leader != 2 {
		t.Errorf("the partition is %+v, want node 2 as its leader", p)
	}
}

// forwardUnless starts a forwarder, and returns its address. It closes a connection at a request that is to be dropped.
func forwardUnless(t *testing.T, to string, drop func(kmsg.Key) bool) string {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", reserved.Address(t))
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })

	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forwardRequests(t.Context(), client, to, drop)
		}
	}()
	return listener.Addr().String()
}

func forwardRequests(ctx context.Context, client net.Conn, to string, drop func(kmsg.Key) bool) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", to)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(client, server) }()

	requests := bufio.NewReader(client)
	for {
		header, err := requests.Peek(codec.RequestFixedLen)
		if err != nil || drop(kmsg.Key(codec.RequestKey(header))) {
			return
		}
		size := int64(binary.BigEndian.Uint32(header))
		if _, err := io.CopyN(server, requests, codec.SizeLen+size); err != nil {
			return
		}
	}
}
