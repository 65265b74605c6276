// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/hostacl"
	"tiergate/cmd/tiergate/server/clusters"
)

// hostACLs are the findings about ACLs that name a host. Brokers see tiergate's address instead of a client's, so such
// an ACL applies either to all clients of tiergate or to none.
type hostACLs struct {
	problems, notes []string
	// next is the step that ends the problems, or "".
	next string
}

// probeHostACLs compares the ACLs with the addresses from which this machine reaches the brokers.
func (b *Cluster) probeHostACLs(ctx context.Context, of *clusters.Cluster, a *authorization) {
	ctx, cancel := context.WithTimeout(ctx, monitorTime)
	defer cancel()
	acls := slices.DeleteFunc(slices.Clone(a.acls), func(acl hostacl.ACL) bool { return !acl.NamesHost() })
	err := a.aclsErr
	if len(acls) > 0 {
		a.own, err = b.sourceAddresses(ctx, of)
	}

	const unchecked = "it is unknown whether an ACL for a host applies to all clients of tiergate: "
	switch {
	case len(of.Listeners) == 0, errors.Is(err, kerr.SecurityDisabled):
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		b.hostACLs.notes = []string{unchecked + "grant DESCRIBE on the cluster to the service client, or read the ACLs with kafka-acls.sh --list"}
	case hasNoACLs(err):
		b.hostACLs.notes = []string{"the brokers' authorizer does not list ACLs; if its policy allows tiergate's address, that applies to all clients of tiergate"}
	case err != nil:
		b.hostACLs.notes = []string{unchecked + err.Error()}
	case of.Upstream.ShareAddress:
		b.hostACLs = judgeHostACLs(acls, nil)
	default:
		b.hostACLs = judgeHostACLs(acls, a.own)
	}
}

// judgeHostACLs reports a problem if an ACL allows one of the addresses own, and a note for all other ACLs.
func judgeHostACLs(acls []hostacl.ACL, own []netip.Addr) (found hostACLs) {
	var lent, others []string
	for _, acl := range acls {
		if acl.IsLent(own...) {
			lent = append(lent, acl.String())
		} else {
			others = append(others, acl.String())
		}
	}
	if len(lent) > 0 {
		found.problems = []string{fmt.Sprintf("an ACL allows the address that tiergate connects from, so it applies to clients on any host: %s; "+
			"delete it, or let tiergate connect from an address that no ACL names, as a sidecar does if it dials the address of its pod. "+
			"If such ACLs are meant for all clients of tiergate, set upstream.share_address: true. "+
			"Otherwise, if the ACL needs no particular login, serve refuses clients from other hosts",
			andMore(slices.Sorted(slices.Values(lent))))}
		found.next = fmt.Sprintf("Decide who is to have the ACLs for %s. If all clients of tiergate are, set upstream.share_address: true. "+
			"Otherwise move tiergate to an address that no ACL allows, or give the applications at that address ACLs for their own users, and then delete the ACLs for the address.",
			ownAddresses(own))
	}
	if len(others) > 0 {
		found.notes = []string{fmt.Sprintf("brokers see tiergate's address instead of a client's, so an ACL for a host cannot tell its clients apart: %s",
			andMore(slices.Sorted(slices.Values(others))))}
	}
	return found
}

// sourceAddresses returns the local addresses of connections to the brokers that sessions use.
func (b *Cluster) sourceAddresses(ctx context.Context, of *clusters.Cluster) ([]netip.Addr, error) {
	var brokers []string
	for _, s := range b.servers {
		if s.Err == nil {
			brokers = append(brokers, s.Address)
		}
	}
	for _, c := range b.reachable() {
		brokers = append(brokers, c.Address())
	}
	for address, c := range b.Direct {
		if c.Err == nil {
			brokers = append(brokers, address)
		}
	}

	links, err := hostacl.Links(ctx, of.Brokers, brokers)
	if err != nil {
		return nil, err
	}
	return hostacl.OwnAddresses(links), nil
}
