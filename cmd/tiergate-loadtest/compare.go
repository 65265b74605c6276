// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"

	"tiergate/internal/program"
	"tiergate/loadtest/report"
)

// CompareCmd is `tiergate-loadtest compare`.
type CompareCmd struct {
	Before string `arg:"" help:"report.json of the earlier run." type:"existingfile"`
	After  string `arg:"" help:"report.json of the later run." type:"existingfile"`
}

// Help returns the text for --help.
func (c *CompareCmd) Help() string {
	return `Compares every figure that both reports have, and reports a regression only if chance is ruled out for all figures together. ` +
		`If the runs have too few rounds for that, it says how many they need. Most scenarios need six or more. ` +
		`It cannot tell the figures of a phase whose turns were too short, or did not go as the scenario says.

Example:

    tiergate-loadtest compare bin/load/before/report.json bin/load/report.json

Exit codes:

    0   no regression: both runs are complete, and have enough rounds to show one
    1   a report could not be read
    2   a regression is proven, or the verification of the later run failed
    5   it cannot tell, for example for lack of rounds, or because a run is incomplete
    64  invalid command line`
}

// Run prints the comparison.
func (c *CompareCmd) Run(env *Env) error {
	before, err := report.ReadFile(c.Before)
	if err != nil {
		return err
	}
	after, err := report.ReadFile(c.After)
	if err != nil {
		return err
	}
	comparison := report.Compare(before, after)
	if _, err := io.WriteString(env.Out, comparison.Text()); err != nil {
		return err
	}
	switch {
	case comparison.Regressed():
		return &program.Exit{Code: program.ExitIncomplete}
	case !comparison.AllClear():
		return &program.Exit{Code: program.ExitCannotTell}
	}
	return nil
}
