// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package raw

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
)

// Copy is the simplest proxy in Go: two goroutines with io.Copy for each client, which splice
// where both ends are plain TCP.
type Copy struct {
	// Listen and Broker are host:port.
	Listen, Broker string
	// Certificate is a file with certificate and key, if clients use TLS.
	Certificate string
}

// Command returns the command that runs the proxy as a process of its own; see Main.
func (c Copy) Command() (*exec.Cmd, error) { return child("copy", c.Listen, c.Broker, c.Certificate) }

// serve serves until ctx ends.
func (c Copy) serve(ctx context.Context) error {
	var config *tls.Config
	if c.Certificate != "" {
		pair, err := tls.LoadX509KeyPair(c.Certificate, c.Certificate)
		if err != nil {
			return err
		}
		config = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS13}
	}
	listener, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for {
		client, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("accept: %w", err)
		}
		if config != nil {
			client = tls.Server(client, config)
		}
		go copyBoth(client, c.Broker)
	}
}

// copyBoth joins a client with the broker until one of them ends.
func copyBoth(client net.Conn, broker string) {
	defer client.Close()
	upstream, err := net.Dial("tcp", broker)
	if err != nil {
		return
	}
	defer upstream.Close()
	ended := make(chan struct{}, 2)
	for _, pair := range [][2]net.Conn{{client, upstream}, {upstream, client}} {
		go func() {
			// How a connection ends is of no interest here.
			_, _ = io.Copy(pair[0], pair[1])
			ended <- struct{}{}
		}()
	}
	<-ended
}
