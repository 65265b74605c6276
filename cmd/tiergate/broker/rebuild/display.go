// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"tiergate/internal/output"
	"tiergate/internal/program"
)

const (
	// lineEvery is the least time between two lines of progress in a pipe, unless a count has changed.
	lineEvery = 10 * time.Second
	// maxNotes bounds the notes that wait to be printed, and those that are remembered.
	maxNotes = 1000
	barWidth = 30
)

// progress is the state of a run, and a line of --json.
type progress struct {
	Event         string `json:"event"`
	Node          int32  `json:"node"`
	BrokerRuns    bool   `json:"broker_runs"`
	Replicas      int    `json:"replicas"`
	InSync        int    `json:"in_sync"`
	Skipped       int    `json:"skipped"`
	HeldBack      int    `json:"held_back"`
	Offline       int    `json:"offline"`
	BytesToGo     *int64 `json:"estimated_bytes_to_go"`
	SavedBytes    int64  `json:"estimated_saved_bytes"`
	ReceivedBytes int64  `json:"received_bytes"`

	heldBack, offline []string
}

// display prints for one goroutine. Any other may add notes, which never blocks.
type display struct {
	options     *Options
	out, stderr io.Writer
	notes       chan string
	// drawn is the number of lines that the next output replaces.
	drawn int
	// counts and printed are those of the last line of progress.
	counts  string
	printed time.Time

	mu    sync.Mutex
	noted map[string]bool
}

func newDisplay(o *Options, out, stderr io.Writer) *display {
	return &display{options: o, out: out, stderr: stderr, notes: make(chan string, maxNotes), noted: map[string]bool{}}
}

func (d *display) note(text string) {
	select {
	case d.notes <- text:
	default:
	}
}

// noteOnce is note for what is found at each look.
func (d *display) noteOnce(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.noted[text] && len(d.noted) < maxNotes {
		d.noted[text] = true
		d.note(text)
	}
}

// Write takes a line of the proxy's log.
func (d *display) Write(line []byte) (int, error) {
	d.note(strings.TrimSpace(string(line)))
	return len(line), nil
}

func (d *display) logger() *slog.Logger {
	level := slog.LevelWarn
	if d.options.Verbose {
		level = slog.LevelInfo
	}
	return slog.New(slog.NewTextHandler(d, &slog.HandlerOptions{Level: level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "listener" {
			return slog.Attr{}
		}
		return a
	}}))
}

func (d *display) size() output.Size {
	if os.Getenv("TERM") == "dumb" {
		return output.Size{}
	}
	return output.SizeOf(d.out)
}

func (d *display) printJSON(line any) { _ = json.NewEncoder(d.out).Encode(line) } // the broker's rebuild goes on without a reader

// print replaces the progress by a text.
func (d *display) print(text string) {
	erase := ""
	if d.drawn > 0 {
		erase = fmt.Sprintf("\r\x1b[%dA\x1b[J", d.drawn)
	}
	d.drawn = 0
	fmt.Fprint(d.out, erase+d.size().Wrap(text))
}

// flush prints the notes.
func (d *display) flush() {
	for range len(d.notes) {
		switch text := <-d.notes; {
		case d.options.DryRun:
			fmt.Fprintln(d.stderr, "note:", program.Printable(text))
		case d.options.JSON:
			d.printJSON(map[string]string{"event": "note", "text": text})
		default:
			d.print(program.Printable(strings.ReplaceAll(text, "\n", ". ")) + "\n")
		}
	}
}

func (d *display) close() { d.flush() }

func (d *display) progress(p progress) {
	d.flush()
	p.Event = "progress"
	if size := d.size(); size.Columns > 0 && !d.options.JSON {
		text := size.Wrap(p.block())
		d.print(text)
		d.drawn = strings.Count(text, "\n")
		return
	}
	counts := fmt.Sprint(p.BrokerRuns, p.Replicas, p.InSync, p.Skipped, p.HeldBack, p.Offline)
	if counts == d.counts && (time.Since(d.printed) < lineEvery || p.waitsFor() != "") {
		return
	}
	d.counts, d.printed = counts, time.Now()
	if d.options.JSON {
		d.printJSON(p)
	} else {
		d.print(p.line())
	}
}

func (d *display) result(res *result) {
	d.flush()
	if d.options.JSON {
		d.printJSON(res)
	} else {
		d.print(res.text())
	}
}

// waitsFor returns what must happen before there is anything to copy, or "".
func (p progress) waitsFor() string {
	switch {
	case !p.BrokerRuns:
		return "waiting for the broker to start"
	case p.Replicas == 0:
		return "waiting for a reassignment"
	}
	return ""
}

func about(bytes *int64) string {
	if bytes == nil {
		return "unknown"
	}
	return "about " + output.Bytes(*bytes)
}

func (p progress) line() string {
	text := fmt.Sprintf("node %d: %d of %d replicas in sync", p.Node, p.InSync, p.Replicas)
	if what := p.waitsFor(); what != "" {
		return text + ", " + what + "\n"
	}
	text += fmt.Sprintf(", to go: %s, skipped: %d, saved: %s", about(p.BytesToGo), p.Skipped, about(&p.SavedBytes))
	if p.HeldBack > 0 {
		text += ", held back: " + program.Printable(output.Listed(p.heldBack))
	}
	if p.Offline > 0 {
		text += ", offline: " + program.Printable(output.Listed(p.offline))
	}
	return text + "\n"
}

func (p progress) block() string {
	full := barWidth * p.InSync / max(p.Replicas, 1)
	text := fmt.Sprintf("\nNode %d  [%s%s]  %d of %d replicas in sync\n",
		p.Node, strings.Repeat("#", full), strings.Repeat(".", barWidth-full), p.InSync, p.Replicas)
	if what := p.waitsFor(); what != "" {
		return text + "  " + what + "\n"
	}
	text += fmt.Sprintf("  to go      %s\n  skipped    %s, %s saved\n  received   %s\n",
		about(p.BytesToGo), program.Count(p.Skipped, "partition"), about(&p.SavedBytes), output.Bytes(p.ReceivedBytes))
	if p.HeldBack > 0 {
		text += "  held back  " + program.Printable(output.Listed(p.heldBack)) + ": can the broker read remote storage?\n"
	}
	if p.Offline > 0 {
		text += "  offline    " + program.Printable(output.Listed(p.offline)) + ": has a log directory failed?\n"
	}
	return text
}
