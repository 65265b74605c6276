// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"tiergate/config"
	"tiergate/internal/output"
)

var logLevels = map[config.LogLevel]slog.Level{
	config.LogLevelDebug: slog.LevelDebug, config.LogLevelInfo: slog.LevelInfo,
	config.LogLevelWarn: slog.LevelWarn, config.LogLevelError: slog.LevelError,
}

func newLogger(format config.LogFormat, level slog.Leveler, w io.Writer) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level}
	if format == config.LogFormatJSON {
		return slog.New(slog.NewJSONHandler(escapedJSON{w}, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// escapedJSON escapes the control characters that JSON allows in strings, and that terminals obey.
type escapedJSON struct{ to io.Writer }

// Write takes one line of slog's JSON handler, which is valid UTF-8.
func (e escapedJSON) Write(line []byte) (int, error) {
	out := make([]byte, 0, len(line))
	for _, r := range string(line) {
		if r == '\n' || strconv.IsGraphic(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	if _, err := e.to.Write(out); err != nil {
		return 0, err
	}
	return len(line), nil
}

// newQueuedLogger logs to a queue. The queue reports dropped lines in the same format.
func newQueuedLogger(format config.LogFormat, level slog.Leveler, queue *output.Queue) *slog.Logger {
	queue.ReportWith(func(gap output.Gap) []byte {
		var line bytes.Buffer
		newLogger(format, level, &line).Error("log lines were dropped: the reader of standard error is too slow, or writing failed",
			"lines", gap.Lines, "since", gap.Since.Format(time.RFC3339Nano))
		return line.Bytes()
	})
	return newLogger(format, level, queue)
}

const (
	// MaxWarnings is the number of warnings that are kept.
	MaxWarnings = 100
	// maxWarningText bounds each text of a warning, in bytes. An error of many brokers is longer.
	maxWarningText = 2 << 10
)

// Warning is a warning or an error of the log. Attributes are as in a text log.
type Warning struct {
	Time                time.Time
	Level               slog.Level
	Message, Attributes string
}

// warnings holds the latest warnings of the log.
type warnings struct {
	mu         sync.Mutex
	last       []Warning // the newest first
	attributes bytes.Buffer
}

// keep returns a logger that also adds to the warnings.
func (w *warnings) keep(log *slog.Logger) *slog.Logger {
	attributes := slog.NewTextHandler(&w.attributes,
		&slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey || a.Key == slog.MessageKey {
				return slog.Attr{}
			}
			return a
		}})
	return slog.New(slog.NewMultiHandler(log.Handler(), keeper{attributes, w}))
}

func (w *warnings) newestFirst() []Warning {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.last)
}

// keeper adds records to warnings. Its Handler writes their attributes.
type keeper struct {
	slog.Handler
	to *warnings
}

func (k keeper) WithAttrs(a []slog.Attr) slog.Handler { return keeper{k.Handler.WithAttrs(a), k.to} }

func (k keeper) WithGroup(name string) slog.Handler { return keeper{k.Handler.WithGroup(name), k.to} }

func (k keeper) Handle(ctx context.Context, r slog.Record) error {
	clip := func(text string) string { return strings.Clone(text[:min(len(text), maxWarningText)]) }
	w := k.to
	w.mu.Lock()
	defer w.mu.Unlock()
	w.attributes.Reset()
	err := k.Handler.Handle(ctx, r)
	w.last = slices.Insert(w.last[:min(len(w.last), MaxWarnings-1)], 0,
		Warning{r.Time, r.Level, clip(r.Message), clip(strings.TrimSpace(w.attributes.String()))})
	return err
}
