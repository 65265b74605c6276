// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"slices"
	"time"

	"tiergate/loadtest/report"
)

// patience is how long a step may take before the run says what it waits for.
const patience = 3 * time.Second

// waitingFor says what the run waits for, unless done is called soon.
func (r *runner) waitingFor(what string) (done func()) {
	timer := time.AfterFunc(patience, func() { r.Progress.Say("waiting for %s", what) })
	return func() { timer.Stop() }
}

// remark prints a note once, and adds it to the report. It does not make the run incomplete.
func (r *runner) remark(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.report.Notes, text) {
		r.report.Notes = append(r.report.Notes, text)
		r.Progress.Say("note: %s", text)
	}
}

// remarkOnTLS says how the TLS of a started tiergate differs from that of a direct client.
func (r *runner) remarkOnTLS(t Target) {
	settings := r.Scenario.cluster(t.Cluster).login.TLS
	if settings == nil || t.Kind != report.TargetTiergate {
		return
	}

	r.remark("clients reach tiergate without TLS, and tiergate uses TLS to the brokers")
	switch {
	case settings.Insecure:
		r.remark("INSECURE: the properties turn off the verification of certificates, also for tiergate")
	case settings.AnyHost && len(settings.CAs) == 0:
		r.remark("tiergate verifies the brokers' host names, because the properties name no trust store")
	}
}
