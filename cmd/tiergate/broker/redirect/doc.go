// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package redirect leads the TCP connections of one local process through this one, on Linux. It
// knows nothing of Kafka.
//
// The kernel can select sockets by user, but not by process. So there are two steps:
//
//  1. An nftables table redirects the user's new connections to ports on loopback (table_linux.go).
//  2. The listener of such a port looks up who owns the connecting socket. Accept returns those of
//     the process. Others are relayed byte for byte (listener_linux.go).
//
// Other rules of the machine can defeat both, so a probe goes that way first (probe_linux.go).
//
// It fails open:
//
//	this process ends    the table has the flag owner, so the kernel removes it
//	this process hangs   the user's entry in the table expires: new connections are direct, and
//	                     redirected ones are reset at their next packet, which a keepalive causes
package redirect
