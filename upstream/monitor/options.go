// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite/pendingupload"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// RemoteStorage tells the remote storage status of topics, as for sessions.
type RemoteStorage interface {
	ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage
	ObserveRemoteStorage(topics []string)
}

// Uploads knows what is uploaded where brokers have no -5, as for sessions.
type Uploads interface {
	UploadsReady() bool
	ResolveUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded
	ResolveCurrentUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded
}

// Client sends requests to the cluster. A kgo.Client is one.
type Client interface {
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Broker(id int) *kgo.Broker
	Close()
}

// Options configure a Monitor or a Prober. All are required, except where a default is named. A Prober does not use
// Registerer, and Prober.RoundOf requires only Client.
type Options struct {
	// Client sends the requests. A Monitor closes it, and a Prober does not.
	Client Client
	// Topics are names, or patterns of path.Match. Default: all topics with remote storage.
	Topics []string
	// ExcludeTopics are names or patterns of topics that are left out. Default: none.
	ExcludeTopics []string
	// ByTopic exports no series for partitions, and keeps no trends. MaxPartitions does not apply.
	ByTopic bool
	// Interval is the time from the start of one round to that of the next. With Prober.RoundOf, 0 means that the caller
	// waits for the verdicts, so that no probe is left to a later round.
	Interval time.Duration
	// MaxPartitions bounds the partitions, and with them the series. The first ones are
	// monitored, in the order of their topics' names.
	MaxPartitions int
	// MaxExportedTopics bounds the topics that have series of their own. The others are monitored too, and share one set
	// of series. Default: no limit.
	MaxExportedTopics int
	// OverdueAfter is how long a closed segment may be due for upload. Default: overdue.After.
	OverdueAfter time.Duration
	// FetchBudget is the bytes of records that may be fetched from each leader in 30 seconds. Default: overdue.FetchBudget.
	FetchBudget int64
	// WithoutRead sends no request that needs READ on the monitored topics, and lets their partitions be unverified.
	WithoutRead bool
	// NoAges leaves out the timestamps of pending records, each of which costs a batch.
	NoAges bool
	// RemoteStorage says which topics are tiered.
	RemoteStorage RemoteStorage
	// Uploads is nil unless offsets are read from the topic __remote_log_metadata.
	Uploads Uploads
	// Logger gets a line when a trouble begins, such as failing rounds or overdue uploads, and one when it ends.
	// Default: nothing is logged.
	Logger *slog.Logger
	// Registerer gets the metrics until Close. Default: none are registered.
	Registerer prometheus.Registerer
	// Now is the clock. Default: time.Now.
	Now func() time.Time
}

// withDefaults returns a copy in which the defaults replace the missing options.
func (o Options) withDefaults() *Options {
	o.OverdueAfter = cmp.Or(o.OverdueAfter, overdue.After)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Now == nil {
		o.Now = time.Now
	}
	return &o
}

// matches reports whether a topic is monitored.
func (o *Options) matches(topic string) bool {
	return !codec.NeverTiered(topic) && (len(o.Topics) == 0 || lookup.Matches(topic, o.Topics...)) &&
		!lookup.Matches(topic, o.ExcludeTopics...)
}
