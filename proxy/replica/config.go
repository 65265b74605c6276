// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
)

// The topic configs of the rule. Source: TopicConfig.
const (
	remoteStorageConfig = "remote.storage.enable"
	copyDisableConfig   = "remote.log.copy.disable"
	retentionTime       = "retention.ms"
	retentionBytes      = "retention.bytes"
	localPrefix         = "local."
)

// ConfigNames returns the topic configs that the rule reads.
func ConfigNames() []string {
	return []string{
		remoteStorageConfig, copyDisableConfig, retentionTime, localPrefix + retentionTime, retentionBytes, localPrefix + retentionBytes,
	}
}

// keepsAllLocally reports whether a topic's local retention equals its retention, in time and in bytes. values are
// those of ConfigNames, and it is an error if one of the four is missing.
func keepsAllLocally(values map[string]string) (bool, error) {
	for _, name := range []string{retentionTime, retentionBytes} {
		whole, wholeErr := strconv.ParseInt(values[name], 10, 64)
		local, localErr := strconv.ParseInt(values[localPrefix+name], 10, 64)
		if err := cmp.Or(wholeErr, localErr); err != nil {
			return true, fmt.Errorf("the topic's %s or %s%[1]s: %[3]w", name, localPrefix, err)
		}
		// A negative local retention is the default, or has no limit.
		if local >= 0 && (whole < 0 || local < whole) {
			return false, nil
		}
	}
	return true, nil
}

// ByConfig has the conditions on a topic's config. It returns Undecided if all of them hold. requested is that of Question.
func ByConfig(config lookup.Config, requested bool) (Outcome, error) {
	switch {
	case denied(config.Err):
		return ConfigDenied, nil
	case config.Err != nil:
		return Failed, config.Err
	case config.Values[remoteStorageConfig] != "true": // A leader goes on reporting the uploads that it has deleted.
		return NothingToSkip, nil
	case config.Values[copyDisableConfig] == "true":
		return CopyDisabled, nil
	case requested:
		return Undecided, nil
	}
	if keepsAll, err := keepsAllLocally(config.Values); keepsAll {
		return FullLocalRetention, err
	}
	return Undecided, nil
}

// lookUpConfig asks the leader once for all partitions. If that is denied, it tries tiergate's own client, which may be nil.
func (t *topic) lookUpConfig(ctx context.Context, leader kmsg.Requestor, brokers Brokers) lookup.Config {
	if t.config != nil {
		return *t.config
	}
	configs, _ := lookup.TopicConfigs(ctx, leader, []string{t.name}, ConfigNames()...) // each topic has the error too
	if denied(configs[t.name].Err) && brokers != nil {
		configs, _ = lookup.TopicConfigs(ctx, node{brokers, -1}, []string{t.name}, ConfigNames()...)
	}
	config := configs[t.name]
	if config.Err == nil || denied(config.Err) {
		t.config = &config
	}
	return config
}
