// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package krb5

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/messages"
)

const (
	// headStart is how long a KDC may be silent before the next one gets the request too, as in MIT Kerberos.
	// With many KDCs it is shorter, so that the last one is tried within lastStart.
	headStart, lastStart = time.Second, 4 * time.Second
	// resendEvery is the time between two datagrams of one request.
	resendEvery = 2 * time.Second
	// maxKDCs bounds the KDCs of a realm, and maxAddresses the addresses of one.
	maxKDCs, maxAddresses = 32, 8
	// maxDatagram and maxResponse bound a response. One of Active Directory for a user in 1,000 groups has 48 KiB.
	maxDatagram, maxResponse = 64 << 10, 1 << 20
)

// endpoint is one way to a KDC.
type endpoint struct{ network, host, port string }

func (e endpoint) String() string { return e.network + "/" + net.JoinHostPort(e.host, e.port) }

// resolver is a net.Resolver.
type resolver interface {
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
	LookupHost(ctx context.Context, host string) ([]string, error)
}

// transport sends requests to the KDCs of a realm (RFC 4120, section 7.2).
type transport struct {
	resolver resolver
	// responsive is the endpoint that responded last. It is tried first, so that a silent KDC costs its head start
	// only once.
	responsive endpoint
}

// kdcs returns the endpoints of a realm in the order to try them: all with the preferred network, then all with the other.
func (t *transport) kdcs(ctx context.Context, c *config, realm string, size int) ([]endpoint, error) {
	networks := []string{"udp", "tcp"}
	if size > c.udpLimit(realm) {
		slices.Reverse(networks)
	}
	entries := words(c.root.at("realms", realm, "kdc").values...)
	if found := endpoints(entries, networks); len(found) > 0 {
		return found, nil
	}
	if len(entries) > 0 {
		return nil, fmt.Errorf("%s has only the kdc %q for the realm %q, which is not supported: want HOST or HOST:PORT",
			c.name, entries[0], realm)
	}
	problem := fmt.Sprintf("%s has no kdc for the realm %q", c.name, realm)
	if !c.isOff("dns_lookup_kdc") && (c.isOn("dns_lookup_kdc") || !c.isOff("dns_fallback")) {
		var found []endpoint
		for _, network := range networks {
			_, records, _ := t.resolver.LookupSRV(ctx, "kerberos", network, realm+".") // sorted by priority and weight
			for _, r := range records[:min(len(records), maxKDCs)] {
				if r.Target != "." {
					found = append(found, endpoint{network, r.Target, strconv.Itoa(int(r.Port))})
				}
			}
		}
		if len(found) > 0 {
			return found, nil
		}
		problem += ", and DNS names none"
	}
	if known := c.realms(); len(known) > 0 {
		problem += fmt.Sprintf("; its realms are %q", known)
	}
	return nil, errors.New(problem)
}

// endpoints parses the values of kdc. It leaves out HTTPS proxies and Unix sockets.
func endpoints(entries, networks []string) (found []endpoint) {
	for _, network := range networks {
		for _, entry := range entries[:min(len(entries), maxKDCs)] {
			entry = strings.TrimPrefix(entry, network+"/") // Heimdal's form for one network
			host, port, err := net.SplitHostPort(entry)
			if err != nil {
				host = strings.Trim(entry, "[]")
			}
			if e := (endpoint{network, host, cmp.Or(port, "88")}); host != "" && !strings.Contains(entry, "/") && !slices.Contains(found, e) {
				found = append(found, e)
			}
		}
	}
	return found
}

// send returns the first response of any KDC. An error response is a *refusal.
func (t *transport) send(ctx context.Context, kdcs []endpoint, request []byte) ([]byte, error) {
	if i := slices.Index(kdcs, t.responsive); i > 0 {
		kdcs = slices.Concat(kdcs[i:i+1], kdcs[:i], kdcs[i+1:])
	}
	winner, response, faults := race(ctx, len(kdcs), func(ctx context.Context, i int) ([]byte, error) {
		return t.sendToHost(ctx, kdcs[i], request)
	})
	if response == nil {
		var texts []string
		for i, err := range faults[:min(len(faults), maxListed)] {
			texts = append(texts, fmt.Sprintf("%v: %s", kdcs[i], reason(err)))
		}
		return nil, fmt.Errorf("no response of the KDC (%s)", strings.Join(texts, "; "))
	}
	t.responsive = kdcs[winner]
	if refused := refusalIn(response); refused != nil {
		return nil, refused
	}
	return response, nil
}

// reason is the text of a network error, without the addresses in front of it.
func reason(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	if errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled) || os.IsTimeout(err) {
		return "silent"
	}
	return err.Error()
}

// race starts n attempts in order. Each attempt starts when an earlier one has failed or has used up its head
// start. race returns the first response or, if there is none, the errors of the attempts that it started. All
// attempts have ended when it returns.
func race(
	ctx context.Context, n int, attempt func(ctx context.Context, i int) ([]byte, error),
) (winner int, response []byte, faults []error) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		i        int
		response []byte
		err      error
	}
	results := make(chan result, n)
	for ended := 0; ; {
		var next <-chan time.Time
		if i := len(faults); i == 0 || i < n && ctx.Err() == nil {
			faults, next = append(faults, nil), time.After(min(headStart, lastStart/time.Duration(n)))
			running.Go(func() {
				response, err := attempt(ctx, i)
				results <- result{i, response, err}
			})
		}
		if ended == len(faults) {
			return 0, nil, faults
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.i, r.response, nil
			}
			faults[r.i], ended = r.err, ended+1
		case <-next:
		}
	}
}

// sendToHost tries all addresses of a name, which can be that of a whole domain's controllers.
func (t *transport) sendToHost(ctx context.Context, e endpoint, request []byte) ([]byte, error) {
	addresses := []string{e.host}
	if _, notIP := netip.ParseAddr(e.host); notIP != nil {
		var err error
		if addresses, err = t.resolver.LookupHost(ctx, e.host); len(addresses) == 0 {
			return nil, cmp.Or(err, errors.New("it has no address"))
		}
	}
	_, response, faults := race(ctx, min(len(addresses), maxAddresses), func(ctx context.Context, i int) ([]byte, error) {
		return sendTo(ctx, endpoint{e.network, addresses[i], e.port}, request)
	})
	return response, cmp.Or(faults...)
}

func sendTo(ctx context.Context, e endpoint, request []byte) (response []byte, err error) {
	conn, err := new(net.Dialer).DialContext(ctx, e.network, net.JoinHostPort(e.host, e.port))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if e.network == "udp" {
		response, err = overUDP(conn, request)
	} else {
		response, err = overTCP(conn, request)
	}
	if err != nil {
		return nil, err
	}
	const asReply, tgsReply = 0x6b, 0x6d // the tags of ASN.1
	switch refused := refusalIn(response); {
	case refused == nil && (len(response) == 0 || response[0] != asReply && response[0] != tgsReply):
		return nil, errNotKerberos
	case refused != nil && (refused.ErrorCode == errorcode.KRB_ERR_RESPONSE_TOO_BIG || refused.ErrorCode == errorcode.KDC_ERR_SVC_UNAVAILABLE):
		return nil, refused // another endpoint can do better
	}
	return response, nil
}

var errNotKerberos = errors.New("its response is not Kerberos")

func overUDP(conn net.Conn, request []byte) ([]byte, error) {
	response := make([]byte, maxDatagram)
	for {
		if _, err := conn.Write(request); err != nil {
			return nil, err
		}
		if err := conn.SetReadDeadline(time.Now().Add(resendEvery)); err != nil {
			return nil, err
		}
		if n, err := conn.Read(response); !errors.Is(err, os.ErrDeadlineExceeded) {
			return slices.Clone(response[:n]), err
		}
	}
}

func overTCP(conn net.Conn, request []byte) ([]byte, error) {
	length := binary.BigEndian.AppendUint32(nil, uint32(len(request))) //nolint:gosec // a few KiB
	if _, err := conn.Write(append(length, request...)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxResponse {
		return nil, errNotKerberos
	}
	response := make([]byte, size)
	_, err := io.ReadFull(conn, response)
	return response, err
}

// refusalIn returns the KRB-ERROR that a response is, or nil.
func refusalIn(response []byte) *refusal {
	var e messages.KRBError
	if guarded(func() error { return e.Unmarshal(response) }) != nil {
		return nil
	}
	return &refusal{KRBError: e}
}
