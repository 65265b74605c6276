// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/internal/input/parse"
)

// Variables stand for flags in a pod, whose command line is not the operator's to change. They outlast their hold, and
// tiergate cannot remove them. So with --protect, a value counts only if it was set after the present hold began.
const (
	restoreVariable = "TIERGATE_RESTORE"
	checkedVariable = "TIERGATE_CHECKED"
	electVariable   = "TIERGATE_ELECT"
	discardVariable = "TIERGATE_DISCARD_LOCAL"
	acceptVariable  = "TIERGATE_ACCEPT_LOSS"
)

var variableNames = []string{restoreVariable, checkedVariable, electVariable, discardVariable, acceptVariable}

// variables returns those that have a value, as NAME=value on one line.
func (o *Options) variables() (set []string) {
	for _, name := range variableNames {
		value := strings.Join(strings.Fields(os.Getenv(name)), " ")
		if value != "" && len(o.Plan) == 0 {
			set = append(set, name+"="+value)
		}
	}
	return set
}

// admitVariables applies the variables that count, and keeps the others in o.stale.
func (o *Options) admitVariables(dirs *logdir.Set, note func(string)) {
	hold, held := dirs.HeldBack()
	held = held && !hold.ByHand
	older := hold.OlderVariables
	// If a hold cannot be recorded, all variables count. Otherwise nothing could end that hold.
	if all := o.variables(); o.Protect && !held && len(all) > 0 && (o.DryRun || dirs.CanMark()) {
		older = all
	}

	var admitted []string
	for _, variable := range o.variables() {
		hasNothingToLose := strings.HasPrefix(variable, restoreVariable) && !dirs.Used()
		if o.Protect && slices.Contains(older, variable) && !hasNothingToLose {
			o.stale = append(o.stale, variable)
			note(variable + " is ignored, because it counts only if it is set while the broker is held back.")
		} else {
			admitted = append(admitted, variable)
		}
	}
	_ = o.applyVariables(admitted) // Options.check has seen them.
}

func (o *Options) applyVariables(variables []string) error {
	for _, variable := range variables {
		name, value, _ := strings.Cut(strings.TrimSuffix(variable, outcome.Renewal), "=")
		var err error
		switch name {
		case restoreVariable:
			err = turnOn(&o.Restore, value)
		case electVariable:
			err = turnOn(&o.Elect, value)
		case checkedVariable:
			err = o.addChecked(value)
		case discardVariable:
			o.DiscardLocal = slices.Concat(o.DiscardLocal, parse.List(value))
		case acceptVariable:
			o.AcceptLoss = slices.Concat(o.AcceptLoss, parse.List(value))
		}
		if err != nil {
			return fmt.Errorf("invalid %s %q: %w", name, value, err)
		}
	}
	return nil
}

func turnOn(flag *bool, value string) error {
	on, err := parse.Bool(value)
	if err != nil {
		return errors.New("want true or false")
	}
	*flag = *flag || on
	return nil
}

func (o *Options) addChecked(value string) error {
	var nodes []int32
	if o.Checked != nil {
		nodes = slices.Clone(*o.Checked)
	}
	for _, text := range parse.List(value) {
		node, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return errors.New("want node ids, as in 2,3")
		}
		nodes = append(nodes, int32(node))
	}
	o.Checked = &nodes
	return nil
}
