// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/config"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/sim"
	"tiergate/proxy"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/stand"
)

// queued is the standard error of a command that runs in the test.
func queued(t *testing.T, w io.Writer) *output.Queue {
	t.Helper()
	q := output.NewQueue(w)
	bounded.Cleanup(t, func() { _ = q.Close(context.Background()) })
	return q
}

// inFrontOf returns a configuration with free ports.
func inFrontOf(t *testing.T, cluster *sim.Cluster) *config.Config {
	t.Helper()
	first, _ := reservePorts(t, 3)
	return fixture.Config(t, fmt.Sprintf(`
upstream: {bootstrap_servers: ["%s"]}
listeners: [{name: clients, bootstrap: "127.0.0.1:%d", nodes: "127.0.0.1:%d-%d", advertised_host: 127.0.0.1}]
admin: {address: "127.0.0.1:%d"}
`, cluster.Addresses()[0], first, first+1, first+1, first+2))
}

// An event loop that hangs, here in a defect of the trace, makes the process unhealthy, so that it is
// restarted.
func TestHealthOfEventLoops(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	cluster, err := sim.New(sim.Options{Brokers: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cfg := inFrontOf(t, cluster)
	hangs, goOn := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(goOn) })
	defer release()
	var once sync.Once
	trace := &proxy.Trace{Client: "127.0.0.1", Write: func([]byte) { once.Do(func() { close(hangs); <-goOn }) }}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	var out fixture.LockedBuffer
	stderr := queued(t, io.Discard)
	go func() {
		ended <- serve(cfg, program.Stop{Soon: ctx, Now: t.Context()}, gateway.Options{Out: &out, Err: stderr, Trace: trace})
	}()
	fixture.Await(t, "the map", func() bool { return out.String() != "" })
	health := func(want int) {
		t.Helper()
		fixture.Await(t, fmt.Sprintf("/healthz with status %d", want), func() bool { // a busy machine may hold up all loops
			resp, err := http.Get("http://" + cfg.Admin.Address.String() + "/healthz")
			if err != nil {
				return false
			}
			_ = resp.Body.Close()
			return resp.StatusCode == want
		})
	}
	health(http.StatusOK)
	responded := make(chan error, 1)
	go func() {
		_, err := request(t, cfg.Listeners[0].Bootstrap.String(), nil)
		responded <- err
	}()
	<-hangs
	health(http.StatusServiceUnavailable)
	release()
	if err := <-responded; err != nil {
		t.Error(err)
	}
	health(http.StatusOK)
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// A stopped proxy leaves no goroutine behind.
func TestServeLeavesNothingRunning(t *testing.T) {
	cluster, err := sim.New(sim.Options{Brokers: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var out, log fixture.LockedBuffer
	stderr := queued(t, &log)
	before := goleak.IgnoreCurrent()
	cfg := inFrontOf(t, cluster)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- serve(cfg, program.Stop{Soon: ctx, Now: t.Context()}, gateway.Options{Out: &out, Err: stderr})
	}()
	fixture.Await(t, "the map", func() bool { return out.String() != "" })
	client, err := net.Dial("tcp", cfg.Listeners[0].Bootstrap.String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+cfg.Admin.Address.String()+"/status", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("%v\n%s", err, log.String())
	}
	cluster.CloseConnections()
	goleak.VerifyNone(t, before)
}
