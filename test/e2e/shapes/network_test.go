// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package shapes

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// path is what lies between tiergate and the brokers.
type path int

const (
	straight path = iota
	// forwarder has a port for each broker. It accepts first, and closes if the broker refuses.
	forwarder
	// router has one address for all brokers, and tells them apart by the server name of TLS.
	router
	// connectTo has brokers whose advertised addresses lead nowhere.
	connectTo
)

// tlsEnd is where TLS ends.
type tlsEnd int

const (
	noTLS tlsEnd = iota
	atBroker
	atForwarder
)

type shape struct {
	name string
	path path
	tls  tlsEnd
	sasl bool
	// noLogin leaves out upstream.sasl, so tiergate's own client gets no further than ApiVersions.
	noLogin bool
}

func (c *cell) freePorts(n int) []int {
	ports, err := kafka.FreePorts(n)
	stand.Must(c.t, err)
	return ports
}

func (c *cell) freeAddress() string { return kafka.Loopback(c.freePorts(1)[0]) }

// buildNetwork gives each broker its two places, and starts what leads there.
func (c *cell) buildNetwork() {
	routerPort := c.freePorts(1)[0]
	routes := map[string]string{}
	for id, b := range c.brokers {
		for i := range b.places {
			bound := c.freeAddress()
			p := place{advertised: bound, dialed: bound, bound: bound}
			name := fmt.Sprintf("broker-%d-%d.kafka.test", id, i)
			switch c.shape.path {
			case straight:
			case forwarder:
				p.dialed = c.freeAddress()
				p.advertised = p.dialed
				listen(c.t, p.dialed, func(conn net.Conn) { c.forward(conn, bound) })
			case router:
				p.dialed = kafka.Loopback(routerPort)
				p.advertised = fmt.Sprintf("%s:%d", name, routerPort)
				routes[name] = bound
			case connectTo:
				p.advertised = name + ":9092"
			}
			b.places[i] = p
		}
	}
	if c.shape.path == router {
		listen(c.t, kafka.Loopback(routerPort), func(conn net.Conn) {
			name, hello := serverName(conn)
			relay(conn, hello, routes[name])
		})
	}
}

func (c *cell) forward(conn net.Conn, to string) {
	if c.shape.tls == atForwarder {
		secured := tls.Server(conn, c.serverTLS)
		defer secured.Close()
		if secured.Handshake() != nil {
			return
		}
		conn = secured
	}
	relay(conn, nil, to)
}

// relay sends first, and then copies in both directions until one ends.
func relay(conn net.Conn, first []byte, to string) {
	broker, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer broker.Close()
	go func() {
		io.Copy(broker, io.MultiReader(bytes.NewReader(first), conn))
		broker.Close()
	}()
	io.Copy(conn, broker)
}

// overheard is a connection that keeps what is read, and sends nothing.
type overheard struct {
	net.Conn
	read bytes.Buffer
}

func (o *overheard) Read(b []byte) (int, error) { return io.TeeReader(o.Conn, &o.read).Read(b) }
func (*overheard) Write(b []byte) (int, error)  { return len(b), nil }

// serverName reads a ClientHello.
func serverName(conn net.Conn) (name string, hello []byte) {
	o := &overheard{Conn: conn}
	tls.Server(o, &tls.Config{GetConfigForClient: func(info *tls.ClientHelloInfo) (*tls.Config, error) {
		name = info.ServerName
		return nil, errors.New("only the name is needed")
	}}).Handshake()
	return name, o.read.Bytes()
}
