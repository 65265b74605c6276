// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/config"
	"tiergate/rewrite"
	"tiergate/upstream"
	"tiergate/upstream/monitor"
)

// newMonitor returns the upload monitor of a cluster, or nil without the block monitor.
func newMonitor(of config.NamedCluster, to *upstream.Cluster, log *slog.Logger, metrics prometheus.Registerer) (*monitor.Monitor, error) {
	if of.Monitor == nil {
		return nil, nil // a nil Monitor does nothing
	}
	client, err := to.NewClient()
	if err != nil {
		return nil, err
	}
	opts := monitor.Options{
		Client: client, Interval: time.Duration(of.Monitor.Interval), MaxPartitions: of.Monitor.MaxPartitions,
		ByTopic: of.Monitor.Series == config.SeriesTopic, RemoteStorage: to, Logger: log, Registerer: metrics,
	}
	if of.EarliestPendingUpload == rewrite.PendingUploadMetadataTopic {
		opts.Uploads = uploads{to}
	}
	for _, topic := range of.Monitor.Topics {
		opts.Topics = append(opts.Topics, string(topic))
	}
	for _, topic := range of.Monitor.ExcludeTopics {
		opts.ExcludeTopics = append(opts.ExcludeTopics, string(topic))
	}
	return monitor.New(opts)
}
