// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/upstream/survey"
)

func TestProgressBeforeAnyStepCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		update, stop := showProgress(t.Context(), &got)
		<-time.After(progressEvery + time.Second)
		update(survey.Progress{Step: survey.ReadingMetadata, Done: 5, Total: 2000})
		<-time.After(progressEvery)
		stop()
		const want = "Reading the topics, and the offsets of their replicas.\nReading __remote_log_metadata: 5 of 2,000 records.\n"
		if got.String() != want {
			t.Errorf("got %q, want %q", got.String(), want)
		}
	})
}
