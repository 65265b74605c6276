// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/kafka"
)

const (
	// clusterDefault is the number of replicas that stands for the cluster's default.replication.factor.
	clusterDefault = -1
	// usualReplicas is what a policy is most likely to accept.
	usualReplicas = 3
	// recordOverhead is the most that a batch of one record adds to the record's value.
	recordOverhead = 128
)

// fit adapts the workloads to the limits of a cluster, and returns the shared topics for it. If the scenario cannot
// work there, fit returns an error before any topic is created.
func (r *runner) fit(ctx context.Context, c *cluster) ([]Topic, error) {
	topics := slices.Clone(r.Scenario.Topics)
	if c.spec.Kind != ClusterExisting && c.spec.Kind != ClusterReal {
		return topics, nil
	}
	defer r.waitingFor("the limits of cluster " + c.spec.Name)()

	for i := range topics {
		if err := r.fitTopic(ctx, c, &topics[i]); err != nil {
			return nil, err
		}
	}
	for _, p := range r.Scenario.Phases {
		for i := range p.Workloads {
			if err := r.fitWorkload(ctx, c, &p.Workloads[i]); err != nil {
				return nil, fmt.Errorf("workload %s: %w", p.Workloads[i].Name, err)
			}
		}
	}
	return topics, nil
}

func (r *runner) fitWorkload(ctx context.Context, c *cluster, w *Workload) error {
	onCluster := func(name string) bool {
		t := r.Scenario.target(name)
		return t != nil && t.Cluster == c.spec.Name
	}
	if !slices.ContainsFunc(w.Targets, onCluster) {
		return nil
	}

	if w.Kind == WorkloadPendingUpload && int64(w.Timestamp) <= codec.LatestTieredTimestamp {
		_, version, err := kafka.Versions(ctx, c.admin, codec.KeyListOffsets)
		if err == nil && version < codec.ListOffsetsTiered {
			w.Targets = slices.DeleteFunc(slices.Clone(w.Targets), onCluster)
			r.note(fmt.Sprintf("workload %s is left out: verifying it needs Kafka 3.9 or later", w.Name))
		}
		return err
	}
	if !w.Kind.produces() {
		return nil
	}

	t := Topic{
		Name:       fmt.Sprintf("%s%s-%x", r.Scenario.prefix, w.Name, r.number),
		Partitions: w.Partitions, Replicas: w.Replicas, Configs: w.Configs,
	}
	// The limit applies after compression. And a workload with a limit of its own may want to see records rejected.
	if w.Compression == "none" && w.Configs["max.message.bytes"] == "" {
		t.RecordSize = w.RecordSize
	}
	if err := r.fitTopic(ctx, c, &t); err != nil {
		return err
	}

	w.Replicas, w.Configs = t.Replicas, t.Configs
	if limit := t.largestBatch; limit < w.Batch && limit >= w.RecordSize+recordOverhead {
		w.Batch = limit
		r.remark("batches have at most %d bytes, which is the limit of cluster %s", limit, c.spec.Name)
	}
	return nil
}

func (r *runner) fitTopic(ctx context.Context, c *cluster, t *Topic) error {
	if err := checkACLs(ctx, c.admin, t.Name, kadm.OpRead, kadm.OpWrite, kadm.OpDelete, kadm.OpDescribeConfigs); err != nil {
		return err
	}
	l, err := r.negotiate(ctx, c, t)
	if err != nil {
		return err
	}
	c.deleteDelay = max(c.deleteDelay, l.deleteDelay())
	if t.Replicas == clusterDefault && l.ReplicationFactor > 0 && c.spec.Kind == ClusterExisting {
		c.defaultReplicas = int(l.ReplicationFactor)
		r.remark("topics have %s, the default of cluster %s", program.Count(int(l.ReplicationFactor), "replica"), c.spec.Name)
	}

	// Compaction rejects records without a key, and deletes records that the run must read back.
	if strings.Contains(l.text("cleanup.policy"), "compact") && t.Configs["cleanup.policy"] == "" {
		configs := map[string]string{"cleanup.policy": "delete"}
		maps.Copy(configs, t.Configs)
		t.Configs = configs
	}

	t.largestBatch = l.largestBatch()
	if t.largestBatch > 0 && t.RecordSize+recordOverhead > t.largestBatch {
		return fmt.Errorf("topic %s accepts batches of up to %d bytes: want a record_size below that, and not %s",
			t.Name, t.largestBatch, t.RecordSize)
	}
	if (t.Uploaded || t.Copied && t.noCopy == nil) && !t.closesSegments(l) {
		return fmt.Errorf("topic %s would never be uploaded, because its records do not fill a segment of %s in each "+
			"partition: give it more records, or a flow", t.Name, Size(l.number("segment.bytes")))
	}
	return nil
}

// negotiate changes t into the first variant that the cluster accepts. If there is none, it returns why the cluster
// refuses t itself.
func (r *runner) negotiate(ctx context.Context, c *cluster, t *Topic) (limits, error) {
	l, refusal := c.limitsOf(ctx, *t)
	negotiable := errors.Is(refusal, kerr.PolicyViolation) || errors.Is(refusal, kerr.InvalidConfig)
	if !negotiable || c.spec.Kind != ClusterExisting {
		return l, refusal
	}

	for _, variant := range t.variants(refusal) {
		l, err := c.limitsOf(ctx, variant)
		if err != nil {
			continue
		}
		if variant.Replicas != t.Replicas {
			r.remark("topics have %d replicas, because cluster %s refuses its own default", usualReplicas, c.spec.Name)
		}
		if variant.Tiered != t.Tiered {
			r.remark("cluster %s refuses tiered storage for topic %s, so -6 returns no offset", c.spec.Name, t.Name)
		}
		*t = variant
		return l, nil
	}
	return limits{}, refusal
}

// variants returns the other forms of the topic with which its workloads still run, the most similar one first.
// refusal is why the cluster does not accept the topic itself.
func (t *Topic) variants(refusal error) []Topic {
	all := []Topic{*t}
	if t.Replicas == clusterDefault {
		replicated := *t
		replicated.Replicas = usualReplicas
		all = append(all, replicated)
	}
	if t.Copied && !t.Uploaded { // A policy may refuse small segments.
		for _, large := range slices.Clone(all) {
			large.noCopy = refusal
			all = append(all, large)
		}
	}
	if t.Tiered && !t.Uploaded {
		for _, local := range slices.Clone(all) {
			local.Tiered = false
			local.noCopy = refusal
			all = append(all, local)
		}
	}
	return all[1:]
}

// closesSegments reports whether each partition may close a segment within uploadTimeout. Brokers upload only closed
// segments. They close one when a record does not fit, or when the whole segment is beyond the local retention.
func (t *Topic) closesSegments(l limits) bool {
	size := int64(t.Records/t.Partitions+1) * int64(t.RecordSize+recordOverhead)
	retention := l.number("local.retention.ms")
	expires := retention >= 0 && retention < uploadTimeout.Milliseconds() || l.number("local.retention.bytes") == 0
	return t.Flow > 0 || size > l.number("segment.bytes") || expires
}
