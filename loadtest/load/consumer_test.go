// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/report"
)

// A consumer that reads less than is produced gets old records without ever waiting for one.
func TestBacklogIsNoPause(t *testing.T) {
	f := func(slow bool, age, starved, want time.Duration) {
		t.Helper()
		start := time.Unix(1e9, 0)
		now := start.Add(45 * time.Minute)
		m := newMeter(openLoop)
		m.backlog = slow
		c := &consumer{gauge: m.gauge(), timed: true, reading: newReading(newLedger(1)), starved: starved}
		c.reading.ledger.stream(0, 0)
		value := make([]byte, headerSize)
		stamp{run: 1, due: now.Add(-age).UnixNano()}.put(value)

		m.begin(start)
		c.take(&kgo.Record{Value: value}, now)
		m.finish(now)
		r := m.round(1)
		m.addPause(&r)

		// A histogram rounds its values.
		got := time.Duration(r.Figures[report.FigurePause]) * time.Microsecond
		if (got - want).Abs() > want/100 {
			t.Errorf("slow %v, a record of age %v after %v in polls: a pause of %v, want %v", slow, age, starved, got, want)
		}
	}
	f(true, 1604*time.Second, time.Millisecond, time.Millisecond)
	f(true, 1604*time.Second, 1604*time.Second, 1604*time.Second)
	f(true, time.Second, time.Minute, time.Second) // The topic was idle.
	// A consumer at full speed also shows a single partition that stalls while the others flow.
	f(false, 1604*time.Second, time.Millisecond, 1604*time.Second)
}
