// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package tcp has what is the same for connections of clients and connections to brokers.
package tcp

import (
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"
)

// KeepAlive notices a broker that is gone without an error after a minute, and keeps
// what is between (cloud balancers drop silently after 4 minutes) from forgetting
// the connection. See librdkafka#2845, #3109.
func KeepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 10 * time.Second, Count: 3}
}

// ClientKeepAlive is KeepAlive for a client's connection. It survives an outage of the network for as long as a broker
// keeps an idle connection, which is 10 minutes.
func ClientKeepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 30 * time.Second, Count: 20}
}

// shortages are what the kernel says when this machine lacks something for one more
// connection: a descriptor of the process or of the machine, a local port towards the
// broker's address (connect(2), EADDRNOTAVAIL), memory.
var shortages = []error{syscall.EMFILE, syscall.ENFILE, syscall.EADDRNOTAVAIL, syscall.ENOBUFS, syscall.ENOMEM}

// LocalShortage reports whether this machine lacked something for one more connection.
func LocalShortage(err error) bool {
	var resolving *net.DNSError // keeps only the text of what went wrong with its sockets
	text := errors.As(err, &resolving)
	return slices.ContainsFunc(shortages, func(s error) bool {
		return errors.Is(err, s) || text && strings.Contains(resolving.Err, s.Error())
	})
}
