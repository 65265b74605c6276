// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"tiergate/codec"
)

// addressEdits collects the edits that replace the addresses of one response.
type addressEdits struct {
	rules *Rules
	edits []codec.Edit
	// unmapped lists the nodes that have no address at the proxy, once for each time that the response named the
	// node with its address.
	unmapped []int32
	// refused lists the nodes that got an address that refuses connections.
	refused []int32
	// stale is Conversation.refused. outdated says that one of those nodes is now an available coordinator.
	stale    []int32
	outdated bool
	// named lists the nodes with their original addresses, for Rules.Nodes.
	named []codec.Node
	// clusterID is that of the last broker list. It outlives its response, so that it need not be allocated again.
	clusterID string
	// text holds the encoded addresses that the edits insert, one after the other.
	text []byte
	// dropEndpoints replaces the node endpoints with an empty array. The endpoints are only a hint, so clients work
	// without them.
	dropEndpoints bool
	// cursor and stream read the response, and out has room for the changed one, or is nil. They
	// are here so that they need not be allocated for each response.
	cursor codec.Cursor
	stream Stream
	out    []byte
}

// Scratch is memory that the conversations of one goroutine use in turn, so that they need not allocate for each
// response. The zero value is ready to use.
type Scratch struct {
	edits addressEdits
	// lists is indexed by the version of Metadata, so that clients of different versions do not evict each other's
	// list.
	lists [4]brokerList
}

// brokerList remembers the start of a Metadata response, up to the end of its cluster id, and the rewritten form
// of those bytes. Nearly all responses start with the same bytes. Not parsing them again saves half the cost of
// rewriting.
type brokerList struct {
	rules   *Rules
	version int16
	// came and went are the original and the rewritten bytes that follow codec.ResponseFixedLen.
	came, went []byte
	named      []codec.Node
	clusterID  string
	unmapped   []int32
}

// maxBrokerList is the longest list that is remembered, in bytes: about 500 brokers.
const maxBrokerList = 32 << 10

// list returns where the broker list of a Metadata response is kept, or nil.
func (s *Scratch) list(key, version int16) *brokerList {
	if s == nil || key != codec.KeyMetadata {
		return nil
	}
	return &s.lists[int(version)%len(s.lists)]
}

// repeat adds the remembered edit to a if front starts with the remembered bytes, and reports whether it did so.
func (l *brokerList) repeat(a *addressEdits, version int16, front []byte) bool {
	if l == nil || l.rules != a.rules || l.version != version || !bytes.HasPrefix(front[codec.ResponseFixedLen:], l.came) {
		return false
	}
	a.replace(codec.ResponseFixedLen, codec.ResponseFixedLen+len(l.came), l.went)
	a.named = append(a.named, l.named...)
	a.clusterID = l.clusterID
	a.unmapped = append(a.unmapped, l.unmapped...)
	return true
}

// keep remembers the first n bytes of front and their rewritten form, which is at the start of out. A list with an
// address that refuses connections is not remembered: the node may get its port, and a portKeeper must see that the
// node is still advertised.
func (l *brokerList) keep(a *addressEdits, version int16, front []byte, n int, out []byte) {
	went := out[codec.ResponseFixedLen : len(out)-(len(front)-n)]
	if l == nil || len(a.edits) == 0 || len(a.refused) > 0 || max(n, len(went)) > maxBrokerList {
		return
	}
	l.rules, l.version = a.rules, version
	l.came = append(l.came[:0], front[codec.ResponseFixedLen:n]...)
	l.went = append(l.went[:0], went...)
	l.named = append(l.named[:0], a.named...)
	l.clusterID = a.clusterID
	l.unmapped = append(l.unmapped[:0], a.unmapped...)
}

// maxScratch is how many nodes a Scratch keeps memory for, about 100 bytes each.
const maxScratch = 1000

// SharedResult is the size, in bytes, up to which a changed response is stored in the Scratch, where the next call
// overwrites it. A larger response belongs to the caller.
const SharedResult = 8 << 10

// begin returns empty edits, in the scratch if it is not nil.
func (s *Scratch) begin(rules *Rules) *addressEdits {
	if s == nil {
		return &addressEdits{rules: rules}
	}
	a := &s.edits
	if cap(a.named) > maxScratch || cap(a.edits) > maxScratch {
		*a = addressEdits{}
	}
	if a.out == nil {
		a.out = make([]byte, 0, SharedResult)
	}
	*a = addressEdits{
		rules: rules, edits: a.edits[:0], named: a.named[:0], clusterID: a.clusterID, refused: a.refused[:0], text: a.text[:0], out: a.out,
	}
	return a
}

// apply returns frame with the edits made, or frame itself if there are no edits. frame may be only the first part
// of a response.
func (a *addressEdits) apply(frame []byte) ([]byte, error) {
	if len(a.edits) == 0 {
		return frame, nil
	}
	out := codec.ApplyEdits(a.out, frame, a.edits)
	if codec.Size(out) < 0 {
		return nil, fmt.Errorf("%w: no room to rewrite the addresses", codec.ErrFrameTooLarge)
	}
	return out, nil
}

// observe tells Rules.Nodes which nodes the response named. Call it only after the response was parsed without an
// error.
func (a *addressEdits) observe() {
	if len(a.named) > 0 {
		a.rules.Nodes.ObserveNodes(a.named...)
	}
}

// cluster takes the cluster id of a broker list, or nil if the response has none.
func (a *addressEdits) cluster(id []byte) {
	if a.clusterID != string(id) {
		a.clusterID = string(id)
	}
}

// observeBrokers is observe for a broker list. It fails if the list is that of another cluster.
func (a *addressEdits) observeBrokers() error {
	if len(a.named) > 0 && !a.rules.Nodes.ObserveBrokers(a.clusterID, a.named) {
		return foreignError{}
	}
	return nil
}

// foreignError ends a session that has reached another cluster. Its client would take the advertised addresses for
// that cluster's brokers, and write to the wrong ones.
type foreignError struct{}

func (foreignError) Error() string {
	return "the broker belongs to another cluster than the one that tiergate serves"
}

// Moved tells package proxy that the response is not at fault.
func (foreignError) Moved() bool { return true }

// fate says what happens to the address of a node.
type fate uint8

const (
	// fateKept means that the address stays as the broker sent it.
	fateKept fate = iota
	// fateReplaced means that an address of the proxy is advertised instead.
	fateReplaced
	// fateRefused means that an address is advertised that refuses connections.
	fateRefused
	// fateHidden means that the element that names the node must be removed.
	fateHidden
)

// of decides what happens to the address of a node. It records a node that has no address at the proxy in
// a.unmapped.
func (a *addressEdits) of(nodeID int32) (host string, port int32, f fate) {
	host, port, mapped := a.rules.Addresses.Advertised(nodeID)
	if mapped && port != unmappedPort {
		return host, port, fateReplaced
	}
	if !mapped {
		a.unmapped = append(a.unmapped, nodeID)
		switch a.rules.Unmapped {
		case UnmappedHide:
			return "", 0, fateHidden
		case UnmappedPassthrough:
			return "", 0, fateKept
		case UnmappedReject:
		}
	}
	if port == unmappedPort {
		port = a.rules.refusingPort(nodeID)
	}
	a.refused = append(a.refused, nodeID)
	return host, port, fateRefused
}

// replace adds an edit of the bytes from one offset of the cursor to another.
func (a *addressEdits) replace(from, to int, with []byte) {
	a.edits = append(a.edits, codec.Edit{From: from, To: to, With: with})
}

// node reads a node id, a host and a port, and replaces the host and the port. Every response that has all three
// fields has them in this order. An empty host means "no node" (FindCoordinator returns it with an error) and stays
// unchanged. If the node is hidden, the caller must remove it.
func (a *addressEdits) node(c *codec.Cursor) fate {
	nodeID := c.Int32()
	from := c.Off()
	host := c.String()
	port := c.Int32()
	if c.Err() != nil || len(host) == 0 {
		return fateKept
	}
	if a.rules.Nodes != nil {
		a.named = append(a.named, codec.Node{NodeID: nodeID, Host: a.hostOf(host), Port: port})
	}
	newHost, newPort, f := a.of(nodeID)
	if f == fateReplaced || f == fateRefused {
		start := len(a.text)
		a.text = binary.BigEndian.AppendUint32(codec.AppendString(a.text, c.Encoding(), newHost), uint32(newPort))
		// If append moves text, earlier edits stay valid, because they keep the old array alive.
		a.replace(from, c.Off(), a.text[start:len(a.text):len(a.text)])
	}
	return f
}

// hostOf returns host as a string. If the previous response had the same host at this position, hostOf reuses that
// string to avoid an allocation.
func (a *addressEdits) hostOf(host []byte) string {
	if n := len(a.named); n < cap(a.named) {
		if before := a.named[:n+1][n].Host; before == string(host) {
			return before
		}
	}
	return string(host)
}

// nodes walks an array of nodes and removes the hidden ones. Each node has an id, a host, a port, the fields that
// rest reads, and tags. minSize is the smallest size of a node in bytes, as in Cursor.ArrayLen.
func (a *addressEdits) nodes(c *codec.Cursor, minSize int, rest func()) {
	a.elements(c, minSize, func() fate {
		f := a.node(c)
		rest()
		c.Tags()
		return f
	})
}

// elements walks an array and calls element to read each entry. It removes the hidden entries and corrects the
// array's length.
func (a *addressEdits) elements(c *codec.Cursor, minSize int, element func() fate) {
	lenOff, edits, cut := c.Off(), len(a.edits), 0
	n := c.ArrayLen(minSize)
	first := c.Off()
	for i := 0; i < n && c.Err() == nil; i++ {
		from := c.Off()
		if element() == fateHidden && c.Err() == nil {
			a.replace(from, c.Off(), nil)
			cut++
		}
	}
	if cut > 0 {
		length := codec.Edit{From: lenOff, To: first, With: codec.AppendArrayLen(nil, c.Encoding(), n-cut)}
		a.edits = slices.Insert(a.edits, edits, length)
	}
}

// controller reads the controller's node id. If that node is hidden, the id becomes -1, which means that no
// controller is known.
func (a *addressEdits) controller(c *codec.Cursor) {
	from := c.Off()
	nodeID := c.Int32()
	if c.Err() != nil || nodeID < 0 || a.rules.Unmapped != UnmappedHide {
		return
	}
	if _, _, mapped := a.rules.Addresses.Advertised(nodeID); !mapped {
		a.replace(from, c.Off(), []byte{0xff, 0xff, 0xff, 0xff})
	}
}
