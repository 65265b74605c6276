// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"tiergate/cmd/tiergate/shell"
)

func metaFile(dir string) string { return filepath.Join(dir, "meta.properties") }

// nodeKey matches the node's id in meta.properties. A broker that was migrated from ZooKeeper keeps the key broker.id.
const nodeKey = `(node|broker)\.id=`

// onNode returns a command that succeeds only where a directory is formatted for the node. Brokers often have the same
// paths, so a command for one of them would also work in the terminal of another.
func onNode(node int32, dir string) string {
	return shell.Require(shell.Line("grep", "-Eqx", fmt.Sprint(nodeKey, node), metaFile(dir)), otherNodeText(node))
}

func otherNodeText(node int32) string { return fmt.Sprintf("this is not the disk of node %d", node) }

// guard is onNode for the broker. If its disk is not formatted, it can only exclude the disks of other nodes.
func (s *site) guard() string {
	node, dir := s.broker.ID, s.broker.MetadataDir()
	if _, err := os.Stat(metaFile(dir)); err == nil {
		return onNode(node, dir)
	}
	isOther := shell.Line("grep", "-Es", "^"+nodeKey, metaFile(dir)) + " | " + shell.Line("grep", "-Eqvx", fmt.Sprint(nodeKey, node))
	return shell.Require("! "+isOther, otherNodeText(node))
}

// controllerCommand starts the node without its broker. It returns "" if a container's script starts the node.
func (s *site) controllerCommand() string {
	listeners := strings.Join(s.broker.ControllerListeners(), ",")
	if s.options.File == "" || s.broker.StartScriptFormats() || listeners == "" {
		return ""
	}
	// The operator's own overrides are left out, because they may have secrets.
	return shell.Line("kafka-server-start.sh", s.options.File, "--override", fmt.Sprint("node.id=", s.broker.ID),
		"--override", "process.roles=controller", "--override", "listeners="+listeners)
}

// formatCommand returns "" unless the operator must format a log directory, and the cluster's id is known.
func (s *site) formatCommand() string {
	clusterID := s.broker.ClusterID
	if s.metadata != nil {
		clusterID = s.metadata.clusterID
	}
	isFormatted := s.dirs.Formatted() && !s.lacksDirectoryID() // metadata.log.dir can be a disk of its own.
	if isFormatted || clusterID == "" || s.options.inPod() || s.broker.StartScriptFormats() {
		return ""
	}

	words := []string{"kafka-storage.sh", "format", "--ignore-formatted", "--cluster-id=" + clusterID, "--config", s.options.File}
	// Without this flag the command fails, and suggests --standalone, which would found a second quorum.
	if s.broker.IsController() && s.broker.HasDynamicQuorum() {
		words = append(words, "--no-initial-controllers")
	}
	return shell.Line(words...)
}

// onTopic lets a command run only where a topic has the id that this run has seen.
func (r *report) onTopic(topic, command string) string {
	return r.kafka.OnTopic(topic, r.topicIDs[topic], command)
}

func (r *report) setConfig(topic, settings string) string {
	return r.onTopic(topic, r.kafka.SetConfig(topic, settings))
}

func (r *report) checkCommand() string {
	words := []string{"tiergate", "replicas", "-b", r.kafka.Bootstrap, "--node", fmt.Sprint(r.result.Node), "--read"}
	if r.kafka.CommandConfig != "" {
		words = append(words, "--command-config", r.kafka.CommandConfig)
	}
	return shell.Line(words...)
}
