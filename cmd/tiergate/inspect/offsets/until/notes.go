// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package until

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// The command is silent for at most firstSilence until it knows the backlog, and for at most silence afterwards.
const firstSilence, silence = 3 * time.Second, 15 * time.Second

// notes says what the command waits for. It has a goroutine of its own, so that a silent broker does not silence it too.
type notes struct {
	to       io.Writer
	deadline time.Time
	// stop returns when nothing more is written.
	stop func()
	// metadataRead counts the records of the metadata topic.
	metadataRead atomic.Int64
	// seen belongs to the goroutine of the rounds.
	seen map[string]bool

	mu      sync.Mutex
	printed time.Time
	backlog string
}

func startNotes(ctx context.Context, to io.Writer) *notes {
	n := &notes{to: to, seen: map[string]bool{}, printed: time.Now()}
	n.deadline, _ = ctx.Deadline()
	ctx, cancel := context.WithCancel(ctx)
	var ticker sync.WaitGroup
	ticker.Go(func() {
		for range program.Ticks(ctx, time.Second) {
			if n.isDue() {
				n.write(n.waiting())
			}
		}
	})
	n.stop = func() {
		cancel()
		ticker.Wait()
	}
	return n
}

func (n *notes) isDue() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	silent := time.Since(n.printed)
	return silent >= silence || n.backlog == "" && silent >= firstSilence
}

func (n *notes) write(text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.printed = time.Now()
	fmt.Fprint(n.to, text)
}

func (n *notes) setBacklog(text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.backlog = text
}

// waiting returns the periodic note.
func (n *notes) waiting() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	what := n.backlog
	switch read := n.metadataRead.Load(); {
	case what != "":
	case read > 0:
		what = fmt.Sprintf("the brokers; %s records of %s are read", output.Grouped(read), codec.RemoteLogMetadata)
	default:
		what = "the brokers"
	}
	return fmt.Sprintf("note: waiting for up to %v (--timeout) for %s\n", time.Until(n.deadline).Round(time.Second), what)
}

// isNew reports whether this is the first call with a text.
func (n *notes) isNew(text string) bool {
	seen := n.seen[text]
	n.seen[text] = true
	return !seen
}
