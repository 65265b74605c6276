// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package sim simulates a Kafka cluster with tiered storage inside the process. Clients reach it over TCP on 127.0.0.1.
//
// The simulation has two parts. kfake (github.com/twmb/franz-go/pkg/kfake) provides the cluster: connections, leaders,
// produce, fetch, groups, transactions and ACLs. It also makes every check that a broker makes before it looks at the
// log: unknown topic, not leader, fenced or unknown leader epoch, and a timestamp that the request's version does not
// support. The models of package tierlog provide the logs. If a response depends on what is local and what is uploaded,
// its numbers come from a model.
//
// The records are real. Records that are appended to a model are also produced into kfake, in batches with the same
// leader epochs. If clients produce or delete records in kfake, the model is updated before its next response. So a
// consumer can read from any offset that the simulation returns. Topics with Records set to NoRecords have only
// offsets.
//
// Storage is simulated: there are no segment files and no object store. "Uploaded" and "deleted locally" are offsets in
// a model, which Cluster.Update moves. kfake serves fetches of uploaded records from memory, and also serves
// ListOffsets for -3 and for real timestamps. A broker's remote.log.storage.system.enable appears in DescribeConfigs,
// and has no other effect. There is no replication: the replicas in Metadata have the leader's offsets, unless
// Cluster.SetReplica has set others.
//
// The simulation copies two surprising habits of real brokers. The partitions of a ListOffsets response are not in the
// order of the request. And a partition that is requested twice is returned once, with INVALID_REQUEST.
package sim
