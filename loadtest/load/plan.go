// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"strings"

	"tiergate/internal/output"
)

// Plan describes what Run would do with these options, or returns the error with which Run would
// refuse them. It starts nothing and connects to nothing.
func Plan(o Options) (string, error) {
	s, missing, err := o.Scenario.with(o)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Scenario %s is valid.\nIts load takes %s, without start and verification.\n\n", s.Name, s.Time())
	for _, c := range s.Clusters {
		fmt.Fprintf(&b, "cluster %s: %s\n", c.Name, c.words())
		if d := s.demandOn(c.Name, s.Topics); c.Kind == ClusterExisting && d.bytes > 0 {
			peak := d.peak(s.windows(c.Name, defaultDeleteDelay))
			if o.WriteLimit > 0 && float64(o.WriteLimit) < peak {
				return "", fmt.Errorf("--write-limit is too small: the run needs at least %s on cluster %s", output.Bytes(peak), c.Name)
			}
			fmt.Fprintf(&b, "cluster %s: the run needs a write limit of at least %s\n", c.Name, output.Bytes(peak))
			if peak < d.bytes {
				fmt.Fprintf(&b, "cluster %s: if its free space is unknown, deleted topics count too, and the run needs %s\n", c.Name, output.Bytes(d.bytes))
			}
		}
	}
	for _, t := range s.Targets {
		if t.gateway != nil {
			fmt.Fprintf(&b, "target %s: the gateway at %s, to cluster %s\n", t.Name, strings.Join(t.Bootstrap, ", "), t.Cluster)
			continue
		}
		fmt.Fprintf(&b, "target %s: %s, to cluster %s\n", t.Name, t.Kind, t.Cluster)
	}
	for _, p := range s.Phases {
		fmt.Fprintf(&b, "phase %s: %d × %s", p.Name, p.Rounds+p.Counting, p.Duration)
		fmt.Fprintf(&b, ", workloads: %d, faults: %d\n", len(p.Workloads), len(p.Faults))
	}
	for _, note := range append(s.selectionNotes(o.Phases), missing...) {
		fmt.Fprintf(&b, "note: %s\n", note)
	}
	return b.String(), nil
}
