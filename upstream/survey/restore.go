// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/remotemetadata"
)

// RestoreRisks returns a warning for each setting with which __remote_log_metadata can be lost. Without that
// topic, nothing says which objects in remote storage belong to a partition. A cluster that does not have the
// topic gets no warning. The error says what could not be checked.
func RestoreRisks(ctx context.Context, client kmsg.Requestor) (warnings []string, _ error) {
	const topic = codec.RemoteLogMetadata
	unchecked := func(what, permission string, err error) error {
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("the %s of %s could not be checked: that needs %s on it", what, topic, permission)
		}
		return fmt.Errorf("the %s of %s could not be checked: %w", what, topic, err)
	}
	resp, err := lookup.MetadataRequest([]string{topic}).RequestWith(ctx, client)
	var described remotemetadata.Topic
	if err == nil {
		described, err = remotemetadata.TopicIn(resp)
	}
	if errors.Is(err, remotemetadata.ErrNoTopic) {
		return nil, nil
	}
	if err != nil {
		return nil, unchecked("replicas and retention", "DESCRIBE and DESCRIBE_CONFIGS", err)
	}
	var single, leaderless int
	partitions := described.Sources
	for _, p := range partitions {
		if p.Replicas < 2 {
			single++
		}
		if p.Leader < 0 {
			leaderless++
		}
	}
	if leaderless > 0 {
		warnings = append(warnings, fmt.Sprintf("%s has no leader in %d of %d partitions. Uploads wait for it, and brokers that start "+
			"meanwhile cannot read remote storage. Start a broker that still has those partitions on its disk.", topic, leaderless, len(partitions)))
	}
	if single > 0 {
		warnings = append(warnings, fmt.Sprintf("%s has a single replica in %d of %d partitions. If that disk is lost, "+
			"the remote segments that it describes cannot be read or restored. Add replicas with kafka-reassign-partitions.sh.",
			topic, single, len(partitions)))
	}
	configs, _ := lookup.TopicConfigs(ctx, client, []string{topic}, "retention.ms", "retention.bytes", "cleanup.policy")
	config := configs[topic]
	if config.Err != nil {
		return warnings, unchecked("retention", "DESCRIBE_CONFIGS", config.Err)
	}
	policy, set := config.Values["cleanup.policy"]
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		if value := config.Values[name]; value != "" && !strings.HasPrefix(value, "-") && (!set || strings.Contains(policy, "delete")) {
			warnings = append(warnings, fmt.Sprintf("%s has %s=%s. A remote segment whose record has been deleted there "+
				"cannot be restored. Set it to -1 with kafka-configs.sh.", topic, name, value))
		}
	}
	return warnings, nil
}
