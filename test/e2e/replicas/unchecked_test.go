// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"log/slog"
	"os/exec"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

// TestRemoteLogsThatCannotBeChecked has the two kinds of cluster in which tiergate replicas passes without that check.
func TestRemoteLogsThatCannotBeChecked(t *testing.T) {
	stand.Tier(t, stand.Suite)
	passes := func(t *testing.T, version string, properties map[string]string, cause string) {
		c := launch(t, replication.Options{Version: version, Mode: replication.Off, Brokers: 1, Properties: properties})
		c.keepsTopics = true
		p := c.createTopic("unchecked", 1, smallSegment, 1)[0]
		c.fill(p, 10, smallBatch, smallRecord)
		c.wantPlainVerdict(p, 0, cause)
		c.wantPlainVerdict(p, 0, "Checked: offsets and leader epochs. The remote log of 1 partition was not checked.")
	}
	t.Run("an old broker", func(t *testing.T) { passes(t, kafka.Kafka38, nil, "brokers before Kafka 3.9") })
	t.Run("another manager", func(t *testing.T) {
		stand.NeedBrokers(t)
		jars, err := kafka.Fetch(t.Context(), kafka.Kafka41, slog.New(slog.DiscardHandler))
		stand.Must(t, err)
		classes := t.TempDir()
		if out, err := exec.Command("javac", "-proc:none", "-cp", jars.ClassPath(), "-d", classes, "testdata/IdleManager.java").CombinedOutput(); err != nil {
			t.Fatalf("javac: %v: %s", err, out)
		}
		properties := map[string]string{"remote.log.metadata.manager.class.name": "IdleManager", "remote.log.metadata.manager.class.path": classes}
		passes(t, kafka.Kafka41, properties, "another metadata manager, IdleManager")
	})
}
