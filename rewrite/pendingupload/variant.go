// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

// variant is what differs between the two kinds of machine: plain serves -6 (decide.go), and older
// makes -5 for a broker that has none (older.go). Each embeds its Machine, which has the partitions,
// the stages, the lookups and the response.
type variant interface {
	// read reads the response to a lookup.
	read(k kind, response []byte) error
	// apply takes what a ListOffsets lookup says of an undecided partition.
	apply(k kind, i int, at point)
	// endStage is called after the last response of a stage.
	endStage()

	// epochs returns how many epochs are requested of a partition that waits for a round.
	epochs(i int) int
	// epoch returns the k-th of those epochs.
	epoch(i, k int) int32
	// takeEnd takes a row of a round, and returns the next value of r.found. r is passed by value, because a
	// pointer would move it to the heap.
	takeEnd(r round, e epochEnd) findings
	// endRows is called after the last row of a partition that is still undecided.
	endRows(i int, found findings)

	// overwrites reports whether a partition's result replaces the broker's result, whose error code is code.
	overwrites(p *partition, code int16) bool
	// complete is called after the response is patched, and frees the state that is no longer needed.
	complete()
	// extraSize returns the number of bytes that the variant holds in addition to its Machine.
	extraSize() int64
}
