// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"tiergate/internal/program"
)

// advertising is a listener that claims another address than the one at which it is reached.
type advertising struct {
	net.Listener
	address net.Addr
}

func (a advertising) Addr() net.Addr { return a.address }

// Behind a port forward, the bootstrap address works, and the advertised one does not.
func TestBrokerBehindAPortForward(t *testing.T) {
	forward, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	unused, _ := reservePorts(t, 1)
	advertised := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: unused}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"),
		kfake.ListenFn(func(string, string) (net.Listener, error) { return advertising{forward, advertised}, nil }))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	reached := forward.Addr().String()

	wantCommand(t, program.ExitOK, fmt.Sprintf("add --connect-to %v=HOST:PORT", advertised), "init", "-b", reached)

	flag := fmt.Sprintf("--connect-to=%v=%s", advertised, reached)
	wantCommand(t, 2, "ListOffsets up to 10", "offsets", "-b", reached, flag)
	wantCommand(t, program.ExitOK, "by tiergate", "check", "-b", reached, flag)
	file := filepath.Join(t.TempDir(), "tiergate.yaml")
	saveAs(t, file, wantCommand(t, program.ExitOK, "connect_to:", "init", "-b", reached, flag))
	wantCommand(t, program.ExitOK, "by tiergate", "check", file)

	wantCommand(t, program.ExitUsage, "want HOST:PORT=HOST:PORT", "replicas", "-b", reached, "--connect-to", reached)
	wantCommand(t, program.ExitUsage, "is given twice", "check", "-b", reached, flag, flag)
}
