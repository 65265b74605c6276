// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"
)

// A record's value, all numbers big endian:
//
//	 0  4 bytes  magic
//	 4  4        CRC-32C of all that follows
//	 8  8        run: the number of the topic in its turn
//	16  4        producer, counted from 0
//	20  4        partition
//	24  8        number of its producer in its partition, from 0
//	32  8        due time, nanoseconds since 1970
//	40  ...      filling, a piece of the sample
const (
	recordMagic = 0x74676c64 // "tgld"
	headerSize  = 40
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli) // in hardware, several GB/s; only read

// stamp is the header of a record's value.
type stamp struct {
	run       uint64
	producer  uint32
	partition int32
	number    uint64
	due       int64
}

// put writes s and its checksum into a value.
func (s stamp) put(value []byte) {
	binary.BigEndian.PutUint32(value, recordMagic)
	binary.BigEndian.PutUint64(value[8:], s.run)
	binary.BigEndian.PutUint32(value[16:], s.producer)
	binary.BigEndian.PutUint32(value[20:], uint32(s.partition))
	binary.BigEndian.PutUint64(value[24:], s.number)
	binary.BigEndian.PutUint64(value[32:], uint64(s.due))
	binary.BigEndian.PutUint32(value[4:], crc32.Checksum(value[8:], castagnoli))
}

// readStamp returns the stamp of a value, or an error if the value is corrupt.
func readStamp(value []byte) (stamp, error) {
	if len(value) < headerSize || binary.BigEndian.Uint32(value) != recordMagic {
		return stamp{}, fmt.Errorf("a value of %d bytes without the mark of the load test: %x", len(value), value[:min(len(value), 16)])
	}
	if want, got := binary.BigEndian.Uint32(value[4:]), crc32.Checksum(value[8:], castagnoli); want != got {
		return stamp{}, fmt.Errorf("a value of %d bytes with checksum %08x and not %08x", len(value), got, want)
	}
	return stamp{
		run: binary.BigEndian.Uint64(value[8:]), producer: binary.BigEndian.Uint32(value[16:]),
		partition: int32(binary.BigEndian.Uint32(value[20:])), number: binary.BigEndian.Uint64(value[24:]),
		due: int64(binary.BigEndian.Uint64(value[32:])),
	}, nil
}

// dueTime is when the record was due.
func (s stamp) dueTime() time.Time { return time.Unix(0, s.due) }
