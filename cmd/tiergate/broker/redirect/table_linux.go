// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

var (
	// ErrPrivilege means that the process lacks CAP_NET_ADMIN.
	ErrPrivilege = errors.New("no permission to use nftables")
	// ErrKernel means that the kernel lacks a required part of nftables.
	ErrKernel = errors.New("the kernel refuses the nftables rules")
	// ErrInUse means that another process owns the table.
	ErrInUse = errors.New("the nftables table exists already")
)

// tableOwner is NFT_TABLE_F_OWNER of Linux 5.13.
const tableOwner = 2

// Table is an nftables table that lasts as long as this process. Its methods are safe for
// concurrent use.
type Table struct {
	mu    sync.Mutex
	conn  *nftables.Conn
	table *nftables.Table
	// user has the user whose connections are redirected, for a limited time.
	user *nftables.Set
	// direct has the source ports of connections that are to be reset, and dialed the ports of all destinations.
	direct, dialed *nftables.Set
	families       []*family
	// probe is the SO_PRIORITY of its probes. Another table of this machine must not redirect them.
	probe uint32
}

// Open creates a table that redirects nothing yet.
//
// Call it before any socket is opened. A process that is killed releases its files from the
// highest descriptor down, and peers only see the end of a connection while the table still
// translates its addresses.
func Open(name string) (*Table, error) {
	var socket *netlink.Conn
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error { socket = c; return nil }))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKernel, err)
	}
	t := &Table{conn: conn, table: &nftables.Table{Name: name, Family: nftables.TableFamilyINet}}
	t.probe = ownPriority | max(crc32.ChecksumIEEE([]byte(name))&probeBits, 0x10)
	if err = createOwned(socket, name); err == nil {
		err = t.addRules()
	}
	if err == nil {
		return t, nil
	}
	t.Close()
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EEXIST) {
		// The table of another owner gives EPERM too.
		if _, err := conn.ListTableOfFamily(name, t.table.Family); err == nil {
			return nil, ErrInUse
		}
		return nil, ErrPrivilege
	}
	return nil, fmt.Errorf("%w: %w", ErrKernel, err)
}

// createOwned sends its own message, because the library cannot set the flags of a table.
func createOwned(socket *netlink.Conn, name string) error {
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: append([]byte(name), 0)},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, tableOwner)},
	})
	if err != nil {
		return err
	}
	batch := func(kind netlink.HeaderType) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request}, Data: []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES}}
	}
	create := netlink.Message{
		Header: netlink.Header{
			Type:  unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE,
			Flags: netlink.Request | netlink.Acknowledge | netlink.Create | netlink.Excl,
		},
		Data: append([]byte{unix.NFPROTO_INET, 0, 0, 0}, attributes...),
	}
	_, err = socket.SendMessages([]netlink.Message{batch(unix.NFNL_MSG_BATCH_BEGIN), create, batch(unix.NFNL_MSG_BATCH_END)})
	if err == nil {
		_, err = socket.Receive()
	}
	return err
}

// Close removes the table. Close redirected connections first.
func (t *Table) Close() { _ = t.conn.CloseLasting() } // the kernel releases a descriptor in any case

// replace replaces the elements of sets in one transaction.
func (t *Table) replace(sets map[*nftables.Set][]nftables.SetElement) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var err error
	for set, elements := range sets {
		t.conn.FlushSet(set)
		if len(elements) > 0 {
			err = errors.Join(err, t.conn.SetAddElements(set, elements))
		}
	}
	if err = errors.Join(err, t.conn.Flush()); err != nil {
		return fmt.Errorf("nftables table %s: %w", t.table.Name, err)
	}
	return nil
}

// Route replaces the destinations that are redirected by those of the listeners.
func (t *Table) Route(listeners []*Listener) error {
	var dialed []uint16
	for _, l := range listeners {
		dialed = append(dialed, l.to.Port())
	}
	sets := map[*nftables.Set][]nftables.SetElement{t.dialed: portSet(dialed)}
	for _, f := range t.families {
		sets[f.destinations] = nil
		sets[f.routes] = nil
		sets[f.ports] = nil
		for _, l := range listeners {
			if l.to.Addr().BitLen() == 8*int(f.length) {
				sets[f.routes] = append(sets[f.routes], nftables.SetElement{Key: key(l.to), Val: port(l.at.Port())})
				sets[f.destinations] = append(sets[f.destinations], nftables.SetElement{Key: key(l.to)})
				sets[f.ports] = append(sets[f.ports], nftables.SetElement{Key: key(l.at)})
			}
		}
	}
	return t.replace(sets)
}

// Renew redirects the new connections of a user for the given time.
func (t *Table) Renew(uid uint32, lease time.Duration) error {
	return t.replace(map[*nftables.Set][]nftables.SetElement{t.user: {{Key: binary.NativeEndian.AppendUint32(nil, uid), Timeout: lease}}})
}

// Reset resets the given sockets that are connected directly, each at its next packet. These sockets replace those of
// the previous call.
func (t *Table) Reset(sockets []Socket) error {
	var sources []uint16
	for _, s := range sockets {
		sources = append(sources, s.Local.Port())
	}
	return t.replace(map[*nftables.Set][]nftables.SetElement{t.direct: portSet(sources)})
}

func portSet(ports []uint16) (elements []nftables.SetElement) {
	slices.Sort(ports)
	for _, p := range slices.Compact(ports) {
		elements = append(elements, nftables.SetElement{Key: port(p)})
	}
	return elements
}

func port(p uint16) []byte { return binary.BigEndian.AppendUint16(nil, p) }

// key is an address and a port as the kernel concatenates them: each padded to four bytes.
func key(at netip.AddrPort) []byte {
	return append(append(at.Addr().AsSlice(), port(at.Port())...), 0, 0)
}
