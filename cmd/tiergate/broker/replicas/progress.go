// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/survey"
)

// progressEvery is the time before the first line of progress, and between two lines.
const progressEvery = 3 * time.Second

// showProgress prints the latest progress again and again, so that storage which does not respond cannot keep the command
// silent. No line is printed after stop has returned.
func showProgress(ctx context.Context, w io.Writer) (update func(survey.Progress), stop func()) {
	var latest atomic.Pointer[survey.Progress]
	var printer sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	began := time.Now()
	printer.Go(func() {
		_ = output.Watch(ctx, progressEvery, func() error {
			if time.Since(began) >= progressEvery {
				fmt.Fprintln(w, progressText(latest.Load()))
			}
			return nil
		})
	})
	stop = func() {
		cancel()
		printer.Wait()
	}
	return func(p survey.Progress) { latest.Store(&p) }, stop
}

// progressText is given nil before the first step that counts its work.
func progressText(p *survey.Progress) string {
	if p == nil {
		return "Reading the topics, and the offsets of their replicas."
	}
	done, total := output.Grouped(p.Done), output.Grouped(p.Total)
	if p.Step == survey.ReadingMetadata {
		return fmt.Sprintf("Reading %s: %s of %s records.", codec.RemoteLogMetadata, done, total)
	}
	return fmt.Sprintf("Reading remote storage: %s of %s replicas have delivered their records.", done, total)
}
