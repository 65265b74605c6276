// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package raw sends and receives Kafka frames as fast as one thread can, so that the other cores are left to the proxy
// under test. It runs only on Linux.
//
//   - Generator keeps requests in flight on its connections. They are Fetch 11, Produce 9, ListOffsets 9 and
//     Metadata 12, with client ids and correlation ids.
//   - StartServer starts the server in a separate process. The server also responds to ApiVersions, so that a proxy's
//     own clients accept it as a broker.
//   - Both sides send prepared frames, and discard large frames inside the kernel (recv(2) with MSG_TRUNC). With
//     Load.Compare, the generator compares every byte of the responses instead.
//
// The package also has Copy, the simplest possible proxy in Go, which other proxies are compared with.
package raw

import (
	"crypto/tls"
	"time"
)

// Exchange is the shape of a request and its response.
type Exchange struct {
	// Key is the API key: Fetch, Produce, ListOffsets or Metadata.
	Key int16
	// Request and Response are the lengths of frames, in bytes.
	Request, Response int
}

// upload reports whether the bulk of the bytes goes to the broker.
func (x Exchange) upload() bool { return x.Request > x.Response }

// Load is what a Generator does.
type Load struct {
	Exchange
	// Pipeline is how many requests of a connection are in flight.
	Pipeline int
	// Rate is how many requests all connections together send in a second, up to a million and only
	// without TLS; 0: as many as possible.
	Rate float64
	// Compare compares every byte of the responses.
	Compare bool
	// TLS is the clients' configuration; nil: plain TCP.
	TLS *tls.Config
	// Arrived is called when bytes of the larger direction have arrived and their exchange is not
	// complete; Done when it is, with the rest of the bytes. With TLS, several goroutines call them.
	Arrived func(at time.Time, bytes int)
	Done    func(from, to time.Time, bytes int)
}
