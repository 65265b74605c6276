// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/config/loginconfig"
	"tiergate/internal/output"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
)

// outputLog is the file in a target's directory that its processes write to.
const outputLog = "output.log"

// target is a started target.
type target struct {
	spec    Target
	cluster *cluster
	// bootstrap is where clients connect first.
	bootstrap []string
	// text is one line for the report.
	text string
	// metrics is the URL of the Prometheus endpoint, or empty.
	metrics string

	// These fields belong to the gateway of Options.Through. tls and sasl are how its clients connect. first is the
	// reading of its metrics before the run, and restarted is set once a reading has come from another process.
	tls       *tls.Config
	sasl      sasl.Mechanism
	first     processReading
	restarted bool

	// listener is the brokers' listener for this target. If it is nil, the target uses the common listener.
	listener *listenerFor
	// listens has the listen addresses of the target's processes, by index of the node. It is set only for a target
	// that listens on the brokers' advertised addresses.
	listens []string
	// relays are the relays that inject faults.
	relays map[Side][]*fault.Relay
	folder string
	// secrets is the directory of certificates and keys. It is removed at the end.
	secrets string
	log     *os.File // outputLog, for processes other than tiergate

	// instances is nil unless the target is several tiergates behind HAProxy.
	instances *instances

	// launch starts the processes, and is nil for a target without processes. work is the kind of traffic that they are
	// configured for.
	launch func(context.Context) ([]*kafka.Process, error)
	work   gate.Work
	mu     sync.Mutex
	up     []*kafka.Process
}

// newTarget reserves the ports of a target before its brokers start. A real cluster gets a listener for the target,
// which advertises the address that the target's clients use. relayed says which sides need a relay for faults.
func newTarget(spec Target, c Cluster, index int, folder string, relayed map[Side]bool) (*target, error) {
	t := &target{spec: spec, folder: filepath.Join(folder, spec.Name), relays: make(map[Side][]*fault.Relay)}
	if err := os.MkdirAll(t.folder, 0o755); err != nil {
		return nil, fmt.Errorf("target %s: %w", spec.Name, err)
	}
	for side, is := range relayed {
		if is {
			t.relays[side] = []*fault.Relay{}
		}
	}
	if c.Kind != ClusterReal || spec.Kind == report.TargetExternal || spec.Kind == report.TargetDirect && !relayed[SideClients] {
		return t, nil
	}
	if err := t.reserve(c.Brokers, index); err != nil {
		t.close()
		return nil, fmt.Errorf("target %s: %w", spec.Name, err)
	}
	return t, nil
}

// reserve reserves ports for n brokers and for the processes in front of them:
//
//	clients > relay > target > relay > listener
//
// The relays and the target are optional. The listener advertises the first address in this chain. But if the target
// rewrites addresses, the listener advertises the address that the target connects to.
func (t *target) reserve(n, index int) error {
	ports, err := kafka.FreePorts(2 * n)
	if err != nil {
		return err
	}
	t.listener = &listenerFor{name: fmt.Sprintf("TARGET%d", index), ports: ports[:n]}
	upstream := output.Texts(ports[:n], kafka.Loopback)
	if upstream, err = t.relay(SideBrokers, upstream); err != nil {
		return err
	}
	switch {
	case t.spec.Kind == report.TargetDirect:
		t.listener.advertised, err = t.relay(SideClients, upstream)
	case t.spec.atBrokersAddress():
		for i := range n {
			t.listens = append(t.listens, kafka.Loopback(ports[n+i]))
		}
		t.listener.advertised, err = t.relay(SideClients, t.listens)
	default: // reserveFront adds the relays in front of it
		t.listener.advertised = upstream
	}
	return err
}

// relay starts a relay in front of each address, if faults need it at that side, and returns
// the addresses to connect to.
func (t *target) relay(side Side, addresses []string) ([]string, error) {
	if _, wanted := t.relays[side]; !wanted {
		return addresses, nil
	}
	var at []string
	for i, a := range addresses {
		r, err := fault.NewRelay("127.0.0.1:0", a, uint64(i))
		if err != nil {
			return nil, err
		}
		t.relays[side] = append(t.relays[side], r)
		at = append(at, r.Address())
	}
	return at, nil
}

// atBrokersAddress reports whether the target listens on the brokers' advertised addresses.
func (t *Target) atBrokersAddress() bool {
	return t.relays() || t.Kind == report.TargetTiergate && t.Mode == ModeDirect
}

// relays reports whether the target is a layer 4 proxy that the run starts.
func (t *Target) relays() bool {
	return t.Kind == report.TargetHAProxy || t.Kind == report.TargetNginx || t.Kind == report.TargetCopy || t.Kind == report.TargetRelay
}

// open starts the target in front of the brokers of c.
func (t *target) open(ctx context.Context, c *cluster, binary string) error {
	if t.spec.gateway != nil {
		return nil // checkGateways has opened it.
	}
	t.cluster = c
	var err error
	if t.spec.relays() || t.spec.Instances > 0 {
		if t.log, err = os.Create(filepath.Join(t.folder, outputLog)); err != nil {
			return err
		}
	}
	if c.server != nil && t.spec.atBrokersAddress() {
		ports, err := kafka.FreePorts(1)
		if err != nil {
			return err
		}
		t.listens = []string{kafka.Loopback(ports[0])}
	}
	switch t.spec.Kind {
	case report.TargetDirect:
		t.bootstrap, t.text = c.bootstrap, "no proxy"
		if t.listener != nil {
			t.bootstrap = t.listener.advertised
		}
	case report.TargetExternal:
		t.bootstrap, t.metrics = t.spec.Bootstrap, t.spec.Metrics
		t.text = "at " + strings.Join(t.bootstrap, ", ")
	case report.TargetTiergate:
		err = t.openTiergate(ctx, binary)
	case report.TargetHAProxy, report.TargetNginx, report.TargetCopy:
		t.bootstrap, t.launch = t.advertised(), t.startRelays
		t.text = fmt.Sprintf(map[report.TargetKind]string{
			report.TargetHAProxy: "TCP mode, with splice or buffers as suits each phase, %d threads", report.TargetNginx: "stream, buffers of 128 KiB, %d workers",
			report.TargetCopy: "a pair of io.Copy in Go for each connection, %d threads",
		}[t.spec.Kind], t.threads())
		if t.spec.Buffers {
			t.text = fmt.Sprintf("TCP mode, with buffers of 256 KiB, %d threads", t.threads())
		}
		if t.spec.Splice {
			t.text = fmt.Sprintf("TCP mode, with splice in both directions and buffers of 64 KiB, %d threads", t.threads())
		}
	case report.TargetRelay:
		t.bootstrap, t.launch = t.advertised(), t.startRelays
		t.text = "a bare relay in Go: epoll and splice, 1 thread"
	}
	if err == nil && c.server == nil { // With a cluster of frames, each phase starts the target itself.
		err = t.start(ctx)
	}
	if err == nil && t.spec.Kind == report.TargetTiergate && c.spec.Kind == ClusterExisting {
		err = t.ping(ctx)
	}
	if err != nil {
		return fmt.Errorf("target %s: %w", t.spec.Name, err)
	}
	return nil
}

// ping returns an error if the target reaches no broker. Workloads would take that for a fault, and retry for minutes.
func (t *target) ping(ctx context.Context) error {
	client, err := kgo.NewClient(baseOptions(t.access())...)
	if err != nil {
		return err
	}
	defer client.Close()

	if err := client.Ping(ctx); err != nil {
		return fmt.Errorf("no broker responds through it (%w); its output:\n%s", err, t.lastWords())
	}
	return nil
}

// advertised returns the addresses that clients connect to, for a target that rewrites no addresses.
func (t *target) advertised() []string {
	if t.listener == nil {
		return t.listens
	}
	return t.listener.advertised
}

// startRelays starts one layer 4 proxy for each broker.
func (t *target) startRelays(ctx context.Context) ([]*kafka.Process, error) {
	var up []*kafka.Process
	for i, broker := range t.brokers() {
		folder := filepath.Join(t.folder, fmt.Sprint(i))
		if err := os.MkdirAll(folder, 0o755); err != nil {
			return up, err
		}
		r := gate.Relay{
			Program: string(t.spec.Kind), Listen: t.listens[i], Broker: broker, Threads: t.threads(), Folder: folder, Stderr: t.log, Work: t.work,
		}
		p, err := r.Start(ctx)
		if err != nil {
			return up, err
		}
		up = append(up, p)
	}
	return up, nil
}

// start starts the processes.
func (t *target) start(ctx context.Context) error {
	if t.launch == nil {
		return nil
	}
	up, err := t.launch(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.up = up
	return err
}

// stop ends the processes with SIGTERM, as an operator does, and waits until they have drained.
func (t *target) stop(ctx context.Context) error {
	t.mu.Lock()
	up := t.up
	t.up = nil
	t.mu.Unlock()
	var errs []error
	for _, p := range up {
		errs = append(errs, p.Terminate(ctx))
	}
	return errors.Join(errs...)
}

// adopt adds a process that a fault has started.
func (t *target) adopt(p *kafka.Process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.up = append(t.up, p)
}

// release removes a process that a fault is about to end.
func (t *target) release(p *kafka.Process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.up = slices.DeleteFunc(t.up, func(other *kafka.Process) bool { return other == p })
}

// endTurn removes the instance that a turn has added, and checks the other processes.
func (t *target) endTurn(ctx context.Context) error {
	if err := t.running(); err != nil || t.instances == nil {
		return err
	}
	return t.instances.removeSpare(ctx)
}

func (t *target) close() {
	t.mu.Lock()
	up := t.up
	t.up = nil
	t.mu.Unlock()
	for _, p := range up {
		p.Kill()
	}
	for _, relays := range t.relays {
		for _, r := range relays {
			r.Close()
		}
	}
	if t.log != nil {
		t.log.Close()
	}
	if t.secrets != "" {
		_ = os.RemoveAll(t.secrets) // It is in the system's temporary directory.
	}
}

// pids returns the processes that were started, without their children.
func (t *target) pids() []int {
	t.mu.Lock()
	defer t.mu.Unlock()
	var pids []int
	for _, p := range t.up {
		if p.Running() {
			pids = append(pids, p.PID())
		}
	}
	return pids
}

// running returns an error if a process has ended unexpectedly.
func (t *target) running() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.up {
		if !p.Running() {
			return fmt.Errorf("target %s has ended unexpectedly (%w); its output:\n%s", t.spec.Name, errors.Join(p.Err(), errors.New("see below")), t.lastWords())
		}
	}
	return nil
}

// lastWords returns the end of the processes' output.
func (t *target) lastWords() string { return gate.Tail(filepath.Join(t.folder, outputLog), 2000) }

// threads is how many threads transfer bytes.
func (t *target) threads() int {
	if t.spec.Threads > 0 {
		return t.spec.Threads
	}
	return runtime.NumCPU()
}

// brokers returns the addresses that the target connects to, by index of the node.
func (t *target) brokers() []string {
	if t.listener == nil {
		return t.cluster.bootstrap
	}
	var list []string
	for i, p := range t.listener.ports {
		list = append(list, kafka.Loopback(p))
		if relays := t.relays[SideBrokers]; len(relays) > 0 {
			list[i] = relays[i].Address()
		}
	}
	return list
}

// openTiergate writes the configuration of tiergate and sets launch.
func (t *target) openTiergate(ctx context.Context, binary string) error {
	var err error
	if t.secrets, err = os.MkdirTemp("", "tiergate-login-"); err != nil {
		return err
	}
	as, env, err := loginconfig.Export(t.cluster.spec.login, t.secrets)
	if err != nil {
		return err
	}
	upstream := fmt.Sprintf("upstream:\n  bootstrap_servers: [%s]\n%s%slisteners:\n  - name: clients\n",
		output.Join(t.brokers(), ", ", strconv.Quote), loginconfig.ConnectToKeys(t.cluster.spec.connectTo),
		loginconfig.AddToTLS(as, t.cluster.spec.sharing.Choice(t.cluster.spec.login)))
	o := gate.Options{Binary: binary, Folder: t.folder, Control: true, Log: outputLog, Env: env}
	if t.spec.Threads > 0 {
		o.Env = append(o.Env, fmt.Sprintf("GOMAXPROCS=%d", t.spec.Threads))
	}
	version := "of unknown version"
	if out, err := exec.CommandContext(ctx, binary, "version").Output(); err == nil {
		version = strings.TrimSpace(string(out))
	}
	t.text = fmt.Sprintf("%s, %s addresses", version, map[Mode]string{ModeRewrite: "rewrites", ModeDirect: "does not rewrite"}[t.spec.Mode])
	if t.spec.Threads > 0 {
		t.text += fmt.Sprintf(", GOMAXPROCS=%d", t.spec.Threads)
	}
	if t.spec.Instances == 0 {
		return t.openSingle(ctx, o, upstream)
	}
	t.text += fmt.Sprintf(", %d instances behind HAProxy; CPU and memory are those of all, with HAProxy", t.spec.Instances)
	t.instances, err = newInstances(ctx, t, o, upstream)
	if err == nil {
		t.launch = t.instances.launch
	}
	return err
}

// openSingle sets launch for one tiergate. upstream is its configuration, up to the name of the listener.
func (t *target) openSingle(ctx context.Context, o gate.Options, upstream string) error {
	listener, err := t.tiergateListener(ctx)
	if err != nil {
		return err
	}
	ports, err := kafka.FreePorts(1)
	if err != nil {
		return err
	}
	o.Admin = kafka.Loopback(ports[0])
	t.metrics = "http://" + o.Admin + "/metrics"
	t.launch = func(ctx context.Context) ([]*kafka.Process, error) {
		o.Config = upstream + listener
		if file := t.work.Certificate; file != "" { // the listener is the last block
			o.Config += fmt.Sprintf("    tls: {cert_file: %q, key_file: %q}\n", file, file)
		}
		o.Config += t.spec.moreConfig()
		g, err := gate.Start(ctx, o)
		if err != nil {
			return nil, err
		}
		return []*kafka.Process{g.Process()}, nil
	}
	return nil
}

// moreConfig returns the scenario's keys of tiergate's configuration, as YAML.
func (t *Target) moreConfig() string {
	var b strings.Builder
	for key, value := range t.Config {
		fmt.Fprintf(&b, "%s: %s\n", key, value)
	}
	return b.String()
}

// tiergateListener returns the keys of a listener that has an address for every broker.
func (t *target) tiergateListener(ctx context.Context) (string, error) {
	if t.spec.Mode != ModeDirect {
		f, err := t.reserveFront(ctx)
		if err != nil {
			return "", err
		}
		return f.listener(f.ports), nil
	}
	t.bootstrap = t.advertised()
	var b strings.Builder
	b.WriteString("    direct:\n")
	for i, broker := range t.brokers() {
		fmt.Fprintf(&b, "      %q: %q\n", t.listens[i], broker)
	}
	return b.String(), nil
}

// front describes the ports on which a target that rewrites addresses accepts connections.
type front struct {
	nodes []int32
	// ports has the bootstrap port, followed by one port for each node. advertised has the address at which clients
	// reach each port, which is a relay's address if faults need one.
	ports      []int
	advertised []string
}

// reserveFront reserves the ports for clients, and sets bootstrap.
func (t *target) reserveFront(ctx context.Context) (front, error) {
	nodes, err := t.cluster.nodes(ctx)
	if err != nil {
		return front{}, err
	}
	f := front{nodes: slices.Sorted(maps.Keys(nodes))}
	if f.ports, err = kafka.FreePorts(1 + len(nodes)); err != nil {
		return front{}, err
	}
	addresses := output.Texts(f.ports, kafka.Loopback)
	if f.advertised, err = t.relay(SideClients, addresses); err != nil {
		return front{}, err
	}
	t.bootstrap = f.advertised[:1]
	return f, nil
}

// listener returns the keys of a listener that advertises the front, and binds to these ports.
func (f front) listener(ports []int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "    bootstrap: %q\n    node_addresses:\n", kafka.Loopback(ports[0]))
	for i, id := range f.nodes {
		fmt.Fprintf(&b, "      %d: {bind: %q, advertised: %q}\n", id, kafka.Loopback(ports[1+i]), f.advertised[1+i])
	}
	return b.String()
}
