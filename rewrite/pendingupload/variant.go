// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

// variant is what differs between the three kinds of machine: plain serves -6 (decide.go), older
// makes -5 for a broker that has none (older.go), and replica is that of NewReplica. Each embeds
// its Machine, which has the partitions, the stages, the lookups and the response.
type variant interface {
	// read reads the response to a lookup.
	read(k kind, response []byte) error
	// apply takes what a ListOffsets lookup says of an undecided partition.
	apply(k kind, i int, at point)
	// endStage follows the last response of a stage.
	endStage()

	// epochs returns how many epochs are requested of a partition that waits for a round.
	epochs(i int) int
	// epoch returns one of them.
	epoch(i, k int) int32
	// takeEnd takes a row of a round, and returns the next r.found. A pointer to r would move it to the heap.
	takeEnd(r round, e epochEnd) findings
	// endRows follows the last row of a partition that is still undecided.
	endRows(i int, found findings)

	// overwrites reports whether a partition's result takes the place of the broker's, which has this error code.
	overwrites(p *partition, code int16) bool
	// complete follows the patching of the response, and drops what is no longer needed.
	complete()
	// extraSize is the number of bytes that it holds besides the Machine's.
	extraSize() int64
}
