// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// API keys that tiergate treats, as in ApiKeys.java.
const (
	KeyProduce              = int16(kmsg.Produce)
	KeyFetch                = int16(kmsg.Fetch)
	KeyListOffsets          = int16(kmsg.ListOffsets)
	KeyMetadata             = int16(kmsg.Metadata)
	KeyFindCoordinator      = int16(kmsg.FindCoordinator)
	KeyListGroups           = int16(kmsg.ListGroups)
	KeyApiVersions          = int16(kmsg.ApiVersions)
	KeyOffsetForLeaderEpoch = int16(kmsg.OffsetForLeaderEpoch)
	KeyAlterReplicaLogDirs  = int16(kmsg.AlterReplicaLogDirs)
	KeyDescribeLogDirs      = int16(kmsg.DescribeLogDirs)
	KeyEnvelope             = int16(kmsg.Envelope)
	KeyDescribeCluster      = int16(kmsg.DescribeCluster)
	KeyListTransactions     = int16(kmsg.ListTransactions)
	KeyShareFetch           = int16(kmsg.ShareFetch)
	KeyShareAcknowledge     = int16(kmsg.ShareAcknowledge)
)

// Timestamps of ListOffsets that mean a place and not a time, as in
// ListOffsetsRequest.java.
const (
	LatestTimestamp                int64 = -1
	EarliestTimestamp              int64 = -2
	MaxTimestamp                   int64 = -3
	EarliestLocalTimestamp         int64 = -4 // KIP-405
	LatestTieredTimestamp          int64 = -5 // KIP-1005
	EarliestPendingUploadTimestamp int64 = -6 // KIP-1023
)

// These are the API versions that timestamp -6 and its lookups depend on.
const (
	// ListOffsetsLocal is the first version of ListOffsets with -4, and where Kafka 3.6 to
	// 3.8 end.
	ListOffsetsLocal int16 = 8
	// ListOffsetsTiered is the first version with -5, and where Kafka 3.9 ends.
	ListOffsetsTiered int16 = 9
	// ListOffsetsTimeout is the first version with a TimeoutMs field (KIP-1075), and where
	// Kafka 4.0 and 4.1 end.
	ListOffsetsTimeout int16 = 10
	// ListOffsetsPendingUpload is the first version with -6, since Kafka 4.2.
	ListOffsetsPendingUpload int16 = 11
	// OffsetForLeaderEpochLookup is the version of epoch lookups: the first flexible one.
	OffsetForLeaderEpochLookup int16 = 4
	// ApiVersionsFlexible is the first flexible version of ApiVersions' bodies, and the first in
	// which clients name their software (KIP-511). The response header is never flexible.
	ApiVersionsFlexible int16 = 3
	// FetchGuard is the version of Fetch that is used to look up aborted transactions. It is the first version with
	// zstd, and the last in which a leader cannot redirect the client to a follower (KIP-392).
	FetchGuard int16 = 10
	// MetadataTopicIDs is the version of Metadata that topic ids are looked up with.
	MetadataTopicIDs int16 = 12
)

// VersionRange is the range of versions in which a broker offers an API.
type VersionRange struct{ Lowest, Highest int16 }

// Has says whether a version is offered.
func (r VersionRange) Has(version int16) bool { return r.Lowest <= version && version <= r.Highest }

// BrokerVersions holds a broker's version ranges for the APIs that -6 depends on. An API that the broker does not
// offer has the range 0 to -1.
type BrokerVersions struct{ ListOffsets, OffsetForLeaderEpoch, Metadata VersionRange }

// NoVersions returns the versions of a broker that offers none of these APIs.
func NoVersions() BrokerVersions {
	none := VersionRange{0, -1}
	return BrokerVersions{none, none, none}
}

// Add records one row of an ApiVersions response.
func (b *BrokerVersions) Add(key, lowest, highest int16) {
	switch key {
	case KeyListOffsets:
		b.ListOffsets = VersionRange{lowest, highest}
	case KeyOffsetForLeaderEpoch:
		b.OffsetForLeaderEpoch = VersionRange{lowest, highest}
	case KeyMetadata:
		b.Metadata = VersionRange{lowest, highest}
	}
}

// MetadataManagerClass is the config that names a broker's RemoteLogMetadataManager. TopicBasedManager is its default,
// and writes RemoteLogMetadata. Source: RemoteLogManagerConfig.
const (
	MetadataManagerClass = "remote.log.metadata.manager.class.name"
	TopicBasedManager    = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"
)

// RemoteLogMetadata is the topic of TopicBasedRemoteLogMetadataManager.
const RemoteLogMetadata = "__remote_log_metadata"

// NeverTiered is true for the topics that Kafka keeps local whatever their configs say:
// Topic.isInternal, TopicBasedRemoteLogMetadataManagerConfig's
// REMOTE_LOG_METADATA_TOPIC_NAME and Topic.CLUSTER_METADATA_TOPIC_NAME, as in
// UnifiedLog.isRemoteLogEnabled.
func NeverTiered(topic string) bool {
	switch topic {
	case "__consumer_offsets", "__transaction_state", "__share_group_state", RemoteLogMetadata, "__cluster_metadata":
		return true
	}
	return false
}

// IsTopicName reports whether a text has the length and the characters of a topic's name. Source: Topic.validate.
// A regular expression for that would take 230 KiB in every process.
func IsTopicName(text string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	return text != "" && len(text) <= 249 && strings.Trim(text, allowed) == ""
}

// RemoteStorage is the remote storage status of a topic (remote.storage.enable) or of a
// broker (remote.log.storage.system.enable).
type RemoteStorage uint8

const (
	// RemoteStorageUnavailable means that the config could not be read for now. A request that needs it fails with
	// a retriable error.
	RemoteStorageUnavailable RemoteStorage = iota
	// RemoteStorageUnknown means that the brokers do not let the config be read.
	RemoteStorageUnknown
	// RemoteStorageDisabled means that nothing is uploaded.
	RemoteStorageDisabled
	// RemoteStorageEnabled means that complete segments are uploaded.
	RemoteStorageEnabled
)

// Known says whether the config was read.
func (r RemoteStorage) Known() bool {
	return r == RemoteStorageDisabled || r == RemoteStorageEnabled
}

// String is "unavailable", "unknown", "disabled" or "enabled", as in metric labels.
func (r RemoteStorage) String() string {
	switch r {
	case RemoteStorageUnavailable:
		return "unavailable"
	case RemoteStorageDisabled:
		return "disabled"
	case RemoteStorageEnabled:
		return "enabled"
	case RemoteStorageUnknown:
	}
	return "unknown"
}

// maxKnownKey bounds the table of highestKnown.
const maxKnownKey = 127

// highestKnown has the highest version of each API that this release knows, -1 for those it does
// not know.
var highestKnown = func() (versions [maxKnownKey + 1]int16) {
	for key := range versions {
		versions[key] = -1
		if r := kmsg.RequestForKey(int16(key)); r != nil {
			versions[key] = r.MaxVersion()
		}
	}
	return versions
}()

// HighestKnown returns the highest version of an API that this release knows, and -1 if it does
// not know the API.
func HighestKnown(key int16) int16 {
	if key < 0 || key > maxKnownKey {
		return -1
	}
	return highestKnown[key]
}
