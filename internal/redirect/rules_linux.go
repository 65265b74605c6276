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

// ownPriority is SO_PRIORITY of this process's sockets, which may have the redirected user. A mark
// would do too, but other rules and routes act on marks. Queueing disciplines treat this value as 0.
const ownPriority = 0x7467_0000

// Exempt is a net.Dialer.Control for sockets that no table redirects. It needs CAP_NET_ADMIN.
func Exempt(_, _ string, c syscall.RawConn) error {
	var err error
	return errors.Join(c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PRIORITY, ownPriority) }), err)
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
//	chain redirect, nat:  USER tcp flags syn  redirect to : DESTINATION map @routes
//	chain reset, filter:  USER tcp sport @direct DESTINATION @destinations  reject with tcp reset
//	                      meta skuid != @user DESTINATION @ports            reject with tcp reset
//
// USER is "meta skuid @user meta priority != ownPriority".
func (t *Table) addRules() error {
	var err error
	add := func(s nftables.Set) *nftables.Set {
		s.Table = t.table
		err = errors.Join(err, t.conn.AddSet(&s, nil))
		return &s
	}
	chain := func(name string, kind nftables.ChainType, priority nftables.ChainPriority) *nftables.Chain {
		return t.conn.AddChain(&nftables.Chain{Table: t.table, Name: name, Type: kind, Hooknum: nftables.ChainHookOutput, Priority: &priority})
	}
	t.user = add(nftables.Set{Name: "user", KeyType: nftables.TypeUID, HasTimeout: true})
	t.direct = add(nftables.Set{Name: "direct", KeyType: nftables.TypeInetService})
	t.families = []*family{
		{name: "4", protocol: unix.NFPROTO_IPV4, address: nftables.TypeIPAddr, offset: 16, length: 4},
		{name: "6", protocol: unix.NFPROTO_IPV6, address: nftables.TypeIP6Addr, offset: 24, length: 16},
	}
	// The first translation of a connection counts, and others, such as kube-proxy's, have -100.
	redirect, reset := chain("redirect", nftables.ChainTypeNAT, -101), chain("reset", nftables.ChainTypeFilter, 0)
	for _, f := range t.families {
		destination := nftables.MustConcatSetType(f.address, nftables.TypeInetService)
		f.routes = add(nftables.Set{Name: "routes" + f.name, KeyType: destination, IsMap: true, DataType: nftables.TypeInetService})
		f.destinations = add(nftables.Set{Name: "destinations" + f.name, KeyType: destination})
		f.ports = add(nftables.Set{Name: "ports" + f.name, KeyType: destination})
		rule := func(c *nftables.Chain, parts ...[]expr.Any) {
			t.conn.AddRule(&nftables.Rule{Table: t.table, Chain: c, Exprs: slices.Concat(f.tcp(), slices.Concat(parts...))})
		}
		user := []expr.Any{
			meta(expr.MetaKeySKUID), in(t.user),
			meta(expr.MetaKeyPRIORITY), &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, ownPriority)},
		}
		route := append(f.destination(), &expr.Lookup{SourceRegister: 1, SetName: f.routes.Name, SetID: f.routes.ID, IsDestRegSet: true, DestRegister: 1})
		reject := []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}
		notUser := in(t.user)
		notUser.Invert = true
		rule(redirect, user, syn(), route, []expr.Any{&expr.Redir{RegisterProtoMin: 1}})
		rule(reset, user, []expr.Any{tcpHeader(0, 2, 1), in(t.direct)}, f.destination(), []expr.Any{in(f.destinations)}, reject)
		rule(reset, f.destination(), []expr.Any{in(f.ports), meta(expr.MetaKeySKUID), notUser}, reject)
	}
	return errors.Join(err, t.conn.Flush())
}

func meta(key expr.MetaKey) *expr.Meta { return &expr.Meta{Key: key, Register: 1} }

func equals(b byte) *expr.Cmp { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{b}} }

func in(set *nftables.Set) *expr.Lookup {
	return &expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID}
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
