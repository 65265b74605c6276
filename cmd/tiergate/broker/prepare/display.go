// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// lineEvery is the least time between two lines of progress.
const lineEvery = 2 * time.Second

// display prints for one goroutine. Results go to out. Notes and progress go to stderr, but with --json to out.
type display struct {
	json        bool
	out, stderr io.Writer
	// last is the last line of progress, and printed its time.
	last    string
	printed time.Time
}

func (d *display) size() output.Size { return output.SizeOf(d.out) }

func (d *display) printJSON(line any) { _ = json.NewEncoder(d.out).Encode(line) } // the run goes on without a reader

func (d *display) note(text string) {
	if d.json {
		d.printJSON(map[string]string{"event": "note", "text": text})
	} else {
		fmt.Fprintln(d.stderr, "note:", program.Printable(text))
	}
}

// progress prints a line if it is news.
func (d *display) progress(step string, done, total int, text string) {
	if text == d.last || time.Since(d.printed) < lineEvery && d.last != "" {
		return
	}
	d.last = text
	d.printed = time.Now()
	if d.json {
		d.printJSON(map[string]any{"event": "progress", "step": step, "done": done, "total": total})
	} else {
		fmt.Fprintln(d.stderr, text)
	}
}

// slowProgress is progress for a step that usually ends before a line is worth it.
func (d *display) slowProgress(step string, done, total int, text func() string) {
	if d.printed.IsZero() {
		d.printed = time.Now()
	}
	if time.Since(d.printed) >= lineEvery {
		d.progress(step, done, total, text())
	}
}

// beginStep keeps slowProgress from counting the time that has passed before.
func (d *display) beginStep() { d.printed = time.Now() }

// show wraps a text, but not its commands: they are to be copied.
func (d *display) show(text string) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, shell.Indent) {
			line = d.size().Wrap(line)
		}
		fmt.Fprint(d.out, line)
	}
}
