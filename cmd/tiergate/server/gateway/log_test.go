// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tiergate/config"
	"tiergate/test/kit/fixture"
)

func TestLogger(t *testing.T) {
	f := func(c config.Log, want string) {
		t.Helper()
		var out bytes.Buffer
		log := newLogger(c.Format, logLevels[c.Level], &out)
		log.Debug("d")
		log.Info("i")
		log.Warn("w")
		log.Error("e")
		var lines []string
		for line := range strings.Lines(out.String()) {
			_, rest, _ := strings.Cut(strings.TrimSpace(line), "Z") // the time before it
			lines = append(lines, strings.TrimLeft(rest, `", `))
		}
		if got := strings.Join(lines, "; "); got != want {
			t.Errorf("%+v: got %s, want %s", c, got, want)
		}
	}
	t.Setenv("TZ", "UTC")

	f(config.Log{Level: "debug", Format: "text"}, "level=DEBUG msg=d; level=INFO msg=i; level=WARN msg=w; level=ERROR msg=e")
	f(config.Log{Level: "info", Format: "text"}, "level=INFO msg=i; level=WARN msg=w; level=ERROR msg=e")
	f(config.Log{Level: "warn", Format: "json"}, `level":"WARN","msg":"w"}; level":"ERROR","msg":"e"}`)
	f(config.Log{Level: "error", Format: "json"}, `level":"ERROR","msg":"e"}`)
}

// Both formats of the log escape control characters, and JSON still has the value.
func TestLogsStayText(t *testing.T) {
	const host = fixture.OddHost + "é\U000e0001"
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

func TestRecentLines(t *testing.T) {
	var lines warnings
	log := lines.keep(slog.New(slog.DiscardHandler)).With("listener", "clients")
	f := func(want ...Warning) {
		t.Helper()
		got := lines.newestFirst()
		for i := range got {
			if got[i].Time.IsZero() {
				t.Errorf("no time: %+v", got[i])
			}
			got[i].Time = time.Time{}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	}
	f()
	log.Info("served")
	log.Warn("stalled")
	log.Error(`it said "no"`, "error", errors.New("a b"))
	f(Warning{time.Time{}, slog.LevelError, `it said "no"`, `listener=clients error="a b"`}, Warning{time.Time{}, slog.LevelWarn, "stalled", "listener=clients"})

	for i := range MaxWarnings + 5 {
		log.Warn("number " + strconv.Itoa(i))
	}
	if got := lines.newestFirst(); len(got) != MaxWarnings || got[0].Message != "number 104" || got[99].Message != "number 5" {
		t.Errorf("%d lines, from %v to %v", len(got), got[0], got[len(got)-1])
	}
	log.Warn(strings.Repeat("long ", maxWarningText))
	if got := lines.newestFirst()[0].Message; len(got) > maxWarningText || !strings.Contains(got, "long long") {
		t.Errorf("%d bytes: %s", len(got), got)
	}
}
