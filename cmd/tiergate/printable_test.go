// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"tiergate/config"
	"tiergate/upstream"
)

const (
	// oddHost has a sequence that clears a terminal, in 7 and 8 bits, and other characters that change a line.
	oddHost        = "k\x1b[2J\u009b2J\t\r\nOK.\x7f\u202e"
	oddHostEscaped = `k\x1b[2J\u009b2J\t\r\nOK.\x7f\u202e`
)

// The tables and lines of check, among them the map that serve prints, show control characters as text.
func TestHostsStayText(t *testing.T) {
	c, _ := listener(t, `{name: a, bootstrap: "h:1", nodes: "h:10-19", advertised_host: h}`)
	down, unknown := broker(0, -1), broker(1, 10)
	down.Host, down.Err = oddHost, errors.New("no such host")
	unknown.RemoteStorage, unknown.RemoteStorageErr = 0, errors.New(oddHost)
	var out bytes.Buffer
	if err := printCheck(&out, findings{clusters: []brokers{{cfg: c, NamedCluster: c.All()[0], nodes: []upstream.Capability{down, unknown}}}}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); strings.Count(got, oddHostEscaped) != 4 || strings.ContainsAny(got, "\x1b\u009b\t\r\x7f\u202e") {
		t.Errorf("got %q, want %s in both tables, a problem and a note", got, oddHostEscaped)
	}
}

// Both formats of the log escape control characters, and JSON still has the value.
func TestLogsStayText(t *testing.T) {
	const host = oddHost + "é\U000e0001"
	for _, format := range []config.LogFormat{config.LogFormatText, config.LogFormatJSON} {
		var out bytes.Buffer
		newLogger(format, slog.LevelInfo, &out).Info("map", "broker", host)
		if got := strings.TrimSuffix(out.String(), "\n"); strings.ContainsAny(got, "\x1b\u009b\t\r\n\x7f\u202e\U000e0001") {
			t.Errorf("%s: %q", format, got)
		}
		var line struct{ Broker string }
		if err := json.Unmarshal(out.Bytes(), &line); format == config.LogFormatJSON && (err != nil || line.Broker != host) {
			t.Errorf("%q: %v, want the broker %q", &out, err, host)
		}
	}
}
