// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"fmt"
	"strings"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
)

// adviseOnCopies prints how replicas can skip that Kafka is copying. It does so again only after all such copies have ended.
// prepare needs KRaft, so it prints nothing unless the broker's settings show that.
func (r *run) adviseOnCopies(replicas []string) {
	if len(replicas) == 0 {
		r.advised = false
		return
	}
	if r.advised || strings.TrimSpace(r.broker.Properties["process.roles"]) == "" {
		return
	}
	r.advised = true
	if r.options.DryRun && !r.view.Load().Lists(r.broker.ID) {
		r.display.note(fmt.Sprintf("Kafka would copy %s from the leader's disk. To skip what is uploaded, run this before the broker starts:",
			output.Listed(replicas)))
	} else {
		r.display.note(fmt.Sprintf("Kafka copies %s from the leader's disk. To skip what is uploaded, end this run, "+
			"stop the broker, replace those logs, and start the broker again:", output.Listed(replicas)))
		r.display.note("    " + shell.Line("kafka-server-stop.sh", fmt.Sprint("--node-id=", r.broker.ID)))
	}
	r.display.note("    " + r.prepareCommand())
}

// prepareCommand leaves out the overrides and the login of this run, because they may have secrets.
func (r *run) prepareCommand() string {
	o := r.options
	words := []string{"tiergate", "prepare", o.File}
	if o.File == "" {
		words = []string{"tiergate", "prepare", "--image", o.Broker.Image}
	}
	var others []string
	for _, n := range r.view.Load().Brokers {
		if n.NodeID != r.broker.ID {
			others = append(others, n.Address())
		}
	}
	words = append(words, "-b", strings.Join(others, ","), "--replace")
	repeat := func(flag string, values []string) {
		for _, value := range values {
			words = append(words, flag, value)
		}
	}
	repeat("--log-dir", o.Broker.LogDir)
	repeat("--topic", o.Topic)
	repeat("--exclude-topic", o.ExcludeTopic)
	if o.TrustMetadataManager {
		words = append(words, "--trust-metadata-manager")
	}
	return shell.Line(words...)
}
