// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

const (
	segmentBytes  = 1 << 20
	usersListener = "USERS"
	password      = "secret"
)

// user has the ACLs that the monitor needs. If it reads the metadata topic, it may also describe transactions.
type user struct {
	name          string
	readsMetadata bool
	// roundTrip and bandwidth are those of the user's link, and quota is its consumer_byte_rate. 0: none.
	roundTrip time.Duration
	bandwidth int64
	quota     float64
}

var (
	reader    = user{name: "reader", readsMetadata: true}
	nonReader = user{name: "other"}
	users     = []user{reader, nonReader}
	// operator may do everything, and so can run the remedies.
	operator = user{name: "operator", readsMetadata: true}
)

func allUsers() []user { return append(distantUsers(), reader, nonReader, operator) }

func (u user) String() string {
	if u.readsMetadata {
		return u.name + " with READ"
	}
	return u.name + " without"
}

// table is four brokers with all rows, the oracle, and those whom it judges.
type table struct {
	stand.Lab
	copies *cluster.Copies
	// producer does not wait for followers.
	producer *kgo.Client
	rows     []*row
	oracle   *oracle
	// links has the flags that lead a user over its link.
	links map[user][]string

	// running ends the goroutines of the table. The closers run after them.
	running context.Context
	stop    context.CancelFunc
	workers sync.WaitGroup
	closers []func()

	mu        sync.Mutex
	observers []*observer
}

func newTable(t *testing.T, version string, copyInterval time.Duration) *table {
	tb := &table{Lab: stand.NewLab(t), rows: rowsOf(version), links: map[user][]string{}}
	tb.launch(version, copyInterval)
	tb.InstallCommands(tb.Jars(), t.TempDir())
	tb.createTopics()
	tb.createUsers()

	tb.producer = tb.Connect(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())

	tb.running, tb.stop = context.WithCancel(tb.Ctx)
	t.Cleanup(tb.halt)
	tb.oracle = newOracle(tb.Cluster, tb.rows)
	tb.oracle.look(tb.Ctx)
	tb.background(tb.oracle.run)
	return tb
}

func (tb *table) launch(version string, copyInterval time.Duration) {
	var err error
	tb.copies, err = cluster.NewCopies(tb.Ctx, version, tb.T.TempDir())
	tb.Must(err)
	jaas := "org.apache.kafka.common.security.plain.PlainLoginModule required"
	for _, u := range allUsers() {
		jaas += fmt.Sprintf(" user_%s=%q", u.name, password)
	}
	properties := kafka.Undisturbed()
	maps.Copy(properties, tb.copies.Properties())
	maps.Copy(properties, map[string]string{
		"remote.log.manager.task.interval.ms": fmt.Sprint(copyInterval.Milliseconds()),
		"auto.leader.rebalance.enable":        "false",
		// This lets a transaction begin that no coordinator knows.
		"transaction.partition.verification.enable": "false",

		"rlmm.config.remote.log.metadata.topic.replication.factor": "3",
		"rlmm.config.remote.log.metadata.topic.min.isr":            "1",

		"authorizer.class.name":                      "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                                "User:ANONYMOUS;User:" + operator.name,
		"sasl.enabled.mechanisms":                    "PLAIN",
		"listener.name.users.plain.sasl.jaas.config": jaas + ";",
	})
	listeners := []kafka.Listener{{Name: usersListener, Protocol: "SASL_PLAINTEXT"}}
	tb.Cluster, err = cluster.New(stand.Brokers(tb.T, kafka.Options{
		Version: version, TieredStorage: kafka.TieredStorageOn, Properties: properties, JVM: stand.QuietJava(),
		Nodes: []kafka.NodeOptions{
			{NodeID: steady, Listeners: listeners},
			{NodeID: throttled, Role: kafka.RoleBroker, Listeners: listeners},
			{NodeID: recovering, Role: kafka.RoleBroker, Listeners: listeners},
			{NodeID: stopped, Role: kafka.RoleBroker, Listeners: listeners},
		},
	}))
	tb.Must(err)
	tb.T.Cleanup(tb.Close)
}

func (tb *table) createTopics() {
	var topics []cluster.Topic
	for _, r := range tb.rows {
		configs := map[string]string{
			"remote.storage.enable": "true", "retention.ms": "-1", "segment.bytes": fmt.Sprint(segmentBytes), "segment.index.bytes": "4096",
		}
		if r.lag > 0 {
			configs["remote.copy.lag.ms"] = fmt.Sprint(r.lag.Milliseconds())
			configs["remote.copy.lag.bytes"] = "-1"
		}
		maps.Copy(configs, r.configs)
		r.follow(configs)
		topics = append(topics, cluster.Topic{Name: r.topic, Replicas: [][]int32{r.replicas}, Configs: configs})
	}
	client, err := tb.Client()
	tb.Must(err)
	defer client.Close()
	tb.Must(cluster.Create(tb.Ctx, client, topics...))
	tb.Must(kafka.AwaitLeaders(tb.Ctx, client, tb.topics(), 1))
}

func (tb *table) topics() (all []string) {
	for _, r := range tb.rows {
		all = append(all, r.topic)
	}
	return all
}

func (tb *table) createUsers() {
	tb.Must(os.WriteFile(tb.passwordFile(), []byte(password), 0o600))
	for _, u := range allUsers() {
		tb.connect(u)
		tb.Must(os.WriteFile(tb.clientFile(u), fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
			"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;\n", u.name, password), 0o600))
		tb.allow(u, kadm.NewACLs().Clusters().Operations(kadm.OpDescribe))
		tb.allow(u, kadm.NewACLs().Topics(tb.topics()...).Operations(kadm.OpRead, kadm.OpDescribeConfigs))
		if u.readsMetadata {
			tb.allow(u, kadm.NewACLs().Topics(codec.RemoteLogMetadata).Operations(kadm.OpRead))
			tb.allow(u, kadm.NewACLs().TransactionalIDs(tb.topics()...).Operations(kadm.OpDescribe))
		}
	}
}

func (tb *table) allow(u user, acls *kadm.ACLBuilder) {
	created, err := tb.Admin().CreateACLs(tb.Ctx, acls.Allow("User:"+u.name).AllowHosts().ResourcePatternType(kadm.ACLPatternLiteral))
	tb.Must(err)
	for _, acl := range created {
		tb.Must(acl.Err)
	}
}

func (tb *table) passwordFile() string     { return filepath.Join(tb.Commands, "password") }
func (tb *table) clientFile(u user) string { return filepath.Join(tb.Commands, u.name+".properties") }

// background runs work until the table halts.
func (tb *table) background(work func(context.Context)) {
	tb.workers.Go(func() { work(tb.running) })
}

// repeat runs a step of a row at an interval, until the table halts.
func (tb *table) repeat(r *row, interval time.Duration, step func(context.Context) error) {
	tb.background(func(ctx context.Context) {
		for range every(ctx, interval) {
			if err := step(ctx); err != nil && ctx.Err() == nil {
				tb.T.Errorf("%s: %v", r.topic, err)
				return
			}
		}
	})
}

func (tb *table) halt() {
	tb.stop()
	tb.workers.Wait()
	for _, c := range tb.closers {
		c()
	}
	tb.closers = nil
}

// eachRow runs f for all rows at the same time.
func (tb *table) eachRow(f func(*row) error) error {
	errs := make([]error, len(tb.rows))
	var all sync.WaitGroup
	for i, r := range tb.rows {
		all.Go(func() {
			if err := f(r); err != nil {
				errs[i] = fmt.Errorf("%s: %w", r.topic, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
