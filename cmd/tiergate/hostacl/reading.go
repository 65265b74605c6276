// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package hostacl

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/config"
	"tiergate/internal/program"
)

const (
	// readTime bounds one reading of the ACLs.
	readTime = 15 * time.Second
	// linkTime bounds the wait for a broker that does not accept a connection. It allows for a lost SYN.
	linkTime = 2 * time.Second
	// Until the first decision, the ACLs are requested of a further broker after each hedgeAfter, and of maxHedges at most.
	hedgeAfter, maxHedges = 250 * time.Millisecond, 3
)

// An entrance is a way into tiergate that has its own set of admitted clients. Each address of a direct listener is one.
// All other listeners lead to the same brokers, and so share anyBroker.
type entrance string

const anyBroker entrance = ""

// reading is what the brokers have shown at one time.
type reading struct {
	// known is true if lent is complete. denied is true if tiergate may not read the ACLs.
	known, denied bool
	// lent are the texts of the lent ACLs. Those that can cause a refusal come first.
	lent []string
	// admitted says whom a restart would admit. It lacks the entrances for which that is unknown.
	admitted map[entrance]networks
	links    map[string]Link
	err      error
}

// read lists the ACLs, and judges them for each entrance. earlier stands in for the links to brokers that are down.
func (g *Guard) read(ctx context.Context, earlier map[string]Link) reading {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	// All callers share the broker list, so this causes no further login with a secret that is refused.
	if err := g.brokers.BrokerList(ctx); err != nil {
		return reading{err: err}
	}
	acls, err := g.list(ctx)
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return reading{denied: true, admitted: g.allOpen()}
	case err != nil && !errors.Is(err, kerr.SecurityDisabled):
		if g.brokers.Lacks(ctx, kmsg.DescribeACLs) {
			return reading{err: err, admitted: g.allOpen()} // The first clients must not wait for readings that cannot succeed.
		}
		return reading{err: err}
	case !slices.ContainsFunc(acls, func(a ACL) bool { return a.Allows && a.NamesHost() }):
		return reading{known: true, admitted: g.allOpen()}
	}
	links, err := g.findLinks(ctx, earlier)
	if len(links) == 0 {
		return reading{err: err}
	}
	return g.judge(ctx, acls, links)
}

// list returns the ACLs. Clients wait for the first decision, so until then a dead broker must not hold the request up.
func (g *Guard) list(ctx context.Context) ([]ACL, error) {
	nodes := g.brokers.Nodes()
	if len(nodes) < 2 || g.State().isDecided() {
		return List(ctx, g.brokers)
	}
	type result struct {
		acls []ACL
		err  error
	}
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// Brokers that are down together often have neighbouring ids.
	chosen := rand.Perm(len(nodes))[:min(len(nodes), maxHedges)] //nolint:gosec // It only spreads the requests.
	results := make(chan result, len(chosen))
	for turn, i := range chosen {
		requests.Go(func() {
			r := result{err: program.Sleep(ctx, time.Duration(turn)*hedgeAfter)}
			if r.err == nil {
				r.acls, r.err = listAt(ctx, g.brokers, nodes[i].NodeID)
			}
			results <- r
		})
	}
	var last result
	for range chosen {
		last = <-results
		if last.err == nil || errors.Is(last.err, kerr.ClusterAuthorizationFailed) || errors.Is(last.err, kerr.SecurityDisabled) {
			break
		}
	}
	return last.acls, last.err
}

func (g *Guard) allOpen() map[entrance]networks {
	open := map[entrance]networks{}
	for at := range g.entrances {
		open[at] = everyone
	}
	return open
}

// findLinks returns the links to all brokers that sessions use.
func (g *Guard) findLinks(ctx context.Context, earlier map[string]Link) (map[string]Link, error) {
	var addresses []string
	for _, server := range g.upstream.BootstrapServers {
		addresses = append(addresses, server.String())
	}
	for _, node := range g.brokers.Nodes() {
		addresses = append(addresses, node.Address())
	}
	for at, route := range g.entrances {
		if at != anyBroker {
			addresses = append(addresses, route.Broker.String())
		}
	}

	ctx, cancel := context.WithTimeout(ctx, linkTime)
	defer cancel()
	links, err := Links(ctx, g.brokers, addresses)
	for address, link := range earlier {
		if _, isUp := links[address]; !isUp && slices.Contains(addresses, address) {
			links[address] = link
		}
	}
	return links, err
}

func (g *Guard) judge(ctx context.Context, acls []ACL, links map[string]Link) reading {
	r := reading{known: true, admitted: map[entrance]networks{}, links: links}
	own := OwnAddresses(links)
	lent := slices.DeleteFunc(slices.Clone(acls), func(a ACL) bool { return !a.IsLent(own...) })
	var open, personal []string
	for _, a := range lent {
		if a.isForEveryClient(true) {
			open = append(open, a.String())
		} else {
			personal = append(personal, a.String())
		}
	}
	slices.Sort(open)
	slices.Sort(personal)
	r.lent = slices.Concat(open, personal)

	anonymous := false
	if slices.ContainsFunc(lent, func(a ACL) bool { return a.Principal == Anonymous }) {
		if anonymous, r.err = g.clientsAreAnonymous(ctx); r.err != nil {
			return r
		}
	}
	for at, route := range g.entrances {
		if at == anyBroker {
			r.admitted[at] = admitted(acls, own, anonymous)
			continue
		}
		link, isKnown := links[route.Broker.String()]
		if !isKnown {
			continue
		}
		clients, err := g.spareReplicas(ctx, route, admitted(acls, []netip.Addr{link.Own}, anonymous))
		if err != nil {
			r.err = err
			continue
		}
		r.admitted[at] = clients
	}
	return r
}

// clientsAreAnonymous reports whether the brokers' listener takes clients without a login. Sessions use the same
// listener as the service client.
func (g *Guard) clientsAreAnonymous(ctx context.Context) (bool, error) {
	security := g.brokers.Security()
	switch {
	case security.SASL != nil, g.upstream.TLS != nil && g.upstream.TLS.ClientIdentity != nil:
		return false, nil
	case security.TLS == nil:
		return true, nil
	}
	// A certificate is a login only if the broker requests it.
	principal := Principal(ctx, g.brokers)
	if principal == "" {
		return false, errors.New("the brokers did not report tiergate's principal")
	}
	return principal == Anonymous, nil
}

// spareReplicas returns clients, or everyone if brokers may replicate through the route.
func (g *Guard) spareReplicas(ctx context.Context, route config.Route, clients networks) (networks, error) {
	if clients.hasAll(everyone) {
		return everyone, nil
	}
	broker, err := g.brokers.InterBrokerOf(ctx, route.Broker.String())
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed), err == nil && MayReplicate(route, broker):
		return everyone, nil
	case err != nil:
		return nil, fmt.Errorf("it is unknown whether brokers replicate through %s: %w", route.Listen, err)
	}
	return clients, nil
}
