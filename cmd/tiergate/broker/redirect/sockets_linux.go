// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Socket is a TCP socket of this network namespace. Remote is what its owner has dialed, also if
// it is redirected.
type Socket struct {
	Local, Remote netip.AddrPort
	UID, Inode    uint32
	// Connecting: its SYN has no response yet.
	Connecting bool
}

// Sizes of inet_diag_req_v2 and inet_diag_msg, and the states of an open socket. Source: sock_diag(7).
const (
	diagRequestSize = 56
	diagMessageSize = 72
	openStates      = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_FIN_WAIT2
)

// SocketsTo returns the sockets that are connected, or connecting, to a port of any host.
func SocketsTo(port uint16) ([]Socket, error) {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, fmt.Errorf("list sockets: %w", err)
	}
	defer conn.Close()
	var all []Socket
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} { // Java uses AF_INET6 for IPv4 too
		request := make([]byte, diagRequestSize)
		request[0] = family
		request[1] = unix.IPPROTO_TCP
		binary.NativeEndian.PutUint32(request[4:], openStates)
		binary.BigEndian.PutUint16(request[10:], port)
		messages, err := conn.Execute(netlink.Message{
			Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}, Data: request,
		})
		if err != nil {
			return nil, fmt.Errorf("list sockets: %w", err)
		}
		for _, m := range messages {
			if len(m.Data) >= diagMessageSize {
				all = append(all, parseSocket(m.Data))
			}
		}
	}
	return all, nil
}

func parseSocket(b []byte) Socket {
	at := func(address, port int) netip.AddrPort {
		ip := netip.AddrFrom16([16]byte(b[address:])).Unmap()
		if b[0] == unix.AF_INET {
			ip = netip.AddrFrom4([4]byte(b[address:]))
		}
		return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(b[port:]))
	}
	return Socket{
		Local: at(8, 4), Remote: at(24, 6), UID: binary.NativeEndian.Uint32(b[64:]), Inode: binary.NativeEndian.Uint32(b[68:]),
		Connecting: b[1] == unix.BPF_TCP_SYN_SENT,
	}
}
