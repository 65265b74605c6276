// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/internal/output"
)

// lookForLeftovers names the topics that the turns of other runs have on an existing cluster. It returns those of the
// scenario's shared topics that exist already. The run deletes neither, because they may be in use.
func (r *runner) lookForLeftovers(ctx context.Context, c *cluster) (shared []string) {
	if c.spec.Kind != ClusterExisting {
		return nil
	}
	defer r.waitingFor("the topics of cluster " + c.spec.Name)()
	topics, err := kadm.NewClient(c.admin).ListTopics(ctx)
	if err != nil {
		r.Progress.Say("cannot look for topics of earlier runs on cluster %s: %v", c.spec.Name, err)
		return nil
	}

	var left []string
	for _, name := range topics.Names() {
		if r.Scenario.topic(name) != nil {
			shared = append(shared, name)
		} else if isOfTurn(name, r.Scenario.prefix) {
			left = append(left, name)
		}
	}
	if len(left) > 0 {
		r.remark("cluster %s has topics that are named like those of a load test; if an earlier run has left them and is no longer running, delete them: %s",
			c.spec.Name, c.deleteCommand(left))
	}
	return shared
}

// afterPrefix matches the rest of the name of a turn's topic: a workload, a target and a random number.
var afterPrefix = regexp.MustCompile(`^.+-.+-([0-9a-f]{15,16})(-\d+)?$`)

// isOfTurn reports whether a topic is named like that of a turn. The user's own topics may have the prefix too, and the
// run must not advise their deletion. So neither the end of a UUID nor a time counts as the random number.
func isOfTurn(topic, prefix string) bool {
	rest, hasPrefix := strings.CutPrefix(topic, prefix)
	match := afterPrefix.FindStringSubmatch(rest)
	return hasPrefix && match != nil && strings.ContainsAny(match[1], "abcdef")
}

// alreadyExist returns the error for shared topics that the cluster has already. A topic without the run's prefix may be
// one of the cluster's owner, so it gets no command that deletes it.
func (c *cluster) alreadyExist(topics []string, prefix string) error {
	remedy := "choose other names with --prefix"
	prefixed := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !strings.HasPrefix(topic, prefix) })
	if len(prefixed) > 0 {
		remedy += fmt.Sprintf(", or, if an earlier run has left the topics that begin with %q and is no longer running, delete them: %s",
			prefix, c.deleteCommand(prefixed))
	}
	return fmt.Errorf("cannot create %s (%s), and a run uses only topics that it has created; %s",
		strings.Join(topics, ", "), kerr.TopicAlreadyExists.Message, remedy)
}

// deleteCommand returns the command that deletes exactly these topics. Kafka's tool takes a regular expression, in
// which a dot would match other topics too.
func (c *cluster) deleteCommand(topics []string) string {
	pattern := output.Join(topics, "|", regexp.QuoteMeta)
	login := ""
	if c.tls != nil || c.sasl != nil {
		login = " --command-config client.properties"
	}
	return fmt.Sprintf("kafka-topics.sh --bootstrap-server %s%s --delete --topic '%s'", c.bootstrap[0], login, pattern)
}
