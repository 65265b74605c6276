// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package fault

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"tiergate/loadtest/rig/kafka"
)

func random(size int) []byte {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{1}).Read(b)
	return b
}

func TestRelayPassesAllBothWaysAtOnce(t *testing.T) {
	r, s := stand(t)
	client, target := connect(t, r, s)
	up, down := random(9<<20+1), random(7<<20+3)
	arrived := make(chan [sha256.Size]byte)
	go func() {
		_, _ = client.Write(up)
		_ = client.CloseWrite()
	}()
	go func() {
		_, _ = target.Write(down)
		_ = target.CloseWrite()
	}()
	go func() {
		all, _ := io.ReadAll(target)
		arrived <- sha256.Sum256(all)
	}()
	got, err := io.ReadAll(client)
	if err != nil || sha256.Sum256(got) != sha256.Sum256(down) {
		t.Errorf("%d bytes down, %v, want the %d that were sent", len(got), err, len(down))
	}
	if <-arrived != sha256.Sum256(up) {
		t.Error("the bytes up are not those that were sent")
	}
	await(t, "the relay to close the connection", func() bool { return len(r.open()) == 0 })
}

func TestRelayKeepsHalfCloses(t *testing.T) {
	r, s := stand(t)
	client, target := connect(t, r, s)
	send(t, client, "request")
	if err := client.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(target); err != nil || string(got) != "request" {
		t.Fatalf("%q, %v, want the request", got, err)
	}
	response := bytes.Repeat([]byte("response"), 1<<20)
	go func() {
		_, _ = target.Write(response)
		_ = target.Close()
	}()
	if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, response) {
		t.Errorf("%d bytes, %v, want the %d of the response", len(got), err, len(response))
	}
}

func TestRelayKeepsResets(t *testing.T) {
	r, s := stand(t)
	client, target := connect(t, r, s)
	says(t, client, target, "hello")
	_ = client.SetLinger(0)
	_ = client.Close()
	endsWith(t, "the target", target, reset)

	client, target = connect(t, r, s)
	says(t, client, target, "hello")
	_ = target.SetLinger(0)
	_ = target.Close()
	endsWith(t, "the client", client, reset)
}

// If the reader stalls, the writer blocks: the relay's buffers are bounded.
func TestRelayKeepsBackPressure(t *testing.T) {
	r, s := stand(t)
	client, target := connect(t, r, s)
	sent := fills(t, client)
	read := make(chan error, 1)
	go func() {
		_, err := io.CopyN(io.Discard, target, int64(sent))
		read <- err
	}()
	if err := <-read; err != nil {
		t.Errorf("after %d accepted bytes: %v", sent, err)
	}
	says(t, client, target, "still here")
}

func TestRelayWithoutTarget(t *testing.T) {
	ports, err := kafka.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	r := relayTo(t, kafka.Loopback(ports[0]))
	if conn, err := net.Dial("tcp", r.Address()); err == nil {
		endsWith(t, "the client", kept(t, conn.(*net.TCPConn)), reset)
	} else if !errors.Is(err, reset) { // dial may already see the reset
		t.Error(err)
	}
	s := serve(t, r.target)
	client, target := connect(t, r, s)
	says(t, client, target, "hello")
}

func TestRelayCloses(t *testing.T) {
	r, s := stand(t)
	client, target := connect(t, r, s)
	says(t, client, target, "hello")
	fills(t, client) // the relay's writer blocks in a write
	r.Close()
	writesUntil(t, "the client", client, reset, brokenPipe)
	if n := len(r.open()); n != 0 {
		t.Errorf("%d connections are open", n)
	}
	r.Close() // again
}

func TestRelayCanNotListen(t *testing.T) {
	r, _ := stand(t)
	if other, err := NewRelay(r.Address(), "127.0.0.1:1", 0); err == nil {
		other.Close()
		t.Error("two relays listen at one address")
	}
}
