// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"maps"
	"slices"
	"time"
	"weak"

	"tiergate/cmd/tiergate/server/status"
	"tiergate/upstream/monitor"
)

// sectionCache keeps the last result of uploadSections. An open page is requested every few seconds, but its partitions
// change only once in a round. The zero value is empty.
type sectionCache struct {
	rounds []roundID
	query  query
	facts  []status.Fact
	tables []status.Table
}

// roundID identifies a round by its list of partitions, which a monitor replaces and never changes. The pointer is weak,
// so that a closed page does not keep an old round in memory.
type roundID struct {
	cluster    string
	partitions weak.Pointer[*monitor.Partition]
}

// sections returns the result of uploadSections. Callers must not change it.
func (c *sectionCache) sections(rounds []round, q query, noDisks string, now time.Time) ([]status.Fact, []status.Table) {
	var ids []roundID
	for _, r := range rounds {
		if len(r.partitions) > 0 {
			ids = append(ids, roundID{r.cluster, weak.Make(&r.partitions[0])})
		}
	}
	if !slices.Equal(ids, c.rounds) || !maps.Equal(q, c.query) {
		*c = sectionCache{rounds: ids, query: q}
		c.facts, c.tables = uploadSections(rounds, q, noDisks, now)
	}
	return c.facts, c.tables
}
