// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"tiergate/cmd/tiergate/output"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/internal/sim"
	"tiergate/proxy"
)

// lockedBuffer is written to by a server and read by a test.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// queued is the standard error of a command that runs in the test.
func queued(t *testing.T, w io.Writer) *output.Queue {
	t.Helper()
	q := output.NewQueue(w)
	t.Cleanup(func() { _ = q.Close(context.Background()) })
	return q
}

// await polls ok until it returns true, for a minute at most.
func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-ctx.Done():
			t.Fatalf("timeout: no %s", what)
		case <-tick.C:
		}
	}
}

// inFrontOf returns a configuration with free ports.
func inFrontOf(t *testing.T, cluster *sim.Cluster) *config.Config {
	t.Helper()
	first, err := freePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	return parsed(t, fmt.Sprintf(`
upstream: {bootstrap_servers: ["%s"]}
listeners: [{name: clients, bootstrap: "127.0.0.1:%d", nodes: "127.0.0.1:%d-%d", advertised_host: 127.0.0.1}]
admin: {address: "127.0.0.1:%d"}
`, cluster.Addresses()[0], first, first+1, first+1, first+2))
}

// An event loop that hangs, here in a defect of the trace, makes the process unhealthy, so that it is
// restarted.
func TestHealthOfEventLoops(t *testing.T) {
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
	var out lockedBuffer
	stderr := queued(t, io.Discard)
	go func() {
		ended <- serve(cfg, nil, &predecessor{}, program.Stop{Soon: ctx, Now: t.Context()}, &Streams{Out: &out, Err: stderr, Trace: trace})
	}()
	await(t, "the map", func() bool { return out.String() != "" })
	health := func(want int) {
		t.Helper()
		await(t, fmt.Sprintf("/healthz with status %d", want), func() bool { // a busy machine may hold up all loops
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
	var out, log lockedBuffer
	stderr := queued(t, &log)
	before := goleak.IgnoreCurrent()
	cfg := inFrontOf(t, cluster)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- serve(cfg, nil, &predecessor{}, program.Stop{Soon: ctx, Now: t.Context()}, &Streams{Out: &out, Err: stderr})
	}()
	await(t, "the map", func() bool { return out.String() != "" })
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

// The memory limit is below what is in use only where the container allows no more.
func TestHeapLimit(t *testing.T) {
	for _, c := range []struct {
		buffered  int64
		used      heap
		container uint64
		want      int64
	}{
		{512 << 20, heap{10 << 20, 5 << 20}, 0, 576 << 20},
		{512 << 20, heap{10 << 20, 5 << 20}, 1 << 30, 576 << 20},
		{512 << 20, heap{4 << 30, 1 << 30}, 0, 6 << 30},
		{512 << 20, heap{4 << 30, 1 << 30}, math.MaxUint64, 6 << 30},
		{512 << 20, heap{900 << 20, 100 << 20}, 1120 << 20, 960 << 20},
	} {
		if got := heapLimit(c.buffered, c.used, c.container); got != c.want {
			t.Errorf("%d buffered, %d in use: %d, want %d", c.buffered, c.used, got, c.want)
		}
	}
	// Objects that are gone leave gaps which the limit counts, though nothing in them is live.
	all := make([][]byte, 100_000)
	for i := range all {
		all[i] = make([]byte, 1<<10)
	}
	before := measureHeap()
	for i := range all {
		if i%8 != 0 {
			all[i] = nil
		}
	}
	runtime.GC()
	runtime.GC() // the first one's sweep
	after := measureHeap()
	if gaps := after.besides - before.besides; gaps < 50<<20 {
		t.Errorf("87 MB in gaps count as %d bytes", gaps)
	}
	runtime.KeepAlive(all)
}
