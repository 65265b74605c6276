// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/server/status"
	"tiergate/internal/output"
	"tiergate/proxy"
)

// sessionColumn is a column of the table of sessions.
type sessionColumn struct {
	status.Column
	text    func(proxy.SessionState) string
	compare func(a, b proxy.SessionState) int
}

// textColumn is sorted from A to Z.
func textColumn(title, sort string, of func(proxy.SessionState) string) sessionColumn {
	return sessionColumn{
		status.Column{Title: title, Sort: sort, Order: "ascending"},
		of,
		func(a, b proxy.SessionState) int { return cmp.Compare(of(a), of(b)) },
	}
}

// numberColumn is sorted from the largest number.
func numberColumn[T cmp.Ordered](title, sort string, of func(proxy.SessionState) T, format func(T) string) sessionColumn {
	return sessionColumn{
		status.Column{Title: title, Sort: sort, Order: "descending", Kind: status.Number},
		func(s proxy.SessionState) string { return format(of(s)) },
		func(a, b proxy.SessionState) int { return cmp.Compare(of(b), of(a)) },
	}
}

func sessionColumns() []sessionColumn {
	client := textColumn("Client", "client", func(s proxy.SessionState) string { return s.Client.String() })
	client.compare = func(a, b proxy.SessionState) int { return addressOf(a.Client).Compare(addressOf(b.Client)) }
	stalled := textColumn("Stalled", "stalled", func(s proxy.SessionState) string { return s.Stalled })
	stalled.Order = "descending"
	stalled.compare = func(a, b proxy.SessionState) int { return cmp.Compare(b.Stalled, a.Stalled) }
	return []sessionColumn{
		client,
		textColumn("Client id", "id", func(s proxy.SessionState) string { return s.ClientID }),
		textColumn("Software", "software", func(s proxy.SessionState) string {
			return strings.TrimSpace(s.Software + " " + s.SoftwareVersion)
		}),
		textColumn("Listener", "listener", func(s proxy.SessionState) string { return s.Listener }),
		textColumn("Broker", "broker", func(s proxy.SessionState) string { return s.Broker }),
		numberColumn("Age", "age", func(s proxy.SessionState) time.Duration { return s.Age }, output.Duration),
		numberColumn("Idle", "idle", func(s proxy.SessionState) time.Duration { return s.Idle }, output.Duration),
		numberColumn("From client", "requests", func(s proxy.SessionState) uint64 { return s.RequestBytes }, output.Bytes),
		numberColumn("From broker", "responses", func(s proxy.SessionState) uint64 { return s.ResponseBytes }, output.Bytes),
		numberColumn("In flight", "inflight", func(s proxy.SessionState) int { return s.Inflight }, output.Grouped),
		stalled,
		textColumn("-6", "pending-upload", func(s proxy.SessionState) string { return s.PendingUpload }),
	}
}

// defaultSort is the column that sessions are sorted by if the request names none.
const defaultSort = "age"

// sessionTable returns the first sessions by a column, and how many there are.
func sessionTable(ctx context.Context, of Gateway, sort string) (status.Table, int, error) {
	columns := sessionColumns()
	named := func(sort string) int {
		return slices.IndexFunc(columns, func(c sessionColumn) bool { return c.Sort == sort })
	}
	if named(sort) < 0 {
		sort = defaultSort
	}
	by := columns[named(sort)]
	states, total, err := of.Sessions(ctx, status.MaxRows, by.compare)
	t := status.Table{
		ID: "sessions", Title: "Sessions", Caption: "Client connections. Choose a heading to sort by it.",
		Empty: "No client is connected.", Total: total,
	}
	for _, c := range columns {
		if c.Sort != by.Sort {
			c.Order = ""
		}
		t.Columns = append(t.Columns, c.Column)
	}
	for _, s := range states {
		row := make([]status.Cell, len(columns))
		for i, c := range columns {
			row[i].Text = c.text(s)
			if c.Sort == "stalled" && s.Stalled != "" {
				row[i].Mark = status.Warn
			}
		}
		t.Rows = append(t.Rows, row)
	}
	return t, total, err
}

// addressOf returns the IP address and port of a client; zero if it has none.
func addressOf(client net.Addr) netip.AddrPort {
	if tcp, ok := client.(*net.TCPAddr); ok {
		return tcp.AddrPort()
	}
	return netip.AddrPort{}
}
