// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"slices"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
)

// placeholderLogin stands for a file of TLS and SASL settings that the operator must supply.
const placeholderLogin = "client.properties"

// report is a finished run. The steps and the texts are functions of it, and read neither disk nor cluster.
type report struct {
	options *Options
	result  *result
	judgments
	// connected means that a broker has responded, and judged that no judgment is missing.
	connected, judged bool
	// withoutQuorum means that the logs were judged although no controller had fenced the broker.
	withoutQuorum bool
	// preparedEarlier counts the directories of earlier runs, and lacking the replicas without one on a used disk.
	preparedEarlier, lacking int

	kafka    shell.Kafka
	topicIDs map[string][16]byte
	// guard is a command that fails on the machine of another node.
	guard  string
	outage outage
	// running are the brokers that run.
	running []int32
	// formatCommand is empty unless the operator must format a log directory.
	formatCommand string
	membership    membership
	pod           pod
	size          output.Size
}

func (r *run) report() *report {
	rep := &report{
		options: r.options, result: r.result, judgments: r.judgments,
		connected: r.metadata != nil, judged: r.judged, withoutQuorum: r.presumesFencing,
		pod: podOf(r.options), size: r.display.size(),
	}
	if r.dirs != nil {
		rep.guard = r.guard()
		rep.outage = r.outage()
		rep.formatCommand = r.formatCommand()
	}
	if !rep.connected {
		return rep
	}

	for _, n := range r.metadata.brokers {
		rep.running = append(rep.running, n.NodeID)
	}

	rep.topicIDs = map[string][16]byte{}
	for _, p := range r.metadata.partitions {
		rep.topicIDs[p.Topic] = p.topicID
	}
	// A judgment is of the topic as it was then.
	for _, j := range r.judgments {
		rep.topicIDs[j.Topic] = j.topicID
	}

	rep.kafka = shell.Kafka{Bootstrap: r.bootstrap(), CommandConfig: r.options.CommandConfig}
	if r.broker.Client.TLS != nil || r.broker.Client.SASL != nil {
		rep.kafka.CommandConfig = cmp.Or(r.options.CommandConfig, placeholderLogin)
	}
	rep.membership = r.membership()
	if r.isOrdinaryStart() {
		rep.lacking = len(r.replicas(func(p *partition) bool { return r.dirs.PartitionDir(p.Partition) == nil }))
	}
	if len(r.options.Plan) == 0 && len(r.candidates) > 0 {
		rep.preparedEarlier = len(r.replicas(r.wasPreparedEarlier))
	}
	return rep
}

func (r *run) wasPreparedEarlier(p *partition) bool {
	_, isCandidate := slices.BinarySearchFunc(r.candidates, p.Partition, (*candidate).Compare)
	return p.leader >= 0 && !isCandidate && !r.lacksLog(p) && r.dirs.PartitionDir(p.Partition).Prepared()
}
