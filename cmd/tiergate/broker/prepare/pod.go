// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/program"
)

// pod says how a flag reaches the container.
type pod struct {
	name, namespace string
	// annotated are the variables that are filled from annotations. An older manifest does not have all.
	annotated []string
	// stale are the values that would be ignored, as NAME=value.
	stale []string
}

func podOf(o *Options) pod {
	if !o.inPod() {
		return pod{}
	}
	p := pod{name: os.Getenv("TIERGATE_POD"), namespace: os.Getenv("TIERGATE_NAMESPACE"), stale: o.stale}
	if p.name == "" || p.namespace == "" {
		return p
	}

	p.annotated = []string{restoreVariable, discardVariable, acceptVariable}
	for _, name := range []string{checkedVariable, electVariable} {
		if _, exists := os.LookupEnv(name); exists {
			p.annotated = append(p.annotated, name)
		}
	}
	return p
}

// splitFlag takes a flag such as --restore or --accept-loss=orders:0 apart.
func splitFlag(flag string) (name, variable, value string) {
	name, value, _ = strings.Cut(strings.TrimPrefix(flag, "--"), "=")
	return name, "TIERGATE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")), cmp.Or(value, "true")
}

// renewed returns a step whose flags have values that count in the present hold.
func (p pod) renewed(s shell.Step) shell.Step {
	s.Flags = slices.Clone(s.Flags)
	for i, flag := range s.Flags {
		if name, variable, value := splitFlag(flag); slices.Contains(p.stale, variable+"="+value) {
			s.Flags[i] = "--" + name + "=" + value + renewal
		}
	}
	return s
}

// give returns the line that gives a flag to the container.
func (p pod) give(flag string) string {
	name, variable, value := splitFlag(flag)
	if !slices.Contains(p.annotated, variable) {
		return commandIndent + program.Printable(variable+"="+value) + " (as a variable of this container)\n"
	}
	return command("kubectl", "-n", p.namespace, "annotate", "pod", p.name, "--overwrite", "tiergate/"+name+"="+value)
}
