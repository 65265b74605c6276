// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
)

// This file writes the missing ACLs as commands.

const (
	// adminProperties stands for the login of an administrator, which tiergate does not have.
	adminProperties = "admin.properties"
	// resourcesPerCommand keeps a line short enough for a paste into a terminal.
	resourcesPerCommand = 10
)

// operationNames are those of kafka-acls.sh.
var operationNames = map[kmsg.ACLOperation]string{
	kmsg.ACLOperationRead: "Read", kmsg.ACLOperationDescribe: "Describe", kmsg.ACLOperationDescribeConfigs: "DescribeConfigs",
}

// grantSteps returns one step for each command, or none if no ALLOW ACL is missing.
func (b Cluster) grantSteps() []shell.Step {
	m := b.missing
	if len(m.grants) == 0 {
		return nil
	}
	where := ""
	if b.Name != "" {
		where = fmt.Sprintf(" in cluster %q", b.Name)
	}
	if m.principal.usesIAM {
		lacking := output.Join(m.grants, ", ", func(g grant) string { return g.String() })
		return []shell.Step{{Do: shell.Fix, Text: fmt.Sprintf("With IAM, ACLs have no effect. Let tiergate's IAM policy allow this%s: %s.", where, lacking)}}
	}
	text := fmt.Sprintf("Grant the missing ACLs%s, with the login of an administrator in %s.", where, adminProperties)
	step := shell.Step{Do: shell.Run, Text: strings.Join(append([]string{text}, m.cautions()...), " ")}
	return step.WithCommands(b.grantCommands())
}

// cautions are what an operator must know before running the commands.
func (m missingACLs) cautions() (list []string) {
	if len(m.grants) == 0 || m.principal.usesIAM {
		return nil
	}
	if m.principal.caution != "" {
		list = append(list, m.principal.caution)
	}
	if slices.ContainsFunc(m.grants, func(g grant) bool { return g.permission == permission{kmsg.ACLOperationRead, allTopics} }) {
		list = append(list, "To grant Read on fewer topics, first list their names or prefixes in monitor.topics.")
	}
	if m.unlisted {
		list = append(list, "The existing ACLs could not be read. If an ACL is still missing afterwards, a DENY ACL overrides it.")
	}
	return list
}

// grantCommands has one command for resources that get the same operations, because the tool grants each operation on
// each resource of a command.
func (b Cluster) grantCommands() (commands []string) {
	if b.missing.principal.usesIAM {
		return nil
	}
	var resources []resource
	options := map[resource][]string{}
	for _, g := range b.missing.grants {
		if options[g.resource] == nil {
			resources = append(resources, g.resource)
		}
		options[g.resource] = append(options[g.resource], "--operation", operationNames[g.operation])
	}

	kafka := shell.Kafka{Bootstrap: strings.Join(listeners.BootstrapServers(b.NamedCluster), ","), CommandConfig: adminProperties}
	for len(resources) > 0 {
		first := resources[0]
		isAlike := func(r resource) bool { return r.prefixed == first.prefixed && slices.Equal(options[r], options[first]) }
		alike := slices.DeleteFunc(slices.Clone(resources), func(r resource) bool { return !isAlike(r) })
		resources = slices.DeleteFunc(resources, isAlike)
		for chunk := range slices.Chunk(alike, resourcesPerCommand) {
			args := append([]string{"--add", "--allow-principal", cmp.Or(b.missing.principal.name, placeholder)}, options[first]...)
			for _, r := range chunk {
				args = append(args, r.options()...)
			}
			if first.prefixed {
				args = append(args, "--resource-pattern-type", "prefixed")
			}
			commands = append(commands, kafka.Command("kafka-acls.sh", args...))
		}
	}
	return commands
}

// options name a resource for kafka-acls.sh.
func (r resource) options() []string {
	switch {
	case r == theCluster:
		return []string{"--cluster"}
	case r == allTransactions:
		return []string{"--transactional-id", r.name}
	case strings.HasPrefix(r.name, "-"): // The tool would take a separate word for an option.
		return []string{"--topic=" + r.name}
	}
	return []string{"--topic", r.name}
}
