// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var restartsFlag = flag.Int("restarts", 4, "how often TestBrokerThatIsStillLoading restarts the healthy broker")

// blamesStorage is in the line about a broker whose plug-in fails.
const blamesStorage = "node 2 cannot read remote storage"

// TestBrokerThatIsStillLoading runs tiergate replicas as soon as a restarted broker is in sync. At every second start,
// the broker's metadata manager is 5 s late.
func TestBrokerThatIsStillLoading(t *testing.T) {
	stand.Tier(t, stand.Suite)
	c := launchBucketLab(t)
	partitions := c.createTopic("remote", 1, smallSegment, 1, 2)
	c.fill(partitions[0], 10, smallBatch, smallRecord)
	c.deleteLocally(partitions, 1, 2)
	c.StopNode(2)
	delayFile := c.installLateManager()

	restart := func(i int, check func()) {
		c.Must(c.AwaitOutOfISR(c.Ctx, 2, "remote"))
		c.Must(os.WriteFile(delayFile, []byte(strconv.Itoa(i%2*5)), 0o644))
		started := make(chan error, 1)
		go func() { started <- c.Node(2).Start(c.Ctx) }() // It returns only when the manager is initialized.
		c.Must(c.AwaitISR(c.Ctx, 2, "remote"))
		check()
		c.Must(<-started)
		c.StopNode(2)
	}
	replicas := func() (string, int) { return c.tiergate("replicas", "-b", c.Node(1).Address()) }

	for i := range *restartsFlag {
		restart(i, func() {
			if output, code := replicas(); code != 0 || !strings.Contains(output, "has delivered a record through the nodes 1, 2.") {
				t.Errorf("start %d of a healthy broker: exit code %d:\n%s", i, code, output)
			}
		})
	}

	c.useBucket(t.TempDir())
	for i := range 2 {
		restart(i, func() {
			c.Await("the finding", func(context.Context) error {
				output, code := replicas()
				if code != 2 {
					t.Errorf("start %d with a wrong bucket: exit code %d:\n%s", i, code, output)
				}
				if !strings.Contains(output, blamesStorage) {
					return errors.New(output)
				}
				return nil
			})
		})
	}
}

// installLateManager changes the settings of node 2, which must be stopped. It returns the file that has the delay in seconds.
func (c *bucketLab) installLateManager() string {
	jars, err := kafka.Fetch(c.Ctx, kafka.Kafka41, slog.New(slog.DiscardHandler))
	c.Must(err)
	source, err := os.ReadFile("testdata/LateManager.java")
	c.Must(err)
	dir := c.T.TempDir()
	classes, delayFile := filepath.Join(dir, "classes"), filepath.Join(dir, "delay")
	c.Must(jars.Compile(c.Ctx, "LateManager", source, dir, classes))

	for name, value := range map[string]string{
		"remote.log.metadata.manager.class.name": "LateManager", "remote.log.metadata.manager.class.path": classes, "rlmm.config.delay.file": delayFile,
	} {
		c.Must(c.Node(2).SetProperty(name, value))
	}
	return delayFile
}
