// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
)

// relay forwards connections, and can delay the response to a ListOffsets request, or those to every Fetch.
type relay struct {
	next atomic.Pointer[delay]
	// lag is the time.Duration of every Fetch.
	lag atomic.Int64
}

type delay struct{ began, released chan struct{} }

// startRelay returns a relay to a target, and its address.
func startRelay(t *testing.T, target string) (*relay, string, error) {
	ports, err := kafka.FreePorts(1)
	if err != nil {
		return nil, "", err
	}
	listener, err := net.Listen("tcp", kafka.Loopback(ports[0]))
	if err != nil {
		return nil, "", err
	}
	t.Cleanup(func() { listener.Close() })
	r := new(relay)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go r.serve(client, target)
		}
	}()
	return r, listener.Addr().String(), nil
}

// delayListOffsets delays the response to the next ListOffsets request until release is called.
// delayed is closed when the relay has that response.
func (r *relay) delayListOffsets() (delayed <-chan struct{}, release func()) {
	d := &delay{make(chan struct{}), make(chan struct{})}
	r.next.Store(d)
	return d.began, sync.OnceFunc(func() { close(d.released) })
}

// serve relies on followers having one request in flight.
func (r *relay) serve(client net.Conn, target string) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	var pending atomic.Pointer[delay]
	var fetches atomic.Bool
	go func() {
		defer server.Close()
		forward(server, client, func(request []byte) {
			if fetches.Store(codec.RequestKey(request) == codec.KeyFetch); codec.RequestKey(request) == codec.KeyListOffsets {
				pending.Store(r.next.Swap(nil))
			}
		})
	}()
	forward(client, server, func([]byte) {
		if fetches.Load() {
			time.Sleep(time.Duration(r.lag.Load())) //nolint:forbidigo // It simulates a lagging follower.
		}
		if d := pending.Swap(nil); d != nil {
			close(d.began)
			<-d.released
		}
	})
}

// forward copies frames until an error, and calls before with each.
func forward(to io.Writer, from io.Reader, before func(frame []byte)) {
	for {
		frame := make([]byte, codec.SizeLen)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, codec.Size(frame))...)
		if _, err := io.ReadFull(from, frame[codec.SizeLen:]); err != nil {
			return
		}
		before(frame)
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}
