// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package findings

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/upstream/lookup"
)

// listTime bounds the request for the topics.
const listTime = 15 * time.Second

// configAccess says for which topics the service client cannot read remote.storage.enable. For a partition of such a
// topic without an upload, -6 is an error.
type configAccess struct {
	// limited is true if no ACL allows all topics.
	limited bool
	// denied are the topics that are known to be affected, sorted. allowed is true if some topic is known not to be.
	denied  []string
	allowed bool
	// err says why the topics could not be listed.
	err error
}

// Computes reports whether tiergate computes -6 for the clients of a broker, in a cluster whose broker list is known.
func (b Cluster) Computes() bool {
	onlyMonitors := len(b.Listeners) == 0 && b.Monitor != nil
	return b.ListErr == nil && !onlyMonitors && slices.ContainsFunc(b.Rows(), func(r Row) bool {
		by, _ := SupportOf(r.Capability, b.EarliestPendingUpload)
		return by == Synthesised
	})
}

// probeConfigs lists the topics only if it has seen a denial, because the status page calls it again and again.
func probeConfigs(ctx context.Context, of *clusters.Cluster) (a configAccess) {
	a.limited, a.denied = of.Brokers.Storage.DeniedConfigs(ctx)
	if a.limited {
		a.list(ctx, of)
	}
	return a
}

// ProbeEachTopic lists the topics even if Capabilities has seen no denial, because an ACL may deny single topics.
func (b *Cluster) ProbeEachTopic(ctx context.Context, of *clusters.Cluster) {
	if b.Computes() && !b.configs.limited {
		b.configs.list(ctx, of)
	}
}

// DeniesConfigs reports whether the service client may not read the configs of some topics.
func (b Cluster) DeniesConfigs() bool { return b.configs.limited || len(b.configs.denied) > 0 }

// list adds what the brokers report of the topics that the service client may describe.
func (a *configAccess) list(ctx context.Context, of *clusters.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	client, err := of.Brokers.NewClient()
	if err != nil {
		a.err = err
		return
	}
	defer client.Close()
	var topics map[string]kmsg.MetadataResponseTopic
	topics, a.err = lookup.Permissions(ctx, client)
	for name, t := range topics {
		switch {
		case codec.NeverTiered(name), slices.Contains(of.Tiering.TieredTopics, config.TopicName(name)):
		case lookup.Denies(t, kmsg.ACLOperationDescribeConfigs):
			a.denied = append(a.denied, name)
		default:
			a.allowed = true
		}
	}
	slices.Sort(a.denied)
}

// lacking describes the topics that are affected, and the remedy.
func (a *configAccess) lacking() string {
	topics := "topics outside its ACLs"
	switch {
	case len(a.denied) > 0:
		topics = fmt.Sprintf("topics such as %q", a.denied[0])
	case !a.allowed:
		topics = "any topic that it can see"
	}
	return fmt.Sprintf("the service client may not read the configs of %s, so -6 returns UNKNOWN_SERVER_ERROR where it depends on them: "+
		`it needs DESCRIBE_CONFIGS on the topics for which clients request -6 ("tiergate check" says how to grant that), `+
		"unless you list the tiered ones under tiering.tiered_topics", topics)
}

// lacksConfigs reports whether a missing ACL is a problem. It is none if the operator has listed the tiered topics, or
// has granted it for all topics that tiergate is meant to see.
func (b Cluster) lacksConfigs() bool {
	return len(b.Tiering.TieredTopics) == 0 && (len(b.configs.denied) > 0 || b.configs.limited && !b.configs.allowed)
}

// ConfigProblems reports a missing DESCRIBE_CONFIGS that clients notice.
func (b Cluster) ConfigProblems() []string {
	switch {
	case b.lacksConfigs():
		return []string{b.configs.lacking()}
	case b.configs.err != nil:
		return []string{"it is unknown whether the service client may read the configs of the topics, which -6 needs: " + b.configs.err.Error()}
	}
	return nil
}

// ConfigNotes reports a missing DESCRIBE_CONFIGS that the operator may intend.
func (b Cluster) ConfigNotes() []string {
	if b.lacksConfigs() || !b.DeniesConfigs() {
		return nil
	}
	return []string{b.configs.lacking()}
}
