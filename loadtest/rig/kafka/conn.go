// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/codec"
)

// maxFrame bounds a response that Conn reads, in bytes.
const maxFrame = 256 << 20

// Conn is a raw client on one TCP connection: it sends any request at any version, pipelined,
// and returns whole response frames.
//
// One goroutine may send while another receives. It does not handle retries, nodes, or errors
// in responses.
type Conn struct {
	conn      net.Conn
	reader    *bufio.Reader
	formatter *kmsg.RequestFormatter

	mu   sync.Mutex
	next int32 // correlation id of the next request
}

// Dial connects to addr. Requests carry clientID. The first correlation id is 1.
func Dial(ctx context.Context, addr, clientID string) (*Conn, error) {
	return DialTLS(ctx, addr, clientID, nil)
}

// DialTLS is Dial with TLS, unless config is nil.
func DialTLS(ctx context.Context, addr, clientID string, config *tls.Config) (*Conn, error) {
	if config == nil {
		return dialWith(ctx, nil, addr, clientID)
	}
	return dialWith(ctx, (&tls.Dialer{Config: config}).DialContext, addr, clientID)
}

// dialWith connects with dial, or with the dialer of package net if that is nil.
func dialWith(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), addr, clientID string) (*Conn, error) {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &Conn{
		conn:      conn,
		reader:    bufio.NewReaderSize(conn, 64*1024),
		formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)),
		next:      1,
	}, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// Frame returns a request as a whole frame with the next correlation id, without sending it. The
// request's version is not changed.
func (c *Conn) Frame(req kmsg.Request) (frame []byte, correlationID int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := c.next
	c.next++
	return c.formatter.AppendRequest(nil, req, id), id
}

// Send sends requests in one write, pipelined, and returns their correlation ids.
func (c *Conn) Send(ctx context.Context, reqs ...kmsg.Request) ([]int32, error) {
	var out []byte
	var ids []int32
	for _, req := range reqs {
		frame, id := c.Frame(req)
		out, ids = append(out, frame...), append(ids, id)
	}
	return ids, c.SendBytes(ctx, out)
}

// SendBytes sends raw bytes.
func (c *Conn) SendBytes(ctx context.Context, b []byte) error {
	deadline, _ := ctx.Deadline() // zero: none
	if err := c.conn.SetWriteDeadline(deadline); err != nil {
		return err
	}
	_, err := c.conn.Write(b)
	return err
}

// Receive returns the next response frame, size field included. io.EOF means that the
// other side closed the connection between two frames.
func (c *Conn) Receive(ctx context.Context) ([]byte, error) {
	defer c.interruptReads(ctx)()
	frame, err := ReadResponse(c.reader, maxFrame)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("no response: %w", ctx.Err())
	}
	return frame, err
}

// Discard reads the next response frame without keeping it. size includes the size field.
func (c *Conn) Discard(ctx context.Context) (correlationID int32, size int, err error) {
	defer c.interruptReads(ctx)()
	head, err := c.reader.Peek(codec.ResponseFixedLen)
	if err != nil {
		return 0, 0, err
	}
	correlationID = codec.ResponseCorrelationID(head)
	size, err = c.reader.Discard(codec.SizeLen + int(codec.Size(head)))
	return correlationID, size, err
}

// interruptReads makes reads fail if ctx ends before stop is called.
func (c *Conn) interruptReads(ctx context.Context) (stop func() bool) {
	// Setting the deadline fails only on a closed connection, where the read fails anyway.
	return context.AfterFunc(ctx, func() { _ = c.conn.SetReadDeadline(time.Unix(1, 0)) })
}

// Request sends one request and returns its decoded response. No other request may be in flight.
func (c *Conn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ids, err := c.Send(ctx, req)
	if err != nil {
		return nil, err
	}
	frame, err := c.Receive(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
	}
	if got := codec.ResponseCorrelationID(frame); got != ids[0] {
		return nil, fmt.Errorf("%s: response with correlation id %[3]d, want %[2]d", kmsg.NameForKey(req.Key()), ids[0], got)
	}
	return DecodeResponse(req.Key(), req.GetVersion(), frame)
}

// ReadResponse is ReadFrame for a response whose size field is at most limit.
func ReadResponse(r io.Reader, limit int32) ([]byte, error) {
	return ReadFrame(r, codec.Limits{Min: codec.ResponseFixedLen - codec.SizeLen, Max: limit})
}

// ReadFrame reads one whole frame, size field included. It checks the size before it allocates the frame.
func ReadFrame(r io.Reader, limits codec.Limits) ([]byte, error) {
	size := make([]byte, codec.SizeLen)
	if _, err := io.ReadFull(r, size); err != nil {
		return nil, err
	}
	if err := limits.Check(size); err != nil {
		return nil, err
	}
	frame := make([]byte, codec.SizeLen+int(codec.Size(size)))
	copy(frame, size)
	if _, err := io.ReadFull(r, frame[codec.SizeLen:]); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, err
	}
	return frame, nil
}

// DecodeResponse decodes a whole response frame of an API at a version. Trailing bytes are an
// error. ApiVersions never has a tag section in its header, and its UNSUPPORTED_VERSION responses
// have the form of version 0 for every requested version (KIP-511).
func DecodeResponse(key, version int16, frame []byte) (kmsg.Response, error) {
	resp := kmsg.ResponseForKey(key)
	if resp == nil {
		return nil, fmt.Errorf("unknown API key %d", key)
	}
	if key == int16(kmsg.ApiVersions) && len(frame) >= codec.ResponseFixedLen+2 &&
		int16(binary.BigEndian.Uint16(frame[codec.ResponseFixedLen:])) == kerr.UnsupportedVersion.Code {
		version = 0
	}
	resp.SetVersion(version)
	header := codec.Classic
	if resp.IsFlexible() && key != int16(kmsg.ApiVersions) {
		header = codec.Flexible
	}
	body, err := codec.ResponseBody(frame, header)
	if err == nil {
		err = resp.ReadFrom(frame[body:])
	}
	if err == nil {
		if again := resp.AppendTo(nil); len(again) != len(frame)-body {
			err = fmt.Errorf("%d bytes decode to something of %d bytes", len(frame)-body, len(again))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s response v%d: %w: %x", kmsg.NameForKey(key), version, err, frame)
	}
	return resp, nil
}

// SASLHandshake is the version of SaslHandshake, which decides how tokens are framed.
type SASLHandshake int16

const (
	// SASLHandshakeV0 is followed by raw tokens, which have only a size field (KIP-43). Kafka 4.0 has removed it
	// (KIP-896).
	SASLHandshakeV0 SASLHandshake = 0
	// SASLHandshakeV1 is followed by SaslAuthenticate requests (KIP-152).
	SASLHandshakeV1 SASLHandshake = 1
)

// Authenticate authenticates the connection, or authenticates it again. It returns the lifetime of the session, or 0 if
// that is unlimited or unknown.
func (c *Conn) Authenticate(ctx context.Context, as SASLHandshake, mechanism sasl.Mechanism) (time.Duration, error) {
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = int16(as), mechanism.Name()
	resp, err := c.Request(ctx, handshake)
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.SASLHandshakeResponse).ErrorCode)
	}
	if err != nil {
		return 0, fmt.Errorf("SaslHandshake v%d for %s: %w", as, mechanism.Name(), err)
	}
	session, token, err := mechanism.Authenticate(ctx, "")
	var lifetime time.Duration
	for done := false; err == nil && (!done || len(token) > 0); {
		var challenge []byte
		if as == SASLHandshakeV0 {
			challenge, err = c.rawToken(ctx, token)
		} else {
			challenge, lifetime, err = c.token(ctx, token)
		}
		token = nil
		if err == nil && !done {
			done, token, err = session.Challenge(challenge)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("%s after SaslHandshake v%d: %w", mechanism.Name(), as, err)
	}
	return lifetime, nil
}

// rawToken sends a token and returns the next one.
func (c *Conn) rawToken(ctx context.Context, token []byte) ([]byte, error) {
	if err := c.SendBytes(ctx, append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...)); err != nil {
		return nil, err
	}
	defer c.interruptReads(ctx)()
	size := make([]byte, 4)
	if _, err := io.ReadFull(c.reader, size); err != nil {
		return nil, fmt.Errorf("no response to a token: %w", err)
	}
	n := binary.BigEndian.Uint32(size)
	if n > maxFrame {
		return nil, fmt.Errorf("token of %d bytes", n)
	}
	response := make([]byte, n)
	_, err := io.ReadFull(c.reader, response)
	return response, err
}

// token sends a token in a SaslAuthenticate request.
func (c *Conn) token(ctx context.Context, token []byte) (challenge []byte, lifetime time.Duration, err error) {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = 2, token
	resp, err := c.Request(ctx, req)
	if err != nil {
		return nil, 0, err
	}
	response := resp.(*kmsg.SASLAuthenticateResponse)
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		if m := response.ErrorMessage; m != nil {
			err = fmt.Errorf("%w (%s)", err, *m)
		}
		return nil, 0, err
	}
	return response.SASLAuthBytes, time.Duration(response.SessionLifetimeMillis) * time.Millisecond, nil
}
