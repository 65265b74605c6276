// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/netns"
	"tiergate/test/kit/stand"
)

// link is what a route's packets cross: loopback, or a veth pair with an MTU.
type link struct {
	mtu int
	tls bool
}

var loopback = link{}

func (l link) String() string {
	name := "loopback"
	if l.mtu != 0 {
		name = fmt.Sprintf("veth %d", l.mtu)
	}
	if l.tls {
		name += ", TLS"
	}
	return name
}

// target is what stands between the clients and the broker.
type target struct {
	name string
	// binary and limits are set for a tiergate, and relay is the program of another proxy.
	binary, limits string
	relay          string
	work           gate.Work
}

var (
	direct = target{name: "direct"}
	// HAProxy needs the least CPU time if it splices, and the least socket memory if it copies, which is its default.
	haproxySplicing     = target{name: "HAProxy, splicing", relay: gate.HAProxy}
	haproxyCopying      = target{name: "HAProxy, copying", relay: gate.HAProxy, work: gate.Work{Small: true}}
	haproxyForProducers = target{name: "HAProxy, splicing", relay: gate.HAProxy, work: gate.Work{Spliced: true}}
	bareRelay           = target{name: "bare relay", relay: gate.Splice}
)

func thisBuild() target { return target{name: "tiergate", binary: stand.Binary(), limits: *limits} }

// baselines returns the builds that -baseline names.
func baselines() (all []target) {
	for _, binary := range strings.FieldsFunc(*baseline, func(r rune) bool { return r == ',' }) {
		all = append(all, target{name: "baseline " + filepath.Base(binary), binary: binary, limits: "{}"})
	}
	return all
}

// route leads clients to the broker. With veth, the proxy has a namespace of its own, so that both of its
// connections cross the link. On a direct route, the clients are in that namespace instead.
type route struct {
	link   link
	target target
	// namespace is nil on loopback. host is the address in it.
	namespace *netns.Namespace
	host      string
	// address is what clients connect to.
	address string
	tls     *tls.Config
	// pid is the proxy's process, or 0.
	pid int
}

func (r *route) String() string { return fmt.Sprintf("%s (%v)", r.target.name, r.link) }

// vethPairs counts the pairs that were made, each of which has its own address.
var vethPairs int

func newRoute(t *testing.T, b *broker, l link, through target) *route {
	r := &route{link: l, target: through, host: home, address: b.address}
	if l.mtu != 0 {
		r.addVeth(t)
	}
	if l.tls {
		r.address = b.tlsAddress
		r.tls = &tls.Config{RootCAs: b.ca.Pool(), ServerName: home}
	}
	switch {
	case through.relay != "":
		r.startRelay(t)
	case through.binary != "":
		r.startTiergate(t, b)
	}
	return r
}

func (r *route) addVeth(t *testing.T) {
	vethPairs++
	r.namespace = must(netns.New())
	t.Cleanup(r.namespace.Close)
	r.host = fmt.Sprintf("192.0.2.%d", 1+vethPairs)
	name := fmt.Sprintf("veth%d", vethPairs)
	must(r.namespace.Run(
		fmt.Sprintf("ip link add eth0 mtu %d type veth peer name %s mtu %[1]d netns %[3]d", r.link.mtu, name, os.Getpid()),
		"ip address add "+r.host+"/24 dev eth0",
		"ip link set eth0 up",
	))
	output(t, nil, "ip", "link", "set", name, "up")
	output(t, nil, "ip", "route", "add", r.host, "dev", name, "src", home)
}

func (r *route) freeAddress() string {
	return net.JoinHostPort(r.host, strconv.Itoa(must(kafka.FreePorts(1))[0]))
}

// inNamespace returns the path of a program that runs the given one in the route's namespace, with the same name and pid.
func (r *route) inNamespace(t *testing.T, program string) string {
	if r.namespace == nil {
		return program
	}
	path := filepath.Join(t.TempDir(), filepath.Base(program))
	script := fmt.Sprintf("#!/bin/sh\nexec %s '%s' \"$@\"\n", strings.Join(r.namespace.Prefix(), " "), program)
	check(t, os.WriteFile(path, []byte(script), 0o700))
	return path
}

// startRelay puts HAProxy or the bare relay in front of the route's address. Both pass TLS through. Only HAProxy can run
// in a namespace.
func (r *route) startRelay(t *testing.T) {
	check(t, gate.Missing(gate.HAProxy))
	path := os.Getenv("PATH")
	t.Setenv("PATH", filepath.Dir(r.inNamespace(t, must(exec.LookPath(gate.HAProxy))))+":"+path)
	defer t.Setenv("PATH", path)
	relay := gate.Relay{
		Program: r.target.relay, Work: r.target.work, Threads: 2,
		Listen: r.freeAddress(), Broker: r.address, Folder: t.TempDir(), Stderr: os.Stderr,
	}
	process := must(relay.Start(t.Context()))
	t.Cleanup(process.Kill)
	r.address, r.pid = relay.Listen, process.PID()
}

// startTiergate puts tiergate in front of the route's address. With TLS, it has TLS on both sides.
func (r *route) startTiergate(t *testing.T, b *broker) {
	var upstreamTLS, listenerTLS string
	if r.link.tls {
		upstreamTLS = fmt.Sprintf(", tls: {ca_file: %q}", b.caFile)
		listenerTLS = fmt.Sprintf(", tls: {cert_file: %q, key_file: %[1]q}", b.keyStore)
	}
	listen := r.freeAddress()
	config := fmt.Sprintf("upstream: {bootstrap_servers: [%q]%s}\n", r.address, upstreamTLS) +
		fmt.Sprintf("listeners: [{name: clients, direct: {%q: %q}%s}]\n", listen, r.address, listenerTLS) +
		fmt.Sprintf("limits: %s\n", r.target.limits)
	options := gate.Options{Binary: r.inNamespace(t, r.target.binary), Folder: t.TempDir(), Config: config, Admin: r.freeAddress()}
	g, err := gate.Start(t.Context(), options)
	check(t, err)
	t.Cleanup(func() {
		g.Kill()
		if t.Failed() {
			t.Logf("the log of %v:\n%s", r, g.LogTail())
		}
	})
	r.address, r.pid = listen, g.Process().PID()
}

var (
	// likeJava gives sockets the 64 KiB that are the default of receive.buffer.bytes in Java's consumer.
	likeJava = net.Dialer{Control: func(_, _ string, conn syscall.RawConn) (err error) {
		controlErr := conn.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 64<<10) })
		return errors.Join(controlErr, err)
	}}
	// autotuned leaves the buffers to the kernel, as librdkafka and franz-go do. After such a socket has been
	// read quickly, it may take a whole response during a pause, and leave the proxy nothing to hold.
	autotuned = net.Dialer{}
)

// connect opens n connections with the receive buffer of Java's consumer.
func (r *route) connect(t *testing.T, n int) []*client { return r.connectWith(t, n, likeJava) }

func (r *route) connectWith(t *testing.T, n int, dialer net.Dialer) []*client {
	clients := make([]*client, n)
	for i := range clients {
		var conn net.Conn
		dial := func() { conn = must(dialer.DialContext(t.Context(), "tcp", r.address)) }
		if r.target == direct && r.namespace != nil {
			check(t, r.namespace.Do(dial))
		} else {
			dial()
		}
		t.Cleanup(func() { conn.Close() })
		check(t, conn.SetDeadline(time.Now().Add(10*time.Minute)))
		clients[i] = &client{conn: conn, route: r, buffer: make([]byte, 64<<10)}
		if r.tls != nil {
			secure := tls.Client(conn, r.tls)
			check(t, secure.HandshakeContext(t.Context()))
			clients[i].conn = secure
		}
	}
	return clients
}
