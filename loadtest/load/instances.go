// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
)

// instances are the tiergate processes of one target behind HAProxy. They advertise HAProxy's ports.
//
// There is one instance more than the scenario names. This spare is started by the fault instance-add. HAProxy knows
// its address from the start, and begins to use it when its health check passes.
type instances struct {
	target   *target
	balancer gate.Balancer

	mu    sync.Mutex // one instance starts or stops at a time
	gates []*gate.Gate
}

// newInstances writes the configurations of the instances and sets the target's bootstrap
// address. o and upstream are what all instances have in common.
func newInstances(ctx context.Context, t *target, o gate.Options, upstream string) (*instances, error) {
	front, err := t.reserveFront(ctx)
	if err != nil {
		return nil, err
	}
	stats, err := kafka.FreePorts(1)
	if err != nil {
		return nil, err
	}
	n := &instances{target: t, balancer: gate.Balancer{Ports: front.ports, Stats: stats[0]}}
	for i := range t.spec.Instances + 1 {
		ports, err := kafka.FreePorts(1 + len(front.ports))
		if err != nil {
			return nil, err
		}
		server := gate.BalancerServer{Admin: ports[0], Ports: ports[1:]}
		o.Folder, o.Admin = filepath.Join(t.folder, fmt.Sprintf("instance-%d", i)), kafka.Loopback(server.Admin)
		o.Config = upstream + front.listener(server.Ports) + t.spec.moreConfig()
		if err := os.MkdirAll(o.Folder, 0o755); err != nil {
			return nil, err
		}
		g, err := gate.New(o)
		if err != nil {
			return nil, err
		}
		n.gates, n.balancer.Servers = append(n.gates, g), append(n.balancer.Servers, server)
	}
	return n, nil
}

func (n *instances) spare() int { return len(n.gates) - 1 }

func (n *instances) running(i int) bool {
	p := n.gates[i].Process()
	return p != nil && p.Running()
}

// launch starts all instances but the spare, and then HAProxy.
func (n *instances) launch(ctx context.Context) (up []*kafka.Process, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, g := range n.gates[:n.spare()] {
		if err := g.Start(ctx); err != nil {
			return up, err
		}
		up = append(up, g.Process())
	}
	p, err := n.balancer.Start(ctx, n.target.folder, n.target.log)
	if err != nil {
		return up, err
	}
	for i := range n.spare() {
		err = errors.Join(err, n.balancer.AwaitUp(ctx, i))
	}
	return append(up, p), err
}

// start starts an instance unless it runs, and waits until HAProxy uses it. The caller holds n.mu.
func (n *instances) start(ctx context.Context, i int) error {
	if n.running(i) {
		return nil
	}
	if err := n.gates[i].Start(ctx); err != nil {
		return err
	}
	n.target.adopt(n.gates[i].Process())
	return n.balancer.AwaitUp(ctx, i)
}

// stop ends an instance with SIGTERM and waits until it has drained. The caller holds n.mu.
func (n *instances) stop(ctx context.Context, i int) error {
	p := n.gates[i].Process()
	n.target.release(p)
	return p.Terminate(ctx)
}

// describe names an instance and counts its connections, which shows whether a fault has affected any client.
func (n *instances) describe(ctx context.Context, i int) (string, error) {
	connections, err := n.balancer.Connections(ctx, i)
	if err != nil {
		return fmt.Sprintf("instance %d", i), err
	}
	return fmt.Sprintf("instance %d (connections: %d)", i, connections), nil
}

// locked returns a function that calls f with n.mu held.
func (n *instances) locked(f func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		n.mu.Lock()
		defer n.mu.Unlock()
		return f(ctx)
	}
}

// fault returns a fault of instances.
func (n *instances) fault(kind fault.Kind) fault.Fault {
	return map[fault.Kind]func() fault.Fault{fault.KindInstanceKill: n.kill, fault.KindInstanceAdd: n.add, fault.KindRollingRestart: n.restart}[kind]()
}

// kill is the fault instance-kill: SIGKILL to the first instance, which starts again at the end.
func (n *instances) kill() fault.Fault {
	var which string
	return fault.Fault{
		Kind: fault.KindInstanceKill,
		Begin: n.locked(func(ctx context.Context) (err error) {
			which, err = n.describe(ctx, 0)
			n.target.release(n.gates[0].Process())
			n.gates[0].Kill()
			return err
		}),
		End:    n.locked(func(ctx context.Context) error { return n.start(ctx, 0) }),
		String: func() string { return which + " killed and started" },
	}
}

// add is the fault instance-add. The spare stays until removeSpare.
func (n *instances) add() fault.Fault {
	return fault.Fault{
		Kind:   fault.KindInstanceAdd,
		Begin:  n.locked(func(ctx context.Context) error { return n.start(ctx, n.spare()) }),
		End:    func(context.Context) error { return nil },
		String: func() string { return fmt.Sprintf("instance %d added", n.spare()) },
	}
}

// removeSpare stops the spare if it runs, so that every turn begins with the same instances.
func (n *instances) removeSpare(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running(n.spare()) {
		return nil
	}
	return n.stop(ctx, n.spare())
}

// restart is the fault rolling-restart. An instance stops as soon as HAProxy uses the previous one again.
func (n *instances) restart() fault.Fault {
	var restarted []string
	return fault.Fault{
		Kind: fault.KindRollingRestart,
		Begin: n.locked(func(ctx context.Context) error {
			restarted = nil
			for i := range n.gates {
				if !n.running(i) {
					continue
				}
				which, err := n.describe(ctx, i)
				if err = errors.Join(err, n.stop(ctx, i), n.start(ctx, i)); err != nil {
					return err
				}
				restarted = append(restarted, which)
			}
			return nil
		}),
		End:    func(context.Context) error { return nil },
		String: func() string { return "restarted in turn: " + strings.Join(restarted, ", ") },
	}
}
