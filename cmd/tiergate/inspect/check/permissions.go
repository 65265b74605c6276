// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/hostacl"
	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/codec"
	"tiergate/upstream"
	"tiergate/upstream/lookup"
)

// This file finds out what the service client may do. The brokers' responses decide that, and not the list of ACLs, which
// the client may not be allowed to read, and which shows neither super users nor the rules of another authorizer.

// permissionsTime bounds all requests about the permissions in one cluster.
const permissionsTime = 2 * monitorTime

// authorization is what the brokers have shown of the service client's permissions.
type authorization struct {
	principal principal
	// denied has permissions on single resources.
	denied map[permission]bool
	// unrestricted has the topics that the service client may even delete. That is usual for topics without any ACL, if
	// the brokers have allow.everyone.if.no.acl.found=true.
	unrestricted map[resource]bool
	// acls are those of the cluster, unless aclsErr says why they could not be listed.
	acls    []hostacl.ACL
	aclsErr error
	// own are the addresses from which tiergate connects. They are known only if an ACL names a host, or may do so.
	own []netip.Addr
	// authorizer is the class of the brokers' authorizer, if it is known and not one of Kafka's.
	authorizer string
	// open is true if the topics that are created later are unrestricted, unless they have an ACL.
	open bool
}

// probeACLs checks the ACLs for hosts, and finds the permissions that the configuration needs and lacks.
func (b *Cluster) probeACLs(ctx context.Context, of *clusters.Cluster) {
	if b.ListErr != nil {
		return
	}
	a := &authorization{denied: map[permission]bool{}, unrestricted: map[resource]bool{}}
	listing, cancel := context.WithTimeout(ctx, monitorTime)
	defer cancel()
	a.acls, a.aclsErr = hostacl.List(listing, of.Brokers)
	b.probeHostACLs(ctx, of, a)
	if errors.Is(a.aclsErr, kerr.SecurityDisabled) && b.Monitor == nil {
		return
	}
	if err := b.probePermissions(ctx, of, a); err != nil {
		b.missing.problems = []string{"it is unknown whether the service client has the ACLs that it needs: " + err.Error()}
	}
}

func (b *Cluster) probePermissions(ctx context.Context, of *clusters.Cluster, a *authorization) error {
	ctx, cancel := context.WithTimeout(ctx, permissionsTime)
	defer cancel()
	client, err := of.Brokers.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	known, err := listTopics(ctx, of, client)
	if err != nil {
		return err
	}
	if b.Monitor != nil {
		b.monitor = unmatched(b.Monitor, known)
		b.unmonitored = overLimit(b.Monitor, known)
	}

	if err := a.testTopics(ctx, client, known.visible, b.needs(known)); err != nil {
		return err
	}
	a.open = slices.ContainsFunc(b.needs(known), func(n need) bool { return !n.resource.isSingle() && a.unrestricted[n.resource.sample()] })
	if a.open && len(a.acls) > 0 {
		known.guarded = guardedTopics(a.acls)
		if err := a.testTopics(ctx, client, known.visible, b.needs(known)); err != nil {
			return err
		}
	}
	a.testCluster(b.reachable())
	if brokers := b.reachable(); b.Monitor != nil && len(brokers) > 0 && brokers[0].NodeID >= 0 {
		if err := a.testTransactions(ctx, client.Broker(int(brokers[0].NodeID))); err != nil {
			b.monitor = append(b.monitor, "it is unknown whether the upload monitor may describe transactions: "+err.Error())
		}
	}
	_, isVisible := known.visible[codec.RemoteLogMetadata]
	known.lacksMetadataTopic = !isVisible && !a.denied[permission{kmsg.ACLOperationDescribe, metadataTopic}]
	known.incomplete = known.incomplete || a.denied[permission{kmsg.ACLOperationDescribe, theCluster}]

	needs := slices.DeleteFunc(b.needs(known), func(n need) bool { return len(a.deniedOf(n)) == 0 })
	if len(needs) == 0 {
		return nil
	}
	a.principal = principalOf(ctx, of.Brokers, b.login)
	if brokers := b.reachable(); len(brokers) > 0 && brokers[0].NodeID >= 0 {
		a.authorizer = otherAuthorizer(ctx, client.Broker(int(brokers[0].NodeID)), brokers[0])
	}
	if a.aclsErr != nil {
		a.own, _ = b.sourceAddresses(ctx, of) // Without them, the advice names no address.
	}
	b.missing = a.judge(needs, known)
	return nil
}

// guardedTopics returns the names and prefixes of topics that have an ACL. With allow.everyone.if.no.acl.found=true, only
// these are closed, also for topics that do not exist yet.
func guardedTopics(acls []hostacl.ACL) []resource {
	guarded := map[resource]bool{}
	for _, acl := range acls {
		r := resource{acl.Resource.Kind, acl.Resource.Name, acl.Resource.Prefixed}
		if r.kind == kmsg.ACLResourceTypeTopic && codec.IsTopicName(r.name) && !codec.NeverTiered(r.name) {
			guarded[r] = true
		}
	}
	return slices.SortedFunc(maps.Keys(guarded), func(a, b resource) int { return cmp.Compare(a.String(), b.String()) })
}

// testTopics tests the topics and the samples of needs. No record is fetched, since the brokers report the permissions (KIP-430).
func (a *authorization) testTopics(ctx context.Context, client kmsg.Requestor, visible map[string]kmsg.MetadataResponseTopic, needs []need) error {
	others := map[string]bool{}
	for _, n := range needs {
		for _, r := range n.tested() {
			if _, isVisible := visible[r.name]; r.kind == kmsg.ACLResourceTypeTopic && !isVisible {
				others[r.name] = true
			}
		}
	}
	topics := slices.Collect(maps.Values(visible))
	if len(others) > 0 {
		req := lookup.MetadataRequest(slices.Sorted(maps.Keys(others)))
		req.IncludeTopicAuthorizedOperations = true
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		topics = append(topics, resp.Topics...)
	}

	var hidden []string
	for _, t := range topics {
		if t.Topic == nil {
			continue
		}
		on := topic(*t.Topic)
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			hidden = append(hidden, on.name)
			a.denied[permission{kmsg.ACLOperationDescribe, on}] = true
			a.denied[permission{kmsg.ACLOperationRead, on}] = true // READ would imply DESCRIBE.
			continue
		}
		a.denied[permission{kmsg.ACLOperationRead, on}] = lookup.Denies(t, kmsg.ACLOperationRead)
		a.denied[permission{kmsg.ACLOperationDescribeConfigs, on}] = lookup.Denies(t, kmsg.ACLOperationDescribeConfigs)
		a.unrestricted[on] = !lookup.Denies(t, kmsg.ACLOperationDelete)
	}

	// DESCRIBE_CONFIGS works without DESCRIBE.
	configs, err := lookup.TopicConfigs(ctx, client, hidden, "remote.storage.enable")
	for name, config := range configs {
		a.denied[permission{kmsg.ACLOperationDescribeConfigs, topic(name)}] = errors.Is(config.Err, kerr.TopicAuthorizationFailed)
	}
	return err
}

// testCluster uses the responses that check has got anyway.
func (a *authorization) testCluster(brokers []upstream.Capability) {
	a.denied[permission{kmsg.ACLOperationDescribe, theCluster}] = errors.Is(a.aclsErr, kerr.ClusterAuthorizationFailed)
	a.denied[permission{kmsg.ACLOperationDescribeConfigs, theCluster}] = slices.ContainsFunc(brokers, func(c upstream.Capability) bool {
		return errors.Is(c.RemoteStorageErr, kerr.ClusterAuthorizationFailed)
	})
}

// testTransactions needs a single broker, because a search for the coordinator would create __transaction_state.
func (a *authorization) testTransactions(ctx context.Context, broker kmsg.Requestor) error {
	sample := allTransactions.sample()
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{sample.name}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	for _, t := range resp.TransactionStates {
		a.denied[permission{kmsg.ACLOperationDescribe, sample}] = t.ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code
	}
	return nil
}

// tested returns the single resources that show whether a need is met.
func (n need) tested() []resource {
	var all []resource
	for _, r := range n.wholes() {
		if _, isKnown := slices.BinarySearch(n.topics, r.sample().name); !isKnown {
			all = append(all, r.sample())
		}
	}
	for _, name := range n.topics {
		all = append(all, topic(name))
	}
	return all
}

// deniedOf returns the single resources for which a need is not met.
func (a *authorization) deniedOf(n need) []resource {
	return slices.DeleteFunc(n.tested(), func(r resource) bool { return !a.denied[permission{n.operation, r}] })
}
