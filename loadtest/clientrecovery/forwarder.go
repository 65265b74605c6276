// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/internal/program"
)

const (
	// forwarderIPs is the number of IP addresses at which each forwarder listens.
	forwarderIPs = 3
	// staleClientID marks the connections that get stale metadata.
	staleClientID = "wants-stale-metadata"
)

// forwardedName is the name that a broker advertises on its listeners behind forwarders.
func forwardedName(nodeID int32) string { return fmt.Sprintf("node-%d.kafka.test", nodeID) }

// formerName is the name of a broker in stale metadata. It is as long as forwardedName, and nothing listens there.
func formerName(nodeID int32) string { return fmt.Sprintf("gone-%d.kafka.test", nodeID) }

// seedName is the name of a broker among the bootstrap servers of direct clients. With the advertised name, librdkafka
// would save its bootstrap connection, which it cannot do behind any load balancer or proxy.
func seedName(nodeID int32) string { return fmt.Sprintf("seed-%d.kafka.test", nodeID) }

// delays are how forwarders simulate brokers that are slow or busy.
type delays struct {
	// start is how long a new connection waits.
	start time.Duration
	// turn is how long each new connection makes the later ones wait.
	turn time.Duration
	// response is how long each response waits.
	response time.Duration
}

// entrance has a forwarder in front of each broker. The direct clients and each tiergate have their own entrance,
// so the brokers' connections can be told apart.
type entrance struct {
	// number is the third byte of the entrance's IP addresses.
	number int
	// hosts leads the brokers' names to this entrance.
	hosts *hosts
	// connections counts those that have reached a broker.
	connections atomic.Int64
}

// ip returns one of the addresses of a broker's forwarder.
func (e *entrance) ip(nodeID int32, choice int) string {
	return fmt.Sprintf("127.0.%d.%d", e.number, 10*int(nodeID)+choice)
}

// names returns the brokers' names, each with the chosen address of its forwarder.
func (e *entrance) names(choice int) map[string]string {
	ips := map[string]string{}
	for _, nodeID := range []int32{1, 2} {
		ips[forwardedName(nodeID)] = e.ip(nodeID, choice)
		ips[seedName(nodeID)] = e.ip(nodeID, choice)
		ips[formerName(nodeID)] = e.ip(nodeID, forwarderIPs)
	}
	return ips
}

// openEntrance runs forwarders until the scene ends, for the programs that resolve names with h.
func (s *scene) openEntrance(ctx context.Context, h *hosts) (*entrance, error) {
	e := &entrance{number: len(s.entrances) + 1, hosts: h}
	s.entrances = append(s.entrances, e)
	port := strconv.Itoa(s.cluster.forwardedPorts[s.event.forwarded])

	for _, b := range s.cluster.brokers() {
		f := &forwarder{scene: s, entrance: e, broker: b}
		for choice := range forwarderIPs {
			listener, err := net.Listen("tcp", net.JoinHostPort(e.ip(b.NodeID(), choice), port))
			if err != nil {
				return nil, err
			}
			s.group.Go(func() { f.accept(ctx, listener) })
			s.group.Go(func() {
				<-ctx.Done()
				_ = listener.Close()
			})
		}
	}
	return e, h.set(e.names(0))
}

// forwarder is like a published port of Docker: it accepts a connection, and closes it if the broker is down.
type forwarder struct {
	scene    *scene
	entrance *entrance
	broker   *broker

	mutex sync.Mutex
	// free is when the last connection in the queue has had its turn.
	free time.Time
}

func (f *forwarder) accept(ctx context.Context, listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		f.scene.group.Go(func() { f.forward(ctx, client) })
	}
}

// enqueue returns how long a new connection must wait.
func (f *forwarder) enqueue() time.Duration {
	f.mutex.Lock()
	defer f.mutex.Unlock()

	d := f.scene.delays.Load()
	queued := max(time.Until(f.free), 0)
	f.free = time.Now().Add(queued + d.turn)
	return queued + d.start
}

func (f *forwarder) forward(ctx context.Context, client net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = client.Close() })

	server, err := new(net.Dialer).DialContext(ctx, "tcp", f.broker.ListenerAddress(f.scene.event.forwarded))
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	f.entrance.connections.Add(1)
	if program.Sleep(ctx, f.enqueue()) != nil {
		return
	}

	var stale atomic.Bool
	f.scene.group.Go(func() {
		relay(server, client, func(request []byte) {
			if bytes.Contains(request, []byte(staleClientID)) {
				stale.Store(true)
			}
		})
		_ = server.(*net.TCPConn).CloseWrite()
	})
	relay(client, server, func(response []byte) {
		_ = program.Sleep(ctx, f.scene.delays.Load().response) // If ctx has ended, the write fails.
		if stale.Load() {
			other := 3 - f.broker.NodeID() // A broker is never wrong about itself.
			copy(response, bytes.ReplaceAll(response, []byte(forwardedName(other)), []byte(formerName(other))))
			f.scene.staleResponses.Add(int64(bytes.Count(response, []byte(formerName(other)))))
		}
	})
}

// relay copies bytes until either side fails or ends. visit gets each piece first, and may change it.
func relay(to, from net.Conn, visit func([]byte)) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		visit(buffer[:n])
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}
