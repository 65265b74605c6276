// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/clientrecovery"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// ClientRecoveryCmd is `tiergate-loadtest client-recovery`.
type ClientRecoveryCmd struct {
	Event       []string `help:"Play only these events. May be repeated." placeholder:"NAME"`
	Client      []string `help:"Run only these clients: java, librdkafka or franz-go. May be repeated." placeholder:"NAME"`
	Listener    []string `help:"Use only this kind of listener: nodes or sni." placeholder:"KIND"`
	Copies      int      `help:"Number of identical clients on each route." default:"1" placeholder:"N"`
	Rounds      int      `help:"How often each event is played." default:"1" placeholder:"N"`
	ExtraRounds int      `help:"Maximum number of extra rounds, which are played while a pause through tiergate is too long, or the brokers get too many connections." default:"3" placeholder:"N"`
	Kafka       string   `help:"Version of the brokers and of the Java clients, 3.9.0 or later. Default: 4.1.1." placeholder:"VERSION"`
	BinaryFlag  `embed:""`
	Beside      []string `help:"Another tiergate binary, such as an earlier release. It gets the same clients, and does not affect the exit code. May be repeated." placeholder:"FILE" type:"existingfile"`
	Out         string   `help:"Directory for the report, and for configurations and logs." default:"bin/client-recovery" placeholder:"DIR"`
}

// Limits of the flags. Each copy is up to four processes of kcat on each route.
const (
	maxCopies = 32
	maxRounds = 100
	maxBeside = 4
)

// Help returns the text for --help.
func (c *ClientRecoveryCmd) Help() string {
	var events strings.Builder
	for _, event := range clientrecovery.Events() {
		fmt.Fprintf(&events, "    %-16s %s\n", event[0], event[1])
	}
	return `Starts two real brokers, and runs the same producers and consumers directly and through tiergate, at the same time. ` +
		`It then plays each event, and reports the longest pause of each client. ` +
		`The events from rotating-name on only look like faults: forwarders in front of the brokers simulate them. ` +
		`It needs Linux, a JDK 17 or later, Maven, kcat and unshare. docs/loadtest.md explains the comparison.

Events:

` + events.String() + `
Examples:

    tiergate-loadtest client-recovery
    tiergate-loadtest client-recovery --event swap --client librdkafka --copies 16 --rounds 10
    tiergate-loadtest client-recovery --event burst --beside ./tiergate-old

Exit codes:

    0   through tiergate, no client was stuck, no record was lost, and no pause was over 2 s longer than directly;
        in harmless events, no session ended, and the brokers got at most 1.1 times the direct connections
    1   the run could not start, or failed
    2   one of these conditions does not hold, or could not be checked
    64  invalid command line`
}

// Validate is called by kong when the flags are parsed.
func (c *ClientRecoveryCmd) Validate() error {
	switch {
	case c.Copies < 1 || c.Copies > maxCopies:
		return fmt.Errorf("invalid --copies=%d: want 1 to %d", c.Copies, maxCopies)
	case c.Rounds < 1 || c.Rounds > maxRounds:
		return fmt.Errorf("invalid --rounds=%d: want 1 to %d", c.Rounds, maxRounds)
	case c.ExtraRounds < 0 || c.ExtraRounds > maxRounds:
		return fmt.Errorf("invalid --extra-rounds=%d: want 0 to %d", c.ExtraRounds, maxRounds)
	case len(c.Beside) > maxBeside:
		return fmt.Errorf("--beside is given %d times: want at most %d", len(c.Beside), maxBeside)
	case c.Kafka != "" && !kafka.AtLeast(c.Kafka, 3, 9):
		return fmt.Errorf("invalid --kafka=%s: want 3.9.0 or later", c.Kafka)
	}
	return c.options().Validate()
}

func (c *ClientRecoveryCmd) options() clientrecovery.Options {
	return clientrecovery.Options{
		Version:     cmp.Or(c.Kafka, kafka.Kafka41),
		Beside:      c.Beside,
		Events:      c.Event,
		Libraries:   c.Client,
		Listeners:   c.Listener,
		Copies:      c.Copies,
		Rounds:      c.Rounds,
		ExtraRounds: c.ExtraRounds,
	}
}

// Run plays the events and writes the report. After SIGINT or SIGTERM, the report has the events that were complete.
func (c *ClientRecoveryCmd) Run(stop program.Stop, env *Env) error {
	options := c.options()
	options.Progress = env.Err
	_, err := kafka.Fetch(stop.Soon, options.Version, slog.New(slog.NewTextHandler(env.Err, nil)))
	if err != nil {
		return err
	}
	out, err := openOutput(c.Out, env)
	if err != nil {
		return err
	}
	options.Dir = out.logs
	options.Binary, err = c.binary(stop.Soon, options.Dir)
	if err != nil {
		return err
	}
	began := time.Now()
	results, runErr := clientrecovery.Run(stop.Soon, options)
	if len(results) == 0 {
		return runErr
	}
	all, faults := clientrecovery.Tables(results)
	r := tables(env, "client-recovery", began, faults, all)
	if runErr != nil {
		r.Missing = []string{"the run ended before all events were played"}
		r.Result = report.Evaluate(r)
	}
	return out.write(r, "", runErr)
}
