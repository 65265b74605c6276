// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

// Features are the flags that switch features of a generated configuration on or off.
type Features struct {
	NoMonitor             bool `xor:"monitor" help:"Turn off the upload monitor, which reports late uploads on the status page, in the log and in metrics."`
	WithoutRead           bool `xor:"monitor" help:"Let the upload monitor do without READ on the topics. A closed segment can then wait unnoticed."`
	AnyListOffsetsVersion bool `help:"Write any_list_offsets_version: true, which is the default: clients that lack version 11 of ListOffsets get -6 too." hidden:""`
}

const (
	// smallCluster is the most partitions for which a generated configuration has series for each one. It is half of
	// the default of monitor.max_partitions, so that the cluster can grow.
	smallCluster = 1000
	// countTime bounds the requests that count the partitions.
	countTime = 5 * time.Second
)

// keys returns the YAML lines for the features.
func (f Features) keys(ctx context.Context, client survey.Client, forFile bool) string {
	keys := f.monitorKey(ctx, client, forFile)
	if f.AnyListOffsetsVersion {
		keys += "any_list_offsets_version: true # serves -6 to clients that lack version 11 of ListOffsets too\n"
	}
	return keys
}

// monitorKey returns the YAML lines for the upload monitor. A file must also suit the topics that later ACLs reveal.
// Without a file, each start counts again, so only the visible partitions decide.
func (f Features) monitorKey(ctx context.Context, client survey.Client, forFile bool) string {
	const purpose = " # reports late uploads on the status page, in the log and in metrics\n"
	monitor := func(keys ...string) string {
		if f.WithoutRead {
			keys = append(keys, "without_read: true")
		}
		return "monitor: {" + strings.Join(keys, ", ") + "}" + purpose
	}
	withoutLimit := monitor("series: topic")
	if f.NoMonitor {
		return "# monitor: {}" + purpose
	}
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	resp, err := lookup.Metadata(ctx, client, nil)
	if err != nil {
		return withoutLimit
	}

	var visible []string
	partitions := 0 // Topics without remote storage count too, since they may get it later.
	for _, t := range resp.Topics {
		visible = append(visible, *cmp.Or(t.Topic, new("")))
		partitions += len(t.Partitions)
	}
	switch {
	case partitions > smallCluster:
		return withoutLimit
	case forFile && mayHideTopics(ctx, client, visible):
		return "# ACLs may hide topics from this login. In a small cluster, monitor: {} also has metrics for each partition.\n" + withoutLimit
	}
	return monitor()
}

// mayHideTopics reports whether the cluster can have other topics than the visible ones, as it does before tiergate's ACLs exist.
func mayHideTopics(ctx context.Context, client survey.Client, visible []string) bool {
	req := kmsg.NewPtrDescribeACLsRequest() // Only the error code counts, so it asks for few ACLs.
	req.ResourceType = kmsg.ACLResourceTypeCluster
	req.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	req.Operation = kmsg.ACLOperationAny
	req.PermissionType = kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, client)
	switch {
	case err != nil: // The search can do without.
	case resp.ErrorCode == kerr.SecurityDisabled.Code:
		return false
	case resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
		return true
	}
	hidden, err := survey.FindHidden(ctx, client, nil, visible, survey.Options{Timeout: countTime / 3})
	return err != nil || hidden.Any()
}
