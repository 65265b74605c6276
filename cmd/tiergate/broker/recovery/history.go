// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

// Epoch is the first offset of a leader epoch.
type Epoch struct {
	Epoch  int32
	Offset int64
}

// History says in which leader epoch each offset of a log was written. Two logs that have the same epoch at an offset
// have the same records up to that offset.
type History struct {
	// Epochs are in order, and begin below End.
	Epochs []Epoch
	// End is the offset after the last record.
	End int64
}

// Start returns the first offset whose epoch is known.
func (h History) Start() int64 {
	if len(h.Epochs) == 0 {
		return h.End
	}
	return h.Epochs[0].Offset
}

// From returns the epochs that remain when the log start rises to an offset of the history.
func (h History) From(start int64) []Epoch {
	epochs := []Epoch{{Epoch: h.epochAt(start), Offset: start}}
	for _, e := range h.Epochs {
		if e.Offset > start {
			epochs = append(epochs, e)
		}
	}
	return epochs
}

// LastEpoch returns the epoch of the last record, or -1.
func (h History) LastEpoch() int32 { return h.epochAt(h.End - 1) }

func (h History) epochAt(offset int64) int32 {
	epoch := int32(-1)
	for _, e := range h.Epochs {
		if e.Offset <= offset {
			epoch = e.Epoch
		}
	}
	return epoch
}

// EpochEnd is a replica's response for a leader epoch: its highest epoch up to that one, and the offset at which it ends.
type EpochEnd struct {
	Epoch int32
	End   int64
}

// sharedWith returns the offset up to which a replica has the same records, given its response for one of the epochs.
// Source: AbstractFetcherThread.getOffsetTruncationState.
func (h History) sharedWith(other EpochEnd) int64 {
	for _, e := range h.Epochs {
		if e.Epoch > other.Epoch {
			return min(other.End, e.Offset)
		}
	}
	return min(other.End, h.End)
}

// Fork returns the first offset that both histories have with different epochs.
func (h History) Fork(other History) (offset int64, found bool) {
	from := max(h.Start(), other.Start())
	end := min(h.End, other.End)
	offset = end
	for _, epochs := range [][]Epoch{h.Epochs, other.Epochs} {
		for _, e := range epochs {
			if at := max(e.Offset, from); at < offset && h.epochAt(at) != other.epochAt(at) {
				offset = at
			}
		}
	}
	return offset, offset < end
}
