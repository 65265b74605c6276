// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package shapes

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"tiergate/test/kit/stand"
)

var shapes = []shape{
	{name: "plaintext"},
	{name: "TLS", tls: atBroker},
	{name: "SASL_SSL", tls: atBroker, sasl: true},
	{name: "SASL_SSL without a login", tls: atBroker, sasl: true, noLogin: true},
	{name: "forwarder", path: forwarder},
	{name: "forwarder that ends TLS", path: forwarder, tls: atForwarder},
	{name: "SNI router", path: router, tls: atBroker},
	{name: "connect_to", path: connectTo, tls: atBroker},
}

// view is what a cell shows after its event. The zero value of each field is that of a healthy cluster.
type view struct {
	// bootstrap and node are about new clients at the bootstrap port, and at the port of node 1. A direct client of
	// node 1 fares the same. burst is the number of bootstrap clients, if there are more than usual.
	bootstrap, node outcome
	burst           int
	// counted is set if each client of node 1 counts for the critical alert. Otherwise none does. Clients of a running
	// node 0 never count.
	counted bool
	// missing is the input of the alert for a missing broker. Health checks of such a broker's port count for no alert.
	missing int
	// lookupsTimeOut is set if -6 at node 0 may fail until tiergate has noticed that node 1 is silent.
	// Otherwise every -6 there succeeds.
	lookupsTimeOut bool
	// unmonitored is set if the monitor has no offsets of the topic that node 1 leads.
	unmonitored bool
	// noBroker makes /readyz return 503, and refuses -6. The monitor then has no offsets.
	noBroker bool
	// The exit codes of commands. offsets reads node 0's topic through tiergate, and the others go to the brokers.
	offsets, replicas, check int
}

type event struct {
	name string
	play func(*cell)
	want view
	// except changes the view for some shapes.
	except func(shape, *view)
}

var events = []event{
	{
		name: "a broker is down",
		play: func(c *cell) { c.brokers[1].server.stop() },
		want: view{node: refused, counted: true, unmonitored: true, replicas: 2, check: 2},
	},
	{
		name: "a broker is frozen",
		play: func(c *cell) { c.brokers[1].frozen.Store(true) },
		want: view{node: waits, lookupsTimeOut: true, unmonitored: true, replicas: 2, check: 2},
		// tiergate limits a TLS handshake, but not the time for a response.
		except: func(s shape, v *view) { v.counted = s.tls == atBroker },
	},
	{
		name: "a broker is hung",
		play: func(c *cell) { c.brokers[1].hung.Store(true) },
		want: view{node: waits, lookupsTimeOut: true, unmonitored: true, replicas: 2, check: 2},
		except: func(s shape, v *view) {
			if s.sasl { // A login cannot be repeated at another broker.
				v.bootstrap = retries
			}
		},
	},
	{
		name: "a broker is busy",
		play: func(c *cell) {
			c.keepWorking(1)
			c.brokers[1].busy.Store(true)
		},
	},
	{
		name: "a broker has moved",
		play: func(c *cell) {
			c.brokers[1].server.stop()
			c.brokers[1].moved.Store(true)
			c.brokers[1].start()
		},
	},
	{
		name: "a broker is removed",
		play: func(c *cell) {
			stand.Must(c.t, c.sim.MoveLeader(affectedTopic, 0, 0))
			c.brokers[1].removed.Store(true)
			c.brokers[1].server.stop()
		},
		want: view{node: refused, counted: true, missing: 1},
	},
	{
		name: "all brokers are down",
		play: func(c *cell) {
			c.brokers[0].server.stop()
			c.brokers[1].server.stop()
		},
		want: view{bootstrap: refused, node: refused, counted: true, noBroker: true, offsets: 1, replicas: 1, check: 2},
	},
	{
		name: "tiergate restarts",
		play: func(c *cell) {
			stand.Must(c.t, c.gate.Stop())
			stand.Must(c.t, c.gate.Start(c.t.Context()))
			c.returnToNode()
		},
	},
	{
		name: "tiergate is upgraded",
		play: func(c *cell) {
			c.wantExit(0, "upgrade", "--admin", c.gate.AdminAddress())
			<-c.gate.Process().Done()
			c.returnToNode()
		},
	},
	{
		name: "a burst of clients",
		play: func(*cell) {},
		want: view{burst: 100},
	},
}

// returnToNode is a client that never uses the bootstrap port again. Without a login, a new tiergate can learn the
// brokers only through such a client's session.
func (c *cell) returnToNode() {
	want := served
	if c.shape.noLogin {
		want = retries
	}
	c.wantClients("a client that returns to node 1", 1, c.nodePort(1), nil, want)
}

// cellsAtOnce exceeds the number of cores, because a cell mostly waits for timeouts.
const cellsAtOnce = 24

func TestTable(t *testing.T) {
	stand.Tier(t, stand.Release)
	if !stand.BrokersWanted() {
		t.Skip("fails beside the other packages of `go test ./...`: run `make test-shapes`")
	}

	slots := make(chan struct{}, cellsAtOnce)
	var cells sync.WaitGroup
	for _, e := range events {
		for _, s := range shapes {
			slots <- struct{}{}
			cells.Go(func() {
				defer func() { <-slots }()
				t.Run(e.name+"/"+s.name, func(t *testing.T) { newCell(t, s).play(e) })
			})
		}
	}
	cells.Wait()
}

func (c *cell) play(e event) {
	want := e.want
	if e.except != nil {
		e.except(c.shape, &want)
	}
	if c.shape.noLogin {
		// check cannot read the broker list.
		want.check = 2
	}
	for _, o := range []*outcome{&want.bootstrap, &want.node} {
		if *o == "" {
			*o = served
		}
	}

	c.wantClients("a client before the event", 1, c.bootstrapPort(), nil, served)
	c.wantClients("a client of node 1 before the event", 1, c.nodePort(1), nil, served)
	c.wantMonitor(view{})
	c.keepWorking(0)
	e.play(c)

	c.wantClients("a bootstrap client", max(want.burst, clients), c.bootstrapPort(), nil, want.bootstrap)
	var columns sync.WaitGroup
	for _, column := range []func(view){c.wantNode, c.wantPendingUpload, c.wantMonitor, c.wantReadiness, c.wantCommands} {
		columns.Go(func() { column(want) })
	}
	columns.Wait()
}

// wantNode checks the clients of node 1, and what the alerts see of them.
func (c *cell) wantNode(want view) {
	c.wantDirect(want.node)
	if want.missing > 0 && !c.shape.noLogin {
		await(c, "missing nodes", want.missing, func() int { return c.metric("upstream_missing_nodes") })
	}
	if want.node == refused {
		// For a moment after its last response, a broker counts as running.
		await(c, "node 1 counts as unreachable", true, func() bool {
			c.attempt(c.nodePort(1), nil, deadline)
			return c.dialFailures(1) > 0
		})
	}

	failures := 0
	if want.node == refused {
		failures = c.dialFailures(1)
	}
	for range want.missing * clients {
		c.healthCheck(c.nodePort(1))
	}
	c.wantClients("a client of node 1", clients, c.nodePort(1), nil, want.node)
	if want.counted {
		failures += clients
	}
	await(c, "failed dials of node 1", failures, func() int { return c.dialFailures(1) })
	if got := c.dialFailures(0); got > 0 && !want.noBroker {
		c.t.Errorf("%d failed dials of node 0, want none", got)
	}
	if got := c.metric("upstream_missing_nodes"); got > want.missing {
		c.t.Errorf("%d missing nodes, want %d", got, want.missing)
	}
}

func (c *cell) wantPendingUpload(want view) {
	offset := fmt.Sprint(pendingOffset)
	if want.noBroker {
		offset = string(refused)
	}
	if got := c.pendingUpload(healthyTopic); got != offset {
		c.t.Errorf("-6 of %s: %s, want %s", healthyTopic, got, offset)
	}
	if want.noBroker || c.shape.noLogin {
		return
	}

	// Nothing of these topics is uploaded. So tiergate's own client must read each one's config from some broker.
	for i := range freshTopics {
		topic := freshTopic(i)
		if want.lookupsTimeOut {
			await(c, "-6 of "+topic, "0", func() string { return c.pendingUpload(topic) })
		} else if got := c.pendingUpload(topic); got != "0" {
			c.t.Errorf("-6 of %s: %s, want 0", topic, got)
		}
	}
}

func (c *cell) wantMonitor(want view) {
	topics := healthyTopic + " " + affectedTopic
	switch {
	case want.noBroker, c.shape.noLogin:
		topics = ""
	case want.unmonitored:
		topics = healthyTopic
	}
	await(c, "topics with offsets in the monitor", topics, c.monitored)
}

func (c *cell) wantReadiness(want view) { await(c, "readiness", !want.noBroker, c.ready) }

func (c *cell) wantCommands(want view) {
	var commands sync.WaitGroup
	for _, command := range []struct {
		args []string
		want int
	}{
		{slices.Concat([]string{"offsets", "-t", healthyTopic, "-b", c.bootstrapPort()}, c.loginFlags()), want.offsets},
		{slices.Concat([]string{"replicas", "-t", "at-*"}, c.directFlags()), want.replicas},
		{[]string{"check", c.gate.ConfigPath()}, want.check},
	} {
		commands.Go(func() { c.wantExit(command.want, command.args...) })
	}
	commands.Wait()
}

func (c *cell) wantExit(want int, args ...string) {
	if got, output := c.run(args...); got != want {
		c.t.Errorf("tiergate %s: exit code %d, want %d\n%s", args[0], got, want, output)
	}
}
