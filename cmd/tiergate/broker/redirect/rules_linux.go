// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect

import (
	"encoding/binary"
	"errors"
	"slices"
	"syscall"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// ownPriority is the SO_PRIORITY that identifies this process's sockets, which may belong to the redirected user. A
// packet mark would work too, but other rules and routes act on marks. Queueing disciplines treat this value as 0. A
// probe's priority also has a value for its table in the bits of probeBits.
const (
	ownPriority = 0x7467_0000
	probeBits   = 0xfff0
)

// firstNAT is the earliest priority that the kernel allows a nat chain. The first translation of a connection counts.
const firstNAT = -199

// Exempt is a net.Dialer.Control for sockets that no table redirects. It needs CAP_NET_ADMIN.
func Exempt(_, _ string, c syscall.RawConn) error {
	return control(c, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY, ownPriority) })
}

func control(c syscall.RawConn, f func(fd int) error) (err error) {
	if failed := c.Control(func(fd uintptr) { err = f(int(fd)) }); failed != nil {
		return failed
	}
	return err
}

// family is IPv4 or IPv6.
type family struct {
	name     string
	protocol byte
	address  nftables.SetDatatype
	// offset and length are those of the destination in the IP header.
	offset, length uint32
	// routes maps the destinations to the ports of their listeners, and ports has the listeners' addresses.
	destinations, routes, ports *nftables.Set
}

// addRules adds the sets, and these rules for each family. Only the sets change later.
//
//	chain redirect, nat:  USER tcp flags syn   redirect to : DESTINATION map @routes
//	                      PROBE tcp flags syn  redirect to : DESTINATION map @routes
//	chain reset, filter:  USER tcp sport @direct DESTINATION @destinations         reject with tcp reset
//	                      USER tcp sport @direct DESTINATION != @ports TRANSLATED  reject with tcp reset
//	                      not PROBE, meta skuid != @user DESTINATION @ports        reject with tcp reset
//
// USER is "meta skuid @user" without the priority of a tiergate, and PROBE the priority of this table's probes.
// TRANSLATED is "ct status dnat ct original proto-dst @dialed", for a destination that another table translates.
func (t *Table) addRules() error {
	var err error
	add := func(s nftables.Set) *nftables.Set {
		s.Table = t.table
		err = errors.Join(err, t.conn.AddSet(&s, nil))
		return &s
	}
	chain := func(name string, kind nftables.ChainType, order nftables.ChainPriority) *nftables.Chain {
		return t.conn.AddChain(&nftables.Chain{Table: t.table, Name: name, Type: kind, Hooknum: nftables.ChainHookOutput, Priority: &order})
	}
	t.user = add(nftables.Set{Name: "user", KeyType: nftables.TypeUID, HasTimeout: true})
	t.direct = add(nftables.Set{Name: "direct", KeyType: nftables.TypeInetService})
	t.dialed = add(nftables.Set{Name: "dialed", KeyType: nftables.TypeInetService})
	t.families = []*family{
		{name: "4", protocol: unix.NFPROTO_IPV4, address: nftables.TypeIPAddr, offset: 16, length: 4},
		{name: "6", protocol: unix.NFPROTO_IPV6, address: nftables.TypeIP6Addr, offset: 24, length: 16},
	}
	redirect, reset := chain("redirect", nftables.ChainTypeNAT, firstNAT), chain("reset", nftables.ChainTypeFilter, 0)
	for _, f := range t.families {
		destination := nftables.MustConcatSetType(f.address, nftables.TypeInetService)
		f.routes = add(nftables.Set{Name: "routes" + f.name, KeyType: destination, IsMap: true, DataType: nftables.TypeInetService})
		f.destinations = add(nftables.Set{Name: "destinations" + f.name, KeyType: destination})
		f.ports = add(nftables.Set{Name: "ports" + f.name, KeyType: destination})
		rule := func(c *nftables.Chain, parts ...[]expr.Any) {
			t.conn.AddRule(&nftables.Rule{Table: t.table, Chain: c, Exprs: slices.Concat(f.tcp(), slices.Concat(parts...))})
		}
		user := append([]expr.Any{meta(expr.MetaKeySKUID), in(t.user)}, priority(expr.CmpOpNeq, ownPriority, probeBits)...)
		route := append(f.destination(),
			&expr.Lookup{SourceRegister: 1, SetName: f.routes.Name, SetID: f.routes.ID, IsDestRegSet: true, DestRegister: 1},
			&expr.Redir{RegisterProtoMin: 1})
		direct, reject := []expr.Any{tcpHeader(0, 2, 1), in(t.direct)}, []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}
		rule(redirect, user, syn(), route)
		rule(redirect, priority(expr.CmpOpEq, t.probe, 0), syn(), route)
		rule(reset, user, direct, f.destination(), []expr.Any{in(f.destinations)}, reject)
		rule(reset, user, direct, f.destination(), []expr.Any{notIn(f.ports)}, translated(), []expr.Any{in(t.dialed)}, reject)
		rule(reset, f.destination(), []expr.Any{in(f.ports), meta(expr.MetaKeySKUID), notIn(t.user)},
			priority(expr.CmpOpNeq, t.probe, 0), reject)
	}
	return errors.Join(err, t.conn.Flush())
}

func meta(key expr.MetaKey) *expr.Meta { return &expr.Meta{Key: key, Register: 1} }

func equals(b byte) *expr.Cmp { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{b}} }

func in(set *nftables.Set) *expr.Lookup {
	return &expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID}
}

func notIn(set *nftables.Set) *expr.Lookup {
	lookup := in(set)
	lookup.Invert = true
	return lookup
}

// priority compares the SO_PRIORITY of a packet, without some bits.
func priority(op expr.CmpOp, value, without uint32) []expr.Any {
	return []expr.Any{
		meta(expr.MetaKeyPRIORITY),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: word(^without), Xor: word(0)},
		&expr.Cmp{Op: op, Register: 1, Data: word(value)},
	}
}

func tcpHeader(offset, length, register uint32) *expr.Payload {
	return &expr.Payload{Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: length, DestRegister: register}
}

// syn matches the first packet of a connection. If this table is what switches connection tracking
// on, packets of older connections pass the nat chain too.
func syn() []expr.Any {
	const flagSYN, flagACK = 0x02, 0x10
	return []expr.Any{
		tcpHeader(13, 1, 1),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{flagSYN | flagACK}, Xor: []byte{0}},
		equals(flagSYN),
	}
}

func (f *family) tcp() []expr.Any {
	return []expr.Any{meta(expr.MetaKeyNFPROTO), equals(f.protocol), meta(expr.MetaKeyL4PROTO), equals(unix.IPPROTO_TCP)}
}

// destination loads address and port. Register 1 begins at NFT_REG32_00.
func (f *family) destination() []expr.Any {
	return []expr.Any{
		&expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: f.offset, Len: f.length, DestRegister: 1},
		tcpHeader(2, 2, unix.NFT_REG32_00+f.length/4),
	}
}

// translated matches a connection whose destination was translated, and loads the port that was dialed. The
// library cannot load that address in a way that "nft list" accepts.
func translated() []expr.Any {
	const statusDNAT = 1 << 5
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeySTATUS, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: word(statusDNAT), Xor: word(0)},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: word(0)},
		&expr.Ct{Key: expr.CtKeyPROTODST, Register: 1},
	}
}

func word(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }
