// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// clusterID is the default of Options.ClusterID. Clusters can share it, because they never connect to each other.
const clusterID = "dGllcmdhdGUtdGVzdHMtMQ"

// baseProperties make a small, quick broker and controller.
func (n *Node) baseProperties() map[string]string {
	var voters, listeners, advertised []string
	protocols := []string{"CONTROLLER:PLAINTEXT"}
	for _, m := range n.cluster.nodes {
		if m.isController() {
			voters = append(voters, fmt.Sprintf("%d@%s", m.options.NodeID, m.at(m.controllerPort)))
		}
	}
	for _, l := range n.listeners {
		listeners = append(listeners, l.Name+"://"+n.at(l.Port))
		protocols = append(protocols, l.Name+":"+l.Protocol)
		advertised = append(advertised, l.Name+"://"+n.advertised(l))
	}
	if n.isController() {
		listeners = append(listeners, "CONTROLLER://"+n.at(n.controllerPort))
	}
	replicas := strconv.Itoa(min(len(n.cluster.Brokers()), 3))
	p := map[string]string{
		"process.roles":                    string(n.options.Role),
		"node.id":                          strconv.Itoa(int(n.options.NodeID)),
		"controller.quorum.voters":         strings.Join(voters, ","),
		"controller.listener.names":        "CONTROLLER",
		"inter.broker.listener.name":       "PLAINTEXT",
		"listeners":                        strings.Join(listeners, ","),
		"listener.security.protocol.map":   strings.Join(protocols, ","),
		"log.dirs":                         n.DataDir(),
		"auto.create.topics.enable":        "false",
		"group.initial.rebalance.delay.ms": "0",
		// A started broker takes its partitions at its next heartbeat. In 4.1 this is also the time that
		// the controller has for a response.
		"broker.heartbeat.interval.ms": "1000",
		// On a busy machine, controllers may not hear from each other for the default of 2 s. They then keep electing a
		// new leader, and no topic can be created. The longer timeout does not delay a restart, because a controller
		// that is stopped resigns at once.
		"controller.quorum.fetch.timeout.ms":   "10000",
		"controller.quorum.request.timeout.ms": "10000",
		// A broker ends if it is not registered by then. The default of a minute is short on a
		// machine that is busy with other brokers.
		"initial.broker.registration.timeout.ms": strconv.FormatInt(WaitTimeout.Milliseconds(), 10),

		// These settings fit two cores and a small heap. By default, the log cleaner alone would take 128 MiB.
		"num.network.threads":                          "2",
		"num.io.threads":                               "4",
		"background.threads":                           "2",
		"log.cleaner.dedupe.buffer.size":               "4194304",
		"offsets.topic.num.partitions":                 "3",
		"transaction.state.log.num.partitions":         "3",
		"share.coordinator.state.topic.num.partitions": "1",

		"offsets.topic.replication.factor":                 replicas,
		"transaction.state.log.replication.factor":         replicas,
		"transaction.state.log.min.isr":                    "1",
		"transaction.max.timeout.ms":                       "3600000", // an hour
		"share.coordinator.state.topic.replication.factor": replicas,
		"share.coordinator.state.topic.min.isr":            "1",

		// With these intervals, retention and uploads happen within about a second.
		"log.retention.check.interval.ms": "500",
		"log.initial.task.delay.ms":       "500",
		"log.segment.delete.delay.ms":     "500",
	}
	if n.isBroker() {
		p["advertised.listeners"] = strings.Join(advertised, ",")
	} else {
		p["listener.security.protocol.map"] += ",PLAINTEXT:PLAINTEXT" // Kafka requires the entry, although there is no such listener.
	}
	return p
}

// Undisturbed returns properties that keep a cluster stable while its brokers wait for a processor. By default, a
// broker is fenced after 9 s, which causes elections, the controller is replaced after 2 s, and a replica leaves the
// ISR after 30 s. The longer timeouts have a price: a killed broker is also fenced later, and a restarted broker cannot
// register until its earlier session has ended.
func Undisturbed() map[string]string {
	return map[string]string{
		"broker.session.timeout.ms":          "15000",
		"controller.quorum.fetch.timeout.ms": "30000",
		"replica.lag.time.max.ms":            "120000",
	}
}

// tieredProperties turn tiered storage on (KIP-405). The remote storage is a local directory, as in Kafka's own tests.
func (c *Cluster) tieredProperties() map[string]string {
	return map[string]string{
		"remote.log.storage.system.enable":                         "true",
		"remote.log.storage.manager.class.name":                    "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.storage.manager.impl.prefix":                   "rsm.config.",
		"rsm.config.dir":                                           c.RemoteDir(),
		"remote.log.metadata.manager.listener.name":                "PLAINTEXT",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "1",
		"rlmm.config.remote.log.metadata.topic.num.partitions":     "3",
		"remote.log.manager.task.interval.ms":                      "500",
		"remote.log.manager.thread.pool.size":                      "2",
		"remote.log.manager.copier.thread.pool.size":               "2",
		"remote.log.manager.expiration.thread.pool.size":           "2",
		"remote.log.reader.threads":                                "2",
	}
}

// writeProperties writes the node's server.properties.
func (n *Node) writeProperties() error {
	if err := os.MkdirAll(n.dir, 0o755); err != nil {
		return fmt.Errorf("directory of node %d: %w", n.options.NodeID, err)
	}
	p := n.cluster.properties(n)
	keys := slices.Sorted(maps.Keys(p))
	var b strings.Builder
	for _, key := range keys {
		fmt.Fprintf(&b, "%s=%s\n", key, strings.ReplaceAll(p[key], `\`, `\\`))
	}
	if err := os.WriteFile(n.PropertiesPath(), []byte(b.String()), 0o644); err != nil {
		return fmt.Errorf("properties of node %d: %w", n.options.NodeID, err)
	}
	return nil
}

// RemoteDir is the directory of the remote storage that all nodes share.
func (c *Cluster) RemoteDir() string { return filepath.Join(c.dir, "remote") }
