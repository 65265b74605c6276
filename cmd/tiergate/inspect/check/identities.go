// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"

	"tiergate/cmd/tiergate/server/findings"
	"tiergate/internal/program"
	"tiergate/upstream"
)

// reachable returns the brokers that clients use and that have responded.
func (b Cluster) reachable() []upstream.Capability {
	var brokers []upstream.Capability
	for _, r := range b.Rows() {
		if r.Err == nil {
			brokers = append(brokers, r.Capability)
		}
	}
	return brokers
}

// identityProblems reports the subjects that cannot reach a broker.
func (b Cluster) identityProblems() []string {
	var list []string
	for _, c := range b.identities {
		if c.Err != nil {
			list = append(list, fmt.Sprintf("clients with the subject '%s' cannot use %s: %v", c.Subject, findings.BrokerName(c.Broker), c.Err))
		}
	}
	return list
}

// identityNotes says what was tested, if all of it works.
func (b Cluster) identityNotes() []string {
	if len(b.identities) == 0 || len(b.identityProblems()) > 0 {
		return nil
	}
	subjects := map[string]bool{}
	for _, c := range b.identities {
		subjects[c.Subject] = true
	}
	return []string{"client identities reach the brokers: tested with certificates of " + program.Count(len(subjects), "subject")}
}
