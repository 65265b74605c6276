// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package raw

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
)

// clientID is that of all requests.
const clientID = "loadtest-raw"

// NewExchange returns the exchange of an API. frame is the length of the larger frame of Fetch and
// Produce, at least 64 bytes; ListOffsets and Metadata always have the same frames.
func NewExchange(key int16, frame int) Exchange {
	switch key {
	case codec.KeyProduce:
		return Exchange{Key: key, Request: frame, Response: ackSize}
	case codec.KeyFetch:
		return Exchange{Key: key, Request: min(frame, fetchSize), Response: frame}
	}
	return Exchange{Key: key, Request: len(fixedRequests()[key]), Response: len(fixedResponse(key, 0))}
}

// fixedRequests are the request frames that are the same every time, but for the correlation id,
// by API key. ListOffsets 9 passes tiergate unchanged on a connection without ApiVersions, which
// the generator's have not.
var fixedRequests = sync.OnceValue(func() map[int16][]byte {
	offsets := kafka.ListOffsetsRequest([]string{"topic"}, kafka.Partitions(10), codec.LatestTimestamp)
	offsets.Version = 9
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 12
	frames := map[int16][]byte{}
	for _, r := range []kmsg.Request{offsets, metadata} {
		frames[r.Key()] = kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, r, 0)
	}
	return frames
})

// fixedResponse returns the response frame to such a request, or nil. In the Metadata response
// all three nodes are at port of 127.0.0.1. A proxy that rewrites them to its own ports of that
// host changes no length.
func fixedResponse(key int16, port int32) []byte {
	switch key {
	case codec.KeyListOffsets:
		offsets := kmsg.NewPtrListOffsetsResponse()
		offsets.Version = 9
		topic := kmsg.NewListOffsetsResponseTopic()
		topic.Topic = "topic"
		for i := range int32(10) {
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Partition = i
			p.Offset = 1000
			p.LeaderEpoch = 3
			topic.Partitions = append(topic.Partitions, p)
		}
		offsets.Topics = append(offsets.Topics, topic)
		return responseFrame(offsets)
	case codec.KeyMetadata:
		metadata := kmsg.NewPtrMetadataResponse()
		metadata.Version = 12
		for i := range int32(3) {
			metadata.Brokers = append(metadata.Brokers, kmsg.MetadataResponseBroker{NodeID: i, Host: "127.0.0.1", Port: port})
		}
		for i := range 10 {
			t := kmsg.NewMetadataResponseTopic()
			t.Topic = new(fmt.Sprintf("topic-%d", i))
			for n := range int32(6) {
				p := kmsg.NewMetadataResponseTopicPartition()
				p.Partition = n
				p.Leader = n % 3
				p.Replicas = []int32{0, 1, 2}
				p.ISR = []int32{0, 1, 2}
				t.Partitions = append(t.Partitions, p)
			}
			metadata.Topics = append(metadata.Topics, t)
		}
		return responseFrame(metadata)
	}
	return nil
}

// versionsResponse responds to ApiVersions of any version with what the server has.
func versionsResponse(version int16) []byte {
	versions := kmsg.NewPtrApiVersionsResponse()
	versions.Version = version
	for key, v := range map[int16]int16{
		codec.KeyProduce: produceVersion, codec.KeyFetch: fetchVersion, codec.KeyListOffsets: 9, codec.KeyMetadata: 12, codec.KeyApiVersions: 4,
	} {
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey = key
		k.MinVersion = v
		k.MaxVersion = v
		if key == codec.KeyApiVersions {
			k.MinVersion = 0
		}
		versions.ApiKeys = append(versions.ApiKeys, k)
	}
	return responseFrame(versions)
}

// responseFrame returns a frame with correlation id 0.
func responseFrame(r kmsg.Response) []byte {
	frame := make([]byte, codec.ResponseFixedLen)
	if r.Key() != codec.KeyApiVersions { // whose header has version 0 always (KIP-511)
		frame = append(frame, 0) // header version 1: no tags
	}
	frame = r.AppendTo(frame)
	codec.PutSize(frame)
	return frame
}

// Most workloads have these two requests. Fetch 11 has the old request header; Produce 9 is
// flexible and lets a proxy find acks.
const (
	produceVersion = 9
	fetchVersion   = 11
	// fetchSize is the length of a Fetch request, unless the response is shorter.
	fetchSize = 200
	// ackSize is the length of the response to a Produce request.
	ackSize = 64
)

// fetchHead is how many bytes of a Fetch request say something; the rest is padding.
const fetchHead = codec.RequestFixedLen + 2 + len(clientID) + 4

// requestStart returns the first bytes of every request of an exchange, but for the correlation id.
func requestStart(x Exchange) []byte {
	switch x.Key {
	case codec.KeyProduce:
		// No header tags, no transactional id, acks -1.
		return append(requestHead(x, produceVersion), 0, 0, 0xff, 0xff)
	case codec.KeyFetch:
		return binary.BigEndian.AppendUint32(requestHead(x, fetchVersion), uint32(x.Response))
	}
	return fixedRequests()[x.Key]
}

// requestHead returns the fixed part of a request and the client id.
func requestHead(x Exchange, version int16) []byte {
	head := binary.BigEndian.AppendUint32(nil, uint32(x.Request-codec.SizeLen))
	head = binary.BigEndian.AppendUint16(head, uint16(x.Key))
	head = binary.BigEndian.AppendUint16(head, uint16(version))
	head = binary.BigEndian.AppendUint32(head, 0)
	head = binary.BigEndian.AppendUint16(head, uint16(len(clientID)))
	return append(head, clientID...)
}

// patternPeriod is a prime, so that a loss or a repetition of any likely size shows.
const patternPeriod = 1<<20 - 3

// pattern gives the bytes of responses: those of another correlation id stand elsewhere in
// the same random period. It is immutable and safe for concurrent use.
type pattern struct {
	twice []byte
}

func newPattern() *pattern {
	p := &pattern{twice: make([]byte, 2*patternPeriod)}
	source := rand.NewChaCha8([32]byte{'p', 'r', 'o', 'x', 'y'})
	_, _ = source.Read(p.twice[:patternPeriod])
	copy(p.twice[patternPeriod:], p.twice[:patternPeriod])
	return p
}

// at returns up to n bytes, at least one, at offset off of the response to id.
func (p *pattern) at(id int32, off int64, n int) []byte {
	from := (int64(uint32(id))*7919 + off) % patternPeriod
	return p.twice[from : from+int64(min(n, patternPeriod))]
}

// compare says at which byte got, at offset off of the response to id, is wrong.
func (p *pattern) compare(id int32, off int64, got []byte) error {
	for len(got) > 0 {
		want := p.at(id, off, len(got))
		if !bytes.Equal(got[:len(want)], want) {
			for i := range want {
				if got[i] != want[i] {
					return fmt.Errorf("response %d, byte %d: %#02x, want %#02x", id, off+int64(i), got[i], want[i])
				}
			}
		}
		off += int64(len(want))
		got = got[len(want):]
	}
	return nil
}
