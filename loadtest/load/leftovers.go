// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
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

	// The name of a turn's topic has a workload, a target and a random number.
	ofTurn := regexp.MustCompile("^" + regexp.QuoteMeta(r.Scenario.prefix) + `.+-.+-[0-9a-f]{12,16}(-\d+)?$`)
	var left []string
	for _, name := range topics.Names() {
		if r.Scenario.topic(name) != nil {
			shared = append(shared, name)
		} else if ofTurn.MatchString(name) {
			left = append(left, name)
		}
	}
	if len(left) > 0 {
		r.remark("cluster %s has topics of another load test; if that test is no longer running, delete them: %s",
			c.spec.Name, c.deleteCommand(left))
	}
	return shared
}

// alreadyExist returns the error for shared topics that the cluster has already.
func (c *cluster) alreadyExist(topics []string) error {
	return fmt.Errorf("cannot create %s (%s), and a run uses only topics that it has created; choose other names with --prefix, "+
		"or, if an earlier run has left these topics and is no longer running, delete them: %s",
		strings.Join(topics, ", "), kerr.TopicAlreadyExists.Message, c.deleteCommand(topics))
}

// deleteCommand returns the command that deletes exactly these topics. Kafka's tool takes a regular expression, in
// which a dot would match other topics too.
func (c *cluster) deleteCommand(topics []string) string {
	patterns := make([]string, len(topics))
	for i, name := range topics {
		patterns[i] = regexp.QuoteMeta(name)
	}
	login := ""
	if c.tls != nil || c.sasl != nil {
		login = " --command-config client.properties"
	}
	return fmt.Sprintf("kafka-topics.sh --bootstrap-server %s%s --delete --topic '%s'", c.bootstrap[0], login, strings.Join(patterns, "|"))
}
