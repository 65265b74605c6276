// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/replication"
	"tiergate/test/kit/stand"
)

const (
	dropIn = "../../../deploy/replication/tiergate-needs-proxy.conf"
	probe  = "../../../deploy/replication/probe-proxy"
)

// TestBrokerStopsWithItsProxy runs the commands of the drop-in for node 2, in place of systemd. Node 3 has no proxy,
// and shows what Kafka does alone. Node 1 follows both, and min.insync.replicas is 1.
func TestBrokerStopsWithItsProxy(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range stand.Repeats(kafka.Kafka41, kafka.Kafka39, kafka.Kafka44) {
		t.Run(version, func(t *testing.T) {
			c := launch(t, replication.Options{
				Version: version, Mode: replication.Always, Brokers: 3, Bypassed: []int32{3},
				Properties: map[string]string{"replica.lag.time.max.ms": "30000"},
			})
			c.keepsTopics = true
			c.Must(c.runDropIn("ExecStartPre"))
			c.Must(c.runDropIn("ExecStartPost"))
			c.run("short outages", shortOutages)
			c.run("the proxy is killed", func(c *proxiedLab) {
				longOutage(c, "killed", c.proxies.Gate(2).Kill, func() error { return c.proxies.Gate(2).Start(c.Ctx) })
			})
			c.run("the proxy is frozen", func(c *proxiedLab) {
				pid := c.proxies.Gate(2).Process().PID()
				longOutage(c, "frozen", func() { c.Must(syscall.Kill(pid, syscall.SIGSTOP)) }, func() error { return syscall.Kill(pid, syscall.SIGCONT) })
			})
		})
	}
}

// runDropIn runs a command of the drop-in for node 2. The watcher that it can leave ends with that broker.
func (c *proxiedLab) runDropIn(key string) error {
	text, err := os.ReadFile(dropIn)
	c.Must(err)
	line := regexp.MustCompile(`(?m)^` + key + `=/usr/lib/tiergate/probe-proxy (.*)$`).FindSubmatch(text)
	variables := regexp.MustCompile(`(?m)^Environment=(.*)$`).FindSubmatch(text)
	site := strings.NewReplacer("127.0.0.1:9093", c.proxies.GateAddress(2), "127.0.0.1:9644", c.proxies.Gate(2).AdminAddress(), "$MAINPID", strconv.Itoa(c.Node(2).PID()))
	cmd := exec.CommandContext(c.Ctx, probe, strings.Fields(site.Replace(string(line[1])))...)
	cmd.Env = append(os.Environ(), strings.Fields(site.Replace(string(variables[1])))...)
	cmd.Stderr = os.Stderr
	return cmd.Run()
}

func shortOutages(c *proxiedLab) {
	c.Must(c.proxies.Gate(2).Reload(c.Ctx))
	c.Must(c.proxies.Gate(2).Stop())
	time.Sleep(5 * time.Second) //nolint:forbidigo // The watcher must see the outage.
	c.Must(c.proxies.Gate(2).Start(c.Ctx))
	c.upgrade(2)
	time.Sleep(30 * time.Second) //nolint:forbidigo // The watcher would stop the broker within this time.
	if !c.Node(2).Running() {
		c.T.Fatal("the broker has stopped")
	}
}

// longOutage writes while the proxy is gone, loses the leaders' disks, and brings the proxy and the brokers back.
func longOutage(c *proxiedLab, name string, lose func(), bringBack func() error) {
	proxied, alone := c.createTopic(name, 1, 1<<20, 2, 1)[0], c.createTopic("alone-"+name, 1, 1<<20, 3, 1)[0]
	producer, err := c.Client(kgo.MetadataMinAge(time.Second))
	c.Must(err)
	defer producer.Close()
	write := func(n int) {
		ctx, cancel := context.WithTimeout(c.Ctx, c.Timeout)
		defer cancel()
		var records []*kgo.Record
		for range n {
			records = append(records, &kgo.Record{Topic: proxied.topic}, &kgo.Record{Topic: alone.topic})
		}
		c.Must(producer.ProduceSync(ctx, records...).FirstErr())
	}
	write(100)
	c.AwaitFullISRs(c.Brokers())

	lose()
	began := time.Now()
	write(1000)
	c.T.Logf("the writes waited for %s", time.Since(began).Round(time.Second))
	c.Await("the broker to stop", func(context.Context) error {
		if c.Node(2).Running() {
			return errors.New("it runs")
		}
		return nil
	})
	if c.runDropIn("ExecStartPre") == nil {
		c.T.Error("the broker may start without its proxy")
	}
	c.Node(3).Kill()
	c.Must(cluster.AwaitFenced(c.Ctx, c.client.Broker(1), 2, 3))
	for _, p := range []*partition{proxied, alone} {
		if got, err := c.Read(c.Ctx, p.topic, 0, cluster.ReadUncommitted); len(got) != 1100 {
			c.T.Fatalf("node 1 delivers %d of the 1100 records of %v: %v", len(got), p, err)
		}
	}

	c.Must(bringBack())
	c.Await("the permission to start", func(context.Context) error { return c.runDropIn("ExecStartPre") })
	c.Must(errors.Join(c.Node(2).Wipe(c.Ctx), c.Node(3).Wipe(c.Ctx), c.StartNodes(c.Ctx)))
	c.Must(c.runDropIn("ExecStartPost"))
	c.AwaitFullISRs(c.Brokers())
}
