// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"slices"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/abuse"
	"tiergate/loadtest/load"
	"tiergate/loadtest/report"
)

// AbuseCmd is `tiergate-loadtest abuse`.
type AbuseCmd struct {
	Attack     []string      `help:"Run only this attack, by its name in the table. May be repeated." placeholder:"NAME" sep:"none"`
	Target     []string      `help:"Attack only this proxy: tiergate or haproxy. May be repeated." enum:"tiergate,haproxy" placeholder:"NAME"`
	Duration   time.Duration `help:"How long each attack lasts." default:"10s" placeholder:"TIME"`
	Within     time.Duration `help:"Time limit for an exchange of a well-behaved client." default:"2s" placeholder:"TIME"`
	Clients    int           `help:"Number of well-behaved clients." default:"50" placeholder:"N"`
	Strict     bool          `help:"Exit with 2 also if the result is incomplete."`
	BinaryFlag `embed:""`
	Out        string `help:"Directory for report.json, report.html and report.md, and the configurations and logs of the started processes." default:"bin/abuse" placeholder:"DIR"`
	Doc        string `help:"Also write tiergate's rows of the table into this Markdown file, between its marks." placeholder:"FILE" type:"existingfile"`
}

// Help returns the text for --help.
func (c *AbuseCmd) Help() string {
	return `Attacks a tiergate process while well-behaved clients use it, and prints its peak memory, its CPU time, and how many of these clients ` +
		`were served in time. If the attack applies to HAProxy in TCP mode, it is attacked too. Needs Linux; all connections use loopback. ` +
		`docs/performance.md explains the table. If the machine was busy during an attack, the result is "Incomplete"; that changes the exit code only with --strict.

Examples:

    tiergate-loadtest abuse
    tiergate-loadtest abuse --attack "half frames" --target tiergate --duration 5s

Exit codes:

    0   in every attack on tiergate, all clients were served in time and memory stayed within its bound
    1   the run could not start, or failed
    2   in an attack on tiergate, clients were not served in time or memory exceeded its bound; or, with --strict, the result is incomplete
    64  invalid command line`
}

// Run runs the attacks and writes the table.
func (c *AbuseCmd) Run(stop program.Stop, env *Env) error {
	folder, err := reportFolder(c.Out, env)
	if err != nil {
		return err
	}
	binary, err := c.binary(stop.Soon, folder)
	if err != nil {
		return err
	}
	began := time.Now()
	results, faults, err := abuse.Run(stop.Soon, abuse.Options{
		Binary: binary, Attacks: c.Attack, Targets: c.Target, Duration: c.Duration, Within: c.Within, Clients: c.Clients, Folder: folder,
		Progress: env.Err,
	})
	if err != nil {
		return err
	}

	run := tables(env, "abuse", began, faults, results)
	err = write(run, c.Out, "", env, nil)
	if c.Doc != "" {
		if err := load.InsertInto(c.Doc, abuseSummary(*run)); err != nil {
			return err
		}
	}

	if _, ofResult := errors.AsType[*program.Exit](err); ofResult && len(faults) == 0 && !c.Strict {
		return nil // the exit code says only whether tiergate held
	}
	return err
}

// abuseSummary returns the part of a run that belongs in a manual: the first table, without HAProxy's rows.
func abuseSummary(run report.Run) *report.Run {
	results := run.Tables[0]
	results.Rows = slices.DeleteFunc(slices.Clone(results.Rows), func(row []string) bool {
		return !slices.Contains(row, abuse.TargetTiergate)
	})
	run.Tables = []report.Table{results}
	return &run
}
