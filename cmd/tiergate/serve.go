// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"os/signal"
	"reflect"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"tiergate/cmd/tiergate/certs"
	"tiergate/cmd/tiergate/output"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/proxy"
)

// firstBrokers is how long serve waits for the broker lists before it prints the map.
// Clients are served meanwhile.
const firstBrokers = time.Second

// ServeCmd is `tiergate serve`.
type ServeCmd struct {
	Config string `required:"" placeholder:"FILE" help:"YAML configuration: docs/configuration.md."`
	DryRun bool   `help:"Check the file and print the map of addresses; open no port and no connection."`
	Trace  string `placeholder:"CLIENT" help:"Print one line for each request and response of a client, given by its client id or address. Payloads are never printed."`
}

// Help returns the text for --help.
func (c *ServeCmd) Help() string {
	return `Listens on every address of the configuration and connects clients to their brokers until SIGTERM or SIGINT. ` +
		`If one address cannot be bound, the command fails. The map of addresses is printed first. tiergate also starts while a cluster ` +
		`cannot be reached: /readyz reports it, and tiergate keeps trying.

At the first signal /readyz returns 503, no further client is accepted, and requests in progress have limits.drain_timeout to finish. ` +
		`A second signal closes all connections at once. SIGHUP reloads the configuration and the files of all tls blocks: see "tiergate reload". SIGUSR2 starts a new process that takes over: see "tiergate upgrade".

Examples:

    tiergate serve --config tiergate.yaml
    tiergate serve --config tiergate.yaml --dry-run
    tiergate serve --config tiergate.yaml --trace 10.0.0.7

Exit codes:

    0   stopped by a signal after all requests finished; or the dry run found no fault
    1   the configuration is invalid, or an address cannot be bound
    3   stopped before all requests finished: drain_timeout expired, or a second signal arrived
    64  invalid command line`
}

// Run serves until stop.
func (c *ServeCmd) Run(stop program.Stop, streams *Streams) error {
	// Signals wait until the start is complete. They are caught until the exit: SIGHUP would kill the process.
	changes := make(chan os.Signal, 2)
	signal.Notify(changes, signalReload, signalUpgrade)
	streams.Changes = changes
	from, err := findPredecessor()
	if err == nil {
		err = c.run(&from, stop, streams)
	}
	if err != nil {
		from.reply(err.Error())
	}
	return err
}

func (c *ServeCmd) run(from *predecessor, stop program.Stop, streams *Streams) error {
	load := func() (*config.Config, error) { return config.Load(c.Config) }
	cfg, err := load()
	if err != nil {
		return err
	}
	if c.DryRun {
		var rows []mapRow
		for _, of := range cfg.All() {
			rows = append(rows, nodeMap(of, nil)...)
		}
		if err := printMap(streams.Out, rows); err != nil {
			return err
		}
		_, err := fmt.Fprintf(streams.Out, "\n%s is valid; no port was opened. Next: tiergate check --config %s\n", c.Config, c.Config)
		return err
	}
	// Go kills a process that writes to standard output or standard error after the reader
	// has closed the pipe, unless this signal is ignored. Then the write fails with EPIPE.
	signal.Ignore(syscall.SIGPIPE)
	if c.Trace != "" {
		lines := output.NewQueue(streams.Out)
		defer func() {
			ctx, cancel := context.WithTimeout(context.Background(), flushTime)
			defer cancel()
			_ = lines.Close(ctx)
		}()
		streams.Trace = &proxy.Trace{Client: c.Trace, Write: func(line []byte) { _, _ = lines.Write(line) }}
	}
	return serve(cfg, load, from, stop, streams)
}

const (
	// heapBesides is the heap for idle sessions and the process itself, in addition to
	// limits.max_buffered_bytes. Above the sum the garbage collector works harder.
	heapBesides = 64 << 20
	// heapEvery is how often the memory limit follows the heap.
	heapEvery = 10 * time.Second
)

// limitHeap keeps a memory limit until ctx ends, so that the garbage collector frees the buffers of
// sessions before they double the heap. GOMEMLIMIT has precedence if it is set.
func (g *gateway) limitHeap(ctx context.Context) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	ticker := time.NewTicker(heapEvery)
	defer ticker.Stop()
	for scarce := false; ; {
		allowed, _ := memlimit.FromCgroup() // it may change; an error means that there is none
		used := measureHeap()
		limit := heapLimit(int64(g.setup.Load().cfg.Limits.MaxBufferedBytes), used, allowed)
		debug.SetMemoryLimit(limit)
		before, inUse := scarce, used.live+used.besides
		if scarce = inUse > limit; scarce && !before {
			g.log.Warn("memory is scarce, so garbage collection takes up to half of the CPU time: raise the memory limit of the container, or lower limits.max_sessions",
				"limit", allowed, "in_use", inUse)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// heap is the memory that counts against Go's memory limit, in bytes.
type heap struct {
	// live is what the last collection found in use.
	live int64
	// besides is what no collection frees: the gaps between objects, stacks, and the runtime's own.
	besides int64
}

func measureHeap() heap {
	all := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
	}
	metrics.Read(all)
	at := func(i int) int64 { return int64(all[i].Value.Uint64()) } //nolint:gosec // no heap is that large
	return heap{live: at(0), besides: at(1) - at(2) - at(3) - at(4)}
}

// heapLimit is the memory limit while so much is in use. Below that the collector would work
// without end: 50,000 sessions with TLS may need 4 GB, since crypto/tls keeps 40 KiB for each
// side that has received large records, and once half of them are gone, the gaps take as much.
// But a collector that works hard is better than a process that the kernel kills: the container's
// limit (0: none) has precedence, less a seventh for the kernel's own buffers.
func heapLimit(buffered int64, used heap, container uint64) int64 {
	limit := max(buffered+heapBesides, used.besides+used.live+used.live/4)
	if container > 0 && container < math.MaxInt64 {
		limit = min(limit, int64(container/7*6))
	}
	return limit
}

// serve runs the proxy of cfg until stop, or until another process has taken over. load reads
// the configuration again.
func serve(cfg *config.Config, load func() (*config.Config, error), from *predecessor, stop program.Stop, streams *Streams) error {
	g, err := newGateway(cfg, load, from.listeners, streams)
	if err != nil {
		return err
	}
	defer g.close()
	bound, err := from.listenAdmin(cfg.Admin.Address.String())
	if err != nil {
		return err
	}
	defer bound.Close()
	notify := newNotifier(g.log)
	defer notify.close()
	changes := newControl(g, bound, streams.Changes)
	stop.Soon, changes.drain = context.WithCancel(stop.Soon)
	defer changes.drain()
	g.log.Info("tiergate is starting", "version", readBuild().String())
	if from.there() { // clients are served by it until this process knows the brokers
		g.clusters().start(stop.Now)
		if err := errors.Join(g.clusters().list(stop.Soon, from.lists)...); err != nil {
			return fmt.Errorf("the running process can read the broker list, and the new one cannot: %w", err)
		}
		awaitBrokers(stop.Soon, g.clusters())
		g.clusters().awaitUploads(stop.Soon)
		for _, one := range g.clusters() {
			one.latest.uploadsKnown.Store(slices.Contains(from.clusters, handoverUploads+string(one.Name)))
		}
	}
	if err := g.server.Start(); err != nil {
		return explainListen(err)
	}
	http, err := startAdmin(bound, changes)
	if err != nil {
		return err
	}
	defer http.Close()
	g.clusters().start(stop.Now)
	logListeners(g.log, cfg, &config.Config{})
	g.log.Info("serving /metrics, /status, /healthz and /readyz", "address", cfg.Admin.Address.String())
	awaitBrokers(stop.Soon, g.clusters())
	showMap(stop.Soon, cfg, g.clusters().rows(), g.log, streams)
	if from.there() {
		from.reply(handoverReady) // and it notifies the service manager
	} else {
		notify.send(notifyReady)
	}
	background, end := context.WithCancel(context.Background())
	defer end()
	go notify.watch(background, g.server.Alive)
	go g.limitHeap(background)
	changes.start(stop.Soon)
	select {
	case pid := <-changes.successor:
		notify.send(fmt.Sprintf("MAINPID=%d\n%s", pid, notifyWatchdog))
		g.log.Info("a new process has taken over; requests in progress may finish here", "pid", pid)
		go func() { _ = http.server.Shutdown(background) }() // lets scrapes finish
		// It drains already: the first signal changes nothing.
		return drain(stop.Now, g, g.server.HandOver)
	case <-stop.Soon.Done():
		changes.stop()
		http.stopping.Store(true)
		notify.send(notifyStopping)
		g.log.Info("stopping: no further client is accepted; requests in progress may finish")
		return drain(stop.Now, g, g.server.Drain)
	}
}

// keepCurrent reloads TLS files when they change, until stop is called. stop waits for
// flushTime at most.
func keepCurrent(tls *certs.Store) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		tls.Watch(ctx)
	}()
	return func() {
		cancel()
		select {
		case <-ended:
		case <-time.After(flushTime): // a stalled disk or file server must not delay the exit
		}
	}
}

// logListeners logs the addresses of each listener that was not there before.
func logListeners(log *slog.Logger, cfg, before *config.Config) {
	known := map[config.Name]config.Listener{}
	for _, of := range before.All() {
		for _, l := range of.Listeners {
			known[l.Name] = l
		}
	}
	for _, of := range cfg.All() {
		for _, l := range of.Listeners {
			if old, ok := known[l.Name]; !ok || !reflect.DeepEqual(old, l) {
				log.Info("listening", append([]any{"listener", l.Name}, listens(l)...)...)
			}
			delete(known, l.Name)
		}
	}
	for name := range known {
		log.Info("no longer listening", "listener", name)
	}
}

// listens returns a listener's addresses as log attributes.
func listens(l config.Listener) []any {
	switch l.Kind() {
	case config.KindAddresses:
		nodes := make([]string, len(l.NodeAddresses))
		for i, a := range l.NodeAddresses {
			nodes[i] = fmt.Sprintf("%d at %v advertised as %v", a.NodeID, a.Bind, a.Advertised)
		}
		return []any{"bootstrap", l.Bootstrap.String(), "node_addresses", strings.Join(nodes, ", "), "unmapped_nodes", l.UnmappedNodes.String()}
	case config.KindSNI:
		return []any{
			"sni", l.SNI.Bind.String(), "bootstrap_host", string(l.SNI.BootstrapHost), "node_host", l.SNI.NodeHost.String(),
			"advertised_port", l.SNI.AdvertisedPort,
		}
	case config.KindDirect:
		routes := make([]string, len(l.Direct))
		for i, r := range l.Direct {
			routes[i] = r.Listen.String() + " to " + r.Broker.String()
		}
		return []any{"direct", strings.Join(routes, ", ")}
	case config.KindRange:
	}
	return []any{
		"bootstrap", l.Bootstrap.String(), "nodes", l.Nodes.String(), "first_node_id", l.FirstNodeID,
		"advertised_host", l.AdvertisedHost, "unmapped_nodes", l.UnmappedNodes.String(),
	}
}

// awaitBrokers waits for the broker lists, so that the map can show them.
func awaitBrokers(ctx context.Context, to clusters) { poll(ctx, firstBrokers, to.known) }

// poll waits until a condition holds, for limit at most.
func poll(ctx context.Context, limit time.Duration, holds func() bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for !holds() {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// mapTime is how long serve waits for the reader of standard output.
const mapTime = time.Second

// showMap prints the map. With a JSON log it logs the map instead, because a program reads
// the output. Clients are served even if the map cannot be printed.
func showMap(ctx context.Context, cfg *config.Config, rows []mapRow, log *slog.Logger, streams *Streams) {
	if cfg.Log.Format == config.LogFormatText {
		if err := printInTime(ctx, streams.Out, rows); err != nil {
			log.Warn("the map of addresses cannot be written to standard output; clients are served anyway", "error", err)
		}
		return
	}
	for _, r := range rows {
		log := log
		if r.Cluster != "" {
			log = log.With("cluster", r.Cluster)
		}
		log.Info("map", "listener", r.Listener, "serves", r.Serves, "advertised", r.Advertised, "address", r.Listens, "broker", r.Broker)
	}
}

// printInTime writes the map, and gives up after mapTime.
func printInTime(ctx context.Context, w io.Writer, rows []mapRow) error {
	var text bytes.Buffer
	if err := printMap(&text, rows); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, mapTime)
	defer cancel()
	queue := output.NewQueue(w)
	_, _ = queue.Write(text.Bytes())
	return queue.Close(ctx)
}

var errCutShort = errors.New("cut short by a signal")

// drain lets finish, a method of proxy.Server, end the sessions, for drain_timeout at most. now
// ends them at once.
func drain(now context.Context, g *gateway, finish func(context.Context) error) error {
	limit := time.Duration(g.setup.Load().cfg.Limits.DrainTimeout)
	ctx, cancel := context.WithTimeout(now, limit)
	defer cancel()
	err := finish(ctx)
	_ = g.server.Close()
	switch {
	case err == nil:
		g.log.Info("stopped: all requests finished")
		return nil
	case now.Err() != nil:
		err = fmt.Errorf("%w: %w", errCutShort, err)
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("limits.drain_timeout (%v) expired: %w", limit, err)
	}
	return &program.Exit{Code: program.ExitCutShort, Err: fmt.Errorf("stopped before all requests finished: %w", err)}
}
