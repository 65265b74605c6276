// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package program

import (
	"fmt"
	"io"
	"time"
)

// patience is how long a command may be silent.
const patience = 3 * time.Second

// Waiting writes a note if a step takes long. The function what returns the text after "waiting for ", and is called
// from another goroutine. Nothing is written after done has returned.
func Waiting(notes io.Writer, what func() string) (done func()) {
	written := make(chan struct{})
	timer := time.AfterFunc(patience, func() {
		defer close(written)
		fmt.Fprintln(notes, "note: waiting for", Printable(what()))
	})
	return func() {
		if !timer.Stop() {
			<-written
		}
	}
}
