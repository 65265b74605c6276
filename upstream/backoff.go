// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	firstPause = 100 * time.Millisecond
	maxPause   = time.Second
	// Once manyFailures addresses are remembered, those that nobody has dialed for forgetAfter are dropped. They
	// belong to former brokers.
	manyFailures = 256
	forgetAfter  = time.Minute
)

// failures remembers for a short time which addresses could not be reached.
//
// When a broker goes down, all its clients reconnect at once and repeatedly, and each new session dials. Without
// this memory, each dial to a silent host would hold a descriptor and a goroutine for a whole DialTimeout. The
// service client and the bootstrap dials would each wait for the same dead address too. These rules avoid that:
//
//   - After a failure, dials to the address fail at once for 100 ms. The pause doubles with each failure, up to 1
//     s, so a broker that is back is tried within a second.
//   - After the pause, one dial goes out as a probe. Other dials wait for the probe. They share its failure, or
//     dial themselves if it succeeds. So the address gets one SYN a second instead of thousands.
//   - An address without a failure is dialed freely, and a success clears all its failures.
//
// A dial is not remembered as a failure if the caller cancelled it, or if this machine ran out of a resource,
// because neither says anything about the address. Nor is a refusal to dial one of this process's own addresses,
// which costs nothing.
type failures struct {
	now func() time.Time

	mu        sync.Mutex
	byAddress map[string]*failure
}

type failure struct {
	pause time.Duration
	until time.Time     // refused from memory before this
	err   error         // why
	probe chan struct{} // not nil while one dial tries again; closed when it has ended
}

func newFailures(now func() time.Time) *failures {
	return &failures{now: now, byAddress: make(map[string]*failure)}
}

// guard dials address, or refuses to.
func (f *failures) guard(ctx context.Context, address string, dial func() (net.Conn, error)) (net.Conn, dialResult, error) {
	var mine chan struct{} // not nil: this dial is the probe
	for {
		other, own, err := f.admit(address)
		if err != nil {
			return nil, dialRemembered, err
		}
		if other == nil {
			mine = own
			break
		}
		select {
		case <-other:
		case <-ctx.Done():
			return nil, dialGaveUp, fmt.Errorf("%s: %w", address, ctx.Err())
		}
	}
	defer f.endProbe(address, mine)
	conn, err := dial()
	switch {
	case err == nil:
		f.forget(address)
		return conn, dialConnected, nil
	case ctx.Err() != nil:
		return nil, dialGaveUp, err
	case isReported(err):
		return nil, dialOwn, err
	case isShortage(err):
		return nil, dialShortage, err
	default:
		f.remember(address, err)
		return nil, dialFailed, err
	}
}

// admit decides whether the caller may dial address. It returns an error during the pause after a failure. If
// another dial is probing the address, the caller must wait for other. Otherwise the caller dials. If own is not
// nil, that dial is the probe, and the caller must call endProbe.
func (f *failures) admit(address string) (other <-chan struct{}, own chan struct{}, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	failed, ok := f.byAddress[address]
	switch {
	case !ok:
		return nil, nil, nil
	case f.now().Before(failed.until):
		return nil, nil, fmt.Errorf("%w (not retried for %v)", failed.err, failed.pause)
	case failed.probe != nil:
		return failed.probe, nil, nil
	default:
		failed.probe = make(chan struct{})
		return nil, failed.probe, nil
	}
}

// forget is called when address was reached.
func (f *failures) forget(address string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.byAddress, address)
}

// endProbe ends the probe own, and wakes the dials that wait for it so that they try again.
func (f *failures) endProbe(address string, own chan struct{}) {
	if own == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if failed, ok := f.byAddress[address]; ok && failed.probe == own {
		failed.probe = nil
	}
	close(own)
}

// remember is called when address could not be reached.
func (f *failures) remember(address string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.now()
	failed, ok := f.byAddress[address]
	switch {
	case !ok:
		f.prune(now)
		failed = &failure{pause: firstPause}
		f.byAddress[address] = failed
	case now.Before(failed.until):
		return // one of many dials that began before the first of them failed
	default:
		failed.pause = min(2*failed.pause, maxPause)
	}
	failed.until, failed.err = now.Add(failed.pause), err
}

// prune drops the addresses of former brokers, so that they do not pile up. f.mu is locked.
func (f *failures) prune(now time.Time) {
	if len(f.byAddress) < manyFailures {
		return
	}
	for address, failed := range f.byAddress {
		if failed.probe == nil && now.Sub(failed.until) > forgetAfter {
			delete(f.byAddress, address)
		}
	}
}

// recent returns why addresses could not be reached lately, sorted by address, at
// most limit of them.
func (f *failures) recent(limit int) []error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var addresses []string
	for address, failed := range f.byAddress {
		if f.now().Sub(failed.until) < forgetAfter {
			addresses = append(addresses, address)
		}
	}
	slices.Sort(addresses)
	var errs []error
	for _, address := range addresses[:min(limit, len(addresses))] {
		errs = append(errs, f.byAddress[address].err)
	}
	return errs
}
