// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// Topic configs. Source: TopicConfig of Kafka 4.4 (KIP-1241).
const (
	copyLagTime         = "remote.copy.lag.ms"
	copyLagBytes        = "remote.copy.lag.bytes"
	localRetentionTime  = "local.retention.ms"
	localRetentionBytes = "local.retention.bytes"
	retentionTime       = "retention.ms"
	retentionBytes      = "retention.bytes"
	remoteStorageEnable = "remote.storage.enable"
	copyDisable         = "remote.log.copy.disable"
	segmentTime         = "segment.ms"
	segmentBytes        = "segment.bytes"
	minInSyncReplicas   = "min.insync.replicas"
)

// configsAtOnce bounds the topics whose configs are in memory as text, which takes ten times as much as a topicConfig.
const configsAtOnce = 2000

// lag is the configured delay of a topic's uploads. A field is -1 if there is no delay by that measure, or if the
// delay is unknown.
type lag struct{ milliseconds, bytes int64 }

// topicConfig is what decides when a broker uploads. The zero value is a config that was not read.
type topicConfig struct {
	segmentMs, segmentBytes int64
	// since is when those two were first read with these values, and read is when the config was last read.
	since, read instant
	minInSync   int32
	// localRetentionMs is -1 without a limit.
	localRetentionMs     int64
	tiered, copyDisabled bool
	// canDelay is true if the broker supports the configs that delay uploads.
	canDelay bool
	lag      lag
}

func (c topicConfig) known() bool { return c.segmentMs != 0 }

func (c topicConfig) delays() bool { return c.canDelay && c.lag != lag{} }

func (c topicConfig) uploads() overdue.Topic {
	if !c.tiered {
		return overdue.Topic{RemoteStorage: codec.RemoteStorageDisabled}
	}
	return overdue.Topic{RemoteStorage: codec.RemoteStorageEnabled, CopyDisabled: c.copyDisabled}
}

// ReadTopics reads whether topics are tiered, and whether their copying is disabled. If DESCRIBE_CONFIGS is denied,
// a topic's status is unknown. Topics with other errors are left out.
func ReadTopics(ctx context.Context, broker kmsg.Requestor, topics []string) map[string]overdue.Topic {
	all, _ := lookup.TopicConfigs(ctx, broker, topics, remoteStorageEnable, copyDisable) // Each topic has the error too.
	uploads := make(map[string]overdue.Topic, len(all))
	for topic, read := range all {
		switch {
		case read.Err == nil:
			uploads[topic] = configOf(read.Values).uploads()
		case errors.Is(read.Err, kerr.TopicAuthorizationFailed):
			uploads[topic] = overdue.Topic{RemoteStorage: codec.RemoteStorageUnknown}
		}
	}
	return uploads
}

// refreshConfigs reads the configs every discoverEvery, and when a topic is new or has got remote storage.
func (c *catalog) refreshConfigs(ctx context.Context, samples []Sample) {
	var topics []string
	stale := c.opts.Now().Sub(c.discovered) >= discoverEvery
	for _, s := range samples {
		topics = append(topics, s.Topic)
		config := c.configs[s.Topic]
		stale = stale || config.known() && !config.tiered && showsTiering(s)
	}
	topics = slices.Compact(topics)
	if !stale && len(without(topics, c.topics)) == 0 {
		return
	}
	c.configs = c.readConfigs(ctx, topics)
	if ctx.Err() == nil {
		c.topics = topics
		c.discovered = c.opts.Now()
	}
}

// readConfigs returns the configs of topics, except where DESCRIBE_CONFIGS is denied. If a request
// fails, the last ones stay: alerts must not end because of that.
func (c *catalog) readConfigs(ctx context.Context, topics []string) map[string]topicConfig {
	began := instantOf(c.opts.Now())
	configs := make(map[string]topicConfig, len(topics))
	var err error
	for chunk := range slices.Chunk(topics, configsAtOnce) {
		if err == nil {
			err = c.addConfigs(ctx, configs, chunk, began)
			continue
		}
		for _, topic := range chunk {
			if last, known := c.configs[topic]; known {
				configs[topic] = last
			}
		}
	}
	if err != nil {
		c.opts.Logger.Debug("the configured copy lags cannot be read", "error", err)
	}
	return configs
}

// addConfigs is readConfigs for some of the topics. It returns the error of the request that has failed.
func (c *catalog) addConfigs(ctx context.Context, configs map[string]topicConfig, topics []string, began instant) error {
	all, err := lookup.TopicConfigs(ctx, counted{c.client, c.requests}, topics, remoteStorageEnable, copyLagTime, copyLagBytes,
		localRetentionTime, localRetentionBytes, retentionTime, retentionBytes, copyDisable, segmentTime, segmentBytes, minInSyncReplicas)
	for topic, read := range all {
		switch last, known := c.configs[topic]; {
		case read.Err == nil:
			config := configOf(read.Values)
			config.read = began
			config.since = last.since
			if config.segmentMs != last.segmentMs || config.segmentBytes != last.segmentBytes {
				config.since = instantOf(c.opts.Now())
			}
			configs[topic] = config
		case known && errors.Is(read.Err, err):
			configs[topic] = last
		}
	}
	return err
}

func configOf(values map[string]string) (config topicConfig) {
	numbers := map[string]int64{}
	for name, value := range values {
		if v, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil {
			numbers[name] = v
		}
	}
	config.tiered = values[remoteStorageEnable] == "true"
	config.copyDisabled = values[copyDisable] == "true"
	config.segmentMs = numbers[segmentTime]
	config.segmentBytes = numbers[segmentBytes]
	config.minInSync = int32(min(numbers[minInSyncReplicas], math.MaxInt32)) //nolint:gosec // Brokers accept no value below 1.
	config.localRetentionMs = localRetention(numbers, localRetentionTime, retentionTime)
	_, config.canDelay = numbers[copyLagTime]
	config.lag = lag{
		effective(numbers, copyLagTime, localRetentionTime, retentionTime),
		effective(numbers, copyLagBytes, localRetentionBytes, retentionBytes),
	}
	if config.lag.milliseconds == 0 || config.lag.bytes == 0 { // a broker uploads when either delay is over
		config.lag = lag{}
	}
	return config
}

// effective returns a lag as LogConfig.remoteCopyLagMs and remoteCopyLagBytes do: -1 stands for
// the local retention, and there -2 stands for the retention. -1: there is no such lag.
func effective(configs map[string]int64, lag, local, whole string) int64 {
	v, ok := configs[lag]
	if !ok {
		return -1
	}
	if v == -1 {
		return localRetention(configs, local, whole)
	}
	return max(v, -1)
}

// localRetention returns a local retention, or -1 if there is none.
func localRetention(configs map[string]int64, local, whole string) int64 {
	v, ok := configs[local]
	if v == -2 {
		v, ok = configs[whole]
	}
	if !ok || v < 0 {
		return -1
	}
	return v
}
