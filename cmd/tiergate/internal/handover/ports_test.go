// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package handover

import (
	_ "embed"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

//go:embed testdata/status.html
var releasedPage string

func TestNodePorts(t *testing.T) {
	f := func(fields string, sockets, status int, want string) {
		t.Helper()
		admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, releasedPage)
		}))
		defer admin.Close()
		from := Predecessor{admin: admin.Listener, Listeners: make([]net.Listener, sockets), clusters: strings.Fields(fields)}
		ports, err := from.NodePorts(t.Context())
		if got := fmt.Sprint(ports, err); !strings.Contains(got, want) {
			t.Errorf("%q, %d sockets, status %d: got %s, want %s", fields, sockets, status, got, want)
		}
	}
	f(encodePorts(NodePorts{1: 9193, 101: 9194})+"list/ true", 3, http.StatusOK, "map[1:9193 101:9194] <nil>")
	f("list/ true", 8, http.StatusOK, "map[6:9193 7:9194 8:9195 9:9196 10:9197 11:9198 12:9199] <nil>")
	f("list/ true", 9, http.StatusOK, "does not list them all")
	f("list/ true", 8, http.StatusServiceUnavailable, "503 Service Unavailable; try again")
}
