// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"tiergate/loadtest/load"
)

// progress shows a run. On a terminal it has a status line that changes every second.
// Otherwise it writes permanent lines only. It is never silent for longer than longestSilence.
type progress struct {
	out      io.Writer
	terminal bool
	began    time.Time

	mu    sync.Mutex
	shown bool // the status line is on the screen
	// status is the status line of the last second, if it was not written.
	status string
	// silence fires when nothing was written for longestSilence. It is nil after done.
	silence *time.Timer
}

const longestSilence = 8 * time.Second

func newProgress(out io.Writer) *progress {
	p := &progress{out: out, began: time.Now()}
	if f, ok := out.(*os.File); ok {
		p.terminal = term.IsTerminal(int(f.Fd()))
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.silence = time.AfterFunc(longestSilence, p.heartbeat)
	return p
}

// heartbeat shows that the run is alive.
func (p *progress) heartbeat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	waiting := fmt.Sprintf("still waiting, %v after the start", time.Since(p.began).Round(time.Second))
	p.write(cmp.Or(p.status, waiting) + "\n")
}

// write replaces the status line with text. The caller holds p.mu.
func (p *progress) write(text string) {
	if p.silence == nil {
		return
	}
	p.clear()
	fmt.Fprint(p.out, text)
	p.status = ""
	p.silence.Reset(longestSilence)
}

// clearLine moves to the start of the line and erases it (ECMA-48).
const clearLine = "\r\x1b[K"

// Say writes a permanent line.
func (p *progress) Say(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.write(fmt.Sprintf(format+"\n", args...))
}

// clear erases the status line. The caller holds p.mu.
func (p *progress) clear() {
	if p.shown {
		fmt.Fprint(p.out, clearLine)
		p.shown = false
	}
}

// Second shows the state of a turn.
func (p *progress) Second(s load.Second) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.terminal {
		p.status = line(s)
		return
	}
	p.write(line(s))
	p.shown = true
}

// widest is the longest status line: a line that wraps cannot be erased.
const widest = 79

// line formats the status line.
func line(s load.Second) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %d/%d %s", s.Phase, s.Round, s.Rounds, s.Target)
	if s.Elapsed <= 0 {
		fmt.Fprintf(&b, " warming up")
	} else {
		fmt.Fprintf(&b, " %s of %s", s.Elapsed.Round(time.Second), s.Duration.Round(time.Second))
	}
	for i, p := range s.Points {
		fmt.Fprintf(&b, " | %s %d/s", s.Workloads[i], p.Operations-p.Errors)
		if p.Bytes > 1e6 {
			fmt.Fprintf(&b, " %.0f MB/s", float64(p.Bytes)/1e6)
		}
		if p.P99 > 0 {
			fmt.Fprintf(&b, " p99 %s", time.Duration(p.P99*1e3).Round(10*time.Microsecond))
		}
		if p.Errors > 0 {
			fmt.Fprintf(&b, " %d ERRORS", p.Errors)
		}
	}
	text := b.String()
	if len(text) > widest {
		text = text[:widest-3] + "..."
	}
	return text
}

// done erases the status line. Nothing is written afterwards.
func (p *progress) done() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
	p.silence.Stop()
	p.silence = nil
}
