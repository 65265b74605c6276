// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"tiergate/internal/output"
	"tiergate/internal/tcp"
	"tiergate/upstream/dialed"
)

// Own reports whether this process itself listens on an address. Such an address is never dialed: the connection
// would lead back into tiergate, which would dial the same address again, until no descriptor is left. If the
// address is a direct listener of the same cluster, route is the host:port of the broker behind it, and that broker
// is dialed instead. Own is called concurrently, for every address that a name resolves to.
type Own func(at netip.AddrPort) (route string, own bool)

// withoutRoutes is like own, but returns no route. It is used for an address that a route led to, where a second
// route would be a loop.
func (own Own) withoutRoutes(at netip.AddrPort) (string, bool) {
	_, is := own(at)
	return "", is
}

// ownAddressError is a dial that would have led back into this process.
type ownAddressError struct{}

func (ownAddressError) Error() string { return "tiergate itself listens on this address" }

// sparePortError is a failed dial of a node that may not exist.
type sparePortError struct {
	error
	requested func()
}

var _ dialed.SparePortError = sparePortError{}

func (e sparePortError) Unwrap() error { return e.error }
func (e sparePortError) Requested()    { e.requested() }

// DialError is in the tree of the error of a failed dial.
type DialError interface {
	error
	// LocalShortage reports whether this machine lacked a descriptor, a local port or memory.
	LocalShortage() bool
	// Reported reports whether the cause was logged already: see Own.
	Reported() bool
}

var _, _ DialError = (*dialError)(nil), (*errorList)(nil)

// attempt is a failed attempt to reach one address.
type attempt struct {
	address string
	err     error
}

// dialError says which addresses were tried and why each failed.
type dialError struct {
	address string // as configured or advertised by a broker
	tried   []attempt
}

func failedAt(address string, err error) error {
	return &dialError{address: address, tried: []attempt{{address, err}}}
}

func (e *dialError) Error() string {
	var text strings.Builder
	text.WriteString(e.address)
	for i, a := range e.tried {
		switch {
		case len(e.tried) == 1 && a.address == e.address:
			text.WriteString(": ")
		case i == 0:
			text.WriteString(": " + a.address + ": ")
		default:
			text.WriteString("; " + a.address + ": ")
		}
		text.WriteString(reason(a.err))
	}
	return text.String()
}

func (e *dialError) Unwrap() []error {
	errs := make([]error, len(e.tried))
	for i, a := range e.tried {
		errs[i] = a.err
	}
	return errs
}

// reason is the text of err without the operation and addresses that net puts
// before it.
func reason(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err.Error()
	}
	return err.Error()
}

// listed joins errs on one line.
func listed(errs []error) error {
	return &errorList{slices.DeleteFunc(errs, func(e error) bool { return e == nil })}
}

type errorList struct{ errs []error }

func (l *errorList) Error() string { return output.Join(l.errs, "; ", error.Error) }

func (l *errorList) Unwrap() []error { return l.errs }

// LocalShortage reports whether this machine, and not the broker, is why every attempt
// failed.
func (e *dialError) LocalShortage() bool {
	return !slices.ContainsFunc(e.tried, func(a attempt) bool { return !tcp.LocalShortage(a.err) })
}

// Reported reports whether the log has said already that tiergate's own address is not
// dialed, and nothing else went wrong.
func (e *dialError) Reported() bool {
	return !slices.ContainsFunc(e.tried, func(a attempt) bool { return !errors.As(a.err, new(ownAddressError)) })
}

// LocalShortage reports whether a shortage on this machine caused all errors in the list.
func (l *errorList) LocalShortage() bool { return all(l.errs, isShortage) }

// Reported reports whether all errors in the list were already logged.
func (l *errorList) Reported() bool { return all(l.errs, isReported) }

func all(errs []error, is func(error) bool) bool {
	return len(errs) > 0 && !slices.ContainsFunc(errs, func(err error) bool { return !is(err) })
}

func isShortage(err error) bool {
	var says DialError
	return errors.As(err, &says) && says.LocalShortage()
}

func isReported(err error) bool {
	var says DialError
	return errors.As(err, &says) && says.Reported()
}

// maxNoted bounds the addresses in memory that a line was logged for: brokers may
// advertise ever new ones.
const maxNoted = 1000

// noted are addresses that a line was logged for.
type noted struct {
	mu sync.Mutex
	at map[string]struct{}
}

// first reports whether address is new, and remembers it. Once maxNoted addresses are remembered, it always returns
// false.
func (n *noted) first(address string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.at[address]; known || len(n.at) >= maxNoted {
		return false
	}
	if n.at == nil {
		n.at = map[string]struct{}{}
	}
	n.at[address] = struct{}{}
	return true
}
