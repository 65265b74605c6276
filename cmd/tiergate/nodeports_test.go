// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// advertisedPorts requests the broker list on a connection, and returns the port of each node.
func advertisedPorts(t *testing.T, c net.Conn) map[int32]int {
	t.Helper()
	req := &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{}}
	if _, err := c.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 1)); err != nil {
		t.Fatal(err)
	}
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		t.Fatal(err)
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(c, frame); err != nil {
		t.Fatal(err)
	}
	resp := kmsg.MetadataResponse{Version: req.Version}
	if err := resp.ReadFrom(frame[4:]); err != nil {
		t.Fatal(err)
	}
	ports := map[int32]int{}
	for _, b := range resp.Brokers {
		ports[b.NodeID] = int(b.Port)
	}
	return ports
}
