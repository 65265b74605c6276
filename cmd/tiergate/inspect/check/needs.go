// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/config"
	"tiergate/rewrite"
)

// This file says which permissions the service client needs for the features of a configuration.

// feature is what needs a permission. The values are those of the JSON output.
type feature string

const (
	forPendingUpload feature = "earliest_pending_upload"
	forMonitor       feature = "monitor"
	forFollowers     feature = "replica_bootstrap"
	forCheck         feature = "check"
)

// need is a permission that a feature needs.
type need struct {
	permission
	feature feature
	// topics are the known topics of the resource for which the feature needs the permission now, sorted.
	topics []string
	// parts are names and prefixes within the resource that can be granted if all of it cannot.
	parts []resource
	// monitor is set if the need is only for the topics that the monitor selects.
	monitor *config.Monitor
	// without is the effect of the missing permission.
	without string
	// essential is true if the feature fails without the permission, and false if it only knows less.
	essential bool
	// explained is true if another finding describes the effect if the permission is missing.
	explained bool
}

// wholes returns the resources that an ACL for the need can name, besides today's topics.
func (n need) wholes() []resource { return append([]resource{n.resource}, n.parts...) }

// exceeds reports whether an ACL for a resource would cover topics that the file does not select.
func (n need) exceeds(r resource) bool { return n.monitor != nil && !selectsAll(n.monitor, r) }

var metadataTopic = topic(codec.RemoteLogMetadata)

func (b Cluster) needs(known catalog) []need {
	needs := slices.Concat(b.pendingUploadNeeds(known), b.monitorNeeds(known), b.followerNeeds(known), b.checkNeeds(known))
	for i, n := range needs {
		guarded := slices.DeleteFunc(n.resource.inside(known.guarded), func(r resource) bool {
			return n.monitor != nil && !maySelect(n.monitor, r, known)
		})
		needs[i].parts = slices.Concat(n.parts, guarded)
	}
	if known.lacksMetadataTopic {
		return slices.DeleteFunc(needs, func(n need) bool { return n.resource == metadataTopic })
	}
	return needs
}

func (b Cluster) pendingUploadNeeds(known catalog) (needs []need) {
	if b.Computes() {
		isListed := func(name string) bool { return slices.Contains(b.Tiering.TieredTopics, config.TopicName(name)) }
		needs = append(needs, need{
			permission: permission{kmsg.ACLOperationDescribeConfigs, allTopics}, feature: forPendingUpload,
			topics:    slices.DeleteFunc(slices.Clone(known.topics), isListed),
			without:   "-6 returns UNKNOWN_SERVER_ERROR where it depends on a topic's config",
			essential: len(b.Tiering.TieredTopics) == 0, explained: b.DeniesConfigs(),
		})
	}
	if b.readsMetadataTopic() {
		needs = append(needs, need{
			permission: permission{kmsg.ACLOperationRead, metadataTopic}, feature: forPendingUpload,
			topics:    []string{codec.RemoteLogMetadata},
			without:   "-5 and -6 cannot be computed for Kafka 3.6 to 3.8",
			essential: true, explained: len(b.TieredFaults) > 0,
		})
	}
	return needs
}

func (b Cluster) monitorNeeds(known catalog) (needs []need) {
	if b.Monitor == nil {
		return nil
	}
	monitored := known.monitored(b.Monitor)
	scopes := monitorScopes(b.Monitor, known)
	for _, scope := range outermost(scopes) {
		topics := slices.DeleteFunc(slices.Clone(monitored), func(name string) bool { return !scope.covers(topic(name)) })
		onTopics := []need{
			{permission: permission{kmsg.ACLOperationDescribe, scope}, without: "the upload monitor cannot see such topics"},
			{permission: permission{kmsg.ACLOperationDescribeConfigs, scope}, without: "the upload monitor counts no upload as overdue there"},
		}
		if !b.Monitor.WithoutRead {
			onTopics = append(onTopics, need{
				permission: permission{kmsg.ACLOperationRead, scope},
				without:    "the upload monitor cannot tell whether pending records are on time there (to do without READ, set monitor.without_read: true)",
			})
		}
		for _, n := range onTopics {
			n.feature = forMonitor
			n.topics = topics
			n.parts = scope.inside(scopes)
			n.monitor = b.Monitor
			n.essential = true
			needs = append(needs, n)
		}
	}
	if b.mayTier() {
		needs = append(needs, need{
			permission: permission{kmsg.ACLOperationRead, metadataTopic}, feature: forMonitor,
			without: "the upload monitor cannot tell failing, hanging and waiting copies apart",
		})
	}
	sizes := need{
		permission: permission{kmsg.ACLOperationDescribe, theCluster}, feature: forMonitor,
		without: "the upload monitor has no bytes and disks, and cannot name the topics that ACLs hide from it",
	}
	if b.Monitor.WithoutRead { // Naming a transaction would need READ too.
		sizes.without = "the upload monitor has no sizes of logs, by which it finds closed segments without READ"
		sizes.essential = true
		return append(needs, sizes)
	}
	return append(needs, sizes, need{
		permission: permission{kmsg.ACLOperationDescribe, allTransactions}, feature: forMonitor,
		without: "the upload monitor may not be able to name an open transaction that blocks uploads",
	})
}

// followerNeeds leaves out what the brokers' own principal needs, because tiergate cannot log in as that principal.
func (b Cluster) followerNeeds(known catalog) []need {
	rules := rewrite.Rules{PendingUpload: b.EarliestPendingUpload, ReplicaBootstrap: b.ReplicaBootstrap}
	routes := slices.DeleteFunc(slices.Clone(b.replicas), func(r replicaRoute) bool {
		_, may := r.passes()
		return !may || b.Direct[r.Broker.String()].Versions.ListOffsets.Highest < codec.ListOffsetsTiered
	})
	if len(routes) == 0 || rules.Replicas() == rewrite.ReplicaBootstrapOff {
		return nil
	}

	const without = "if replicas pass through tiergate, it cannot check the other replicas before one skips or joins the ISR"
	isKnown := slices.ContainsFunc(routes, func(r replicaRoute) bool { return r.err == nil })
	return []need{
		{permission: permission{kmsg.ACLOperationDescribe, allTopics}, feature: forFollowers, topics: known.tiered(), without: without, essential: isKnown},
		{permission: permission{kmsg.ACLOperationDescribe, theCluster}, feature: forFollowers, without: without, essential: isKnown},
	}
}

func (b Cluster) checkNeeds(known catalog) (needs []need) {
	add := func(operation kmsg.ACLOperation, on resource, what string) {
		needs = append(needs, need{permission: permission{operation, on}, feature: forCheck, without: what + " cannot be checked", explained: true})
	}
	add(kmsg.ACLOperationDescribeConfigs, theCluster, "the brokers' settings")
	if len(b.Listeners) > 0 {
		add(kmsg.ACLOperationDescribe, theCluster, "ACLs for hosts")
		// check --through lists the topics and reads their configs with this login, whichever side computes -6.
		const without = "check --through cannot compare -6 there"
		monitorsAll := b.Monitor != nil && selectsAll(b.Monitor, allTopics)
		needs = append(needs, need{
			permission: permission{kmsg.ACLOperationDescribe, allTopics}, feature: forCheck,
			topics: known.topics, without: without, explained: monitorsAll,
		}, need{
			permission: permission{kmsg.ACLOperationDescribeConfigs, allTopics}, feature: forCheck,
			topics: known.topics, without: without, explained: monitorsAll || b.Computes(),
		})
	}
	if b.mayTier() {
		add(kmsg.ACLOperationDescribe, metadataTopic, "the replicas of that topic")
		add(kmsg.ACLOperationDescribeConfigs, metadataTopic, "the retention of that topic")
	}
	return needs
}
