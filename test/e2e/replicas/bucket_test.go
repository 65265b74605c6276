// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// bucketLab has two brokers. Node 2 reaches remote storage by a link, and its downloads can be slowed down.
type bucketLab struct {
	*proxiedLab
	link      string
	downloads *cluster.Copies
}

// TestWrongBucket shows what the one record finds that each broker reads by default, and that nobody else pays for it.
// The topic named alone is the control, which Kafka has copied entirely.
func TestWrongBucket(t *testing.T) {
	stand.Tier(t, stand.Suite)
	c := launchBucketLab(t)
	prepared, alone := c.createTopic("prepared", 1, smallSegment, 1, 2)[0], c.createTopic("alone", 1, smallSegment, 1, 2)[0]
	for _, p := range []*partition{prepared, alone} {
		c.fill(p, 10, smallBatch, smallRecord)
		c.wantPending(p, 90)
	}
	c.Must(c.WipeTopics(c.Ctx, 2, prepared.topic, alone.topic))
	c.wantPrepared(2, prepared, "90")
	c.useBucket(t.TempDir())
	c.StartNode(2)
	c.AwaitFullISRs(c.Brokers())

	c.awaitPlain(2, "PROBLEM: node 2 cannot read remote storage for 1 replica, such as prepared-0 at offset 0")
	c.plain(0, []string{"Remote storage was not read, since no intact replica depends on it.", "2 intact"}, "--topic", alone.topic)
	c.lead(2, alone)
	c.wantRecords(alone)

	c.withoutRead(prepared)
	c.watchReadsOnce()
	c.useBucket(c.remote)
	c.slowStorage()
	c.awaitPlain(0, "Remote storage has delivered a record through the nodes 1, 2.")
	c.quota()
}

func launchBucketLab(t *testing.T) *bucketLab {
	stand.NeedBrokers(t)
	c := &bucketLab{link: filepath.Join(t.TempDir(), "bucket")}
	remote := t.TempDir()
	stand.Must(t, os.Symlink(remote, c.link))
	var err error
	c.downloads, err = cluster.NewCopies(t.Context(), kafka.Kafka41, t.TempDir())
	stand.Must(t, err)

	properties := security.AuthorizerProperties()
	maps.Copy(properties, security.SASLProperties("USERS", map[string]string{"viewer": "secret"}, 0))
	properties["rsm.config.dir"] = remote
	c.proxiedLab = launch(t, replication.Options{
		Version: kafka.Kafka41, Mode: replication.Off, Properties: properties,
		BeforeLaunch: func(o *kafka.Options) error {
			for i := range o.Nodes {
				o.Nodes[i].Listeners = append(o.Nodes[i].Listeners, kafka.Listener{Name: "USERS", Protocol: "SASL_PLAINTEXT"})
			}
			o.Nodes[1].Properties["rsm.config.dir"] = c.link
			return c.downloads.Install(o.Nodes[1])
		},
	})
	c.remote = remote
	c.keepsTopics = true
	return c
}

func (c *bucketLab) useBucket(dir string) {
	c.Must(os.Symlink(dir, c.link+".new"))
	c.Must(os.Rename(c.link+".new", c.link))
}

// awaitPlain is plain for a broker that may not have loaded the metadata or an ACL yet.
func (c *bucketLab) awaitPlain(wantCode int, want string, flags ...string) {
	c.T.Helper()
	c.awaitAt(c.Node(1).Address(), wantCode, want, flags...)
}

func (c *bucketLab) awaitAt(address string, wantCode int, want string, flags ...string) {
	c.T.Helper()
	c.Await(fmt.Sprintf("exit code %d and %q", wantCode, want), func(context.Context) error {
		output, code := c.tiergate(append([]string{"replicas", "-b", address}, flags...)...)
		if code != wantCode || !strings.Contains(output, want) {
			return fmt.Errorf("exit code %d:\n%s", code, output)
		}
		return nil
	})
}

// withoutRead has a user who may read no tiered topic, and then only the second one that node 2 could read.
func (c *bucketLab) withoutRead(prepared *partition) {
	file := filepath.Join(c.T.TempDir(), "client.properties")
	c.Must(os.WriteFile(file, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="viewer" password="secret";`), 0o600))
	asViewer := func(wantCode int, want string) {
		c.T.Helper()
		c.awaitAt(c.Node(1).ListenerAddress("USERS"), wantCode, want, "--command-config", file)
	}
	c.Must(security.Allow(c.Ctx, c.Kafka(), "viewer", "*", kadm.OpDescribe, kadm.OpDescribeConfigs))
	c.Must(security.Allow(c.Ctx, c.Kafka(), "viewer", codec.RemoteLogMetadata, kadm.OpRead))
	asViewer(0, "WARNING: remote storage was not read through node 2, so a wrong bucket or key would not be noticed: that needs READ")

	readable := c.createTopic("readable", 1, smallSegment, 1, 2)
	c.fill(readable[0], 4, smallBatch, smallRecord)
	c.deleteLocally(readable, 1, 2)
	c.Must(security.Allow(c.Ctx, c.Kafka(), "viewer", readable[0].topic, kadm.OpRead))
	asViewer(2, "node 2 cannot read remote storage for 1 replica, such as readable-0")
	c.plain(2, []string{"such as " + prepared.String(), "Remote storage has delivered a record through node 1. It was not read through node 2."})
}

// watchReadsOnce counts the downloads, which the broker repeats for each read because they fail.
func (c *bucketLab) watchReadsOnce() {
	const tables, triesOfOneRead = 4, 3
	count := func() int {
		n, err := c.downloads.Downloads(2)
		c.Must(err)
		return n
	}
	before := count()
	watch, err := cluster.StartCommand(exec.Command(stand.Binary(), "replicas", "-b", c.Node(1).Address(), "--watch", "--every", "100ms"), c.T.TempDir())
	c.Must(err)
	defer watch.Kill()
	c.Await("tables with the finding", func(context.Context) error {
		if output := watch.Output(); strings.Count(output, "1 unreadable") < tables {
			return errors.New(output)
		}
		return nil
	})
	if got := count() - before; got != triesOfOneRead {
		c.T.Errorf("%d tables have cost %d downloads, want %d", tables, got, triesOfOneRead)
	}
}

func (c *bucketLab) slowStorage() {
	c.Must(c.downloads.SetDownloads(2, cluster.CopyFault{Delay: 20 * time.Second}))
	c.plain(2, []string{"unknown state of 1 replica on node 2: remote storage was not read", "1 unknown, 5 intact"}, "--timeout", "12s")
	c.Must(c.downloads.SetDownloads(2, cluster.CopyFault{}))
}

// quota allows the records of the metadata topic, but not the one large batch.
func (c *bucketLab) quota() {
	large := c.createTopic("large", 1, 1<<20, 1)
	c.fill(large[0], 2, 1, 900_000)
	c.deleteLocally(large, 1)
	c.awaitPlain(0, "has delivered a record through node 1.", "--topic", "large")

	altered, err := c.Admin().AlterClientQuotas(c.Ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("tiergate-replicas")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 30_000}},
	}})
	c.Must(err)
	c.Must(altered[0].Err)
	c.awaitPlain(0, "WARNING: remote storage was not read through node 1", "--topic", "large")
}
