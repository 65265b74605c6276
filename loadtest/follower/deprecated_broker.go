// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/kafka"
)

// heartbeatInterval is well below broker.session.timeout.ms.
const heartbeatInterval = 500 * time.Millisecond

// Broker plays the broker of a node that is stopped, as far as the controller goes
// (KIP-631): it registers, and its heartbeats keep it unfenced. A leader takes a replica
// into the ISR only while its broker is registered and not fenced, and only if the broker
// epoch of its fetches is that of the registration (KIP-841, KIP-903). All methods are safe
// for concurrent use.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
type Broker struct {
	cluster *kafka.Cluster
	node    *kafka.Node
	epoch   int64

	mu     sync.Mutex // around a request
	want   fencing
	active int // index of the node that seems to be the active controller

	stop context.CancelFunc
	done chan struct{}
}

// fencing is the state that a heartbeat requests.
type fencing string

const (
	fenced   fencing = "fenced"
	unfenced fencing = "unfenced"
)

// Register registers the node, fenced, and keeps its session until Close. The node must be
// down. The client is one of the cluster.
//
// Deprecated: only the simulated replica needs it; Run measures a real broker.
func Register(ctx context.Context, cluster *kafka.Cluster, client *kgo.Client, node *kafka.Node) (*Broker, error) {
	req, err := registration(ctx, cluster, client, node)
	if err != nil {
		return nil, fmt.Errorf("registration of broker %d: %w", node.NodeID(), err)
	}
	b := &Broker{cluster: cluster, node: node, want: fenced, done: make(chan struct{})}
	err = kafka.Poll(ctx, fmt.Sprintf("registration of broker %d", node.NodeID()), func(ctx context.Context) error {
		resp, err := b.controller(ctx, req)
		if err != nil {
			return err
		}
		r := resp.(*kmsg.BrokerRegistrationResponse)
		b.epoch = r.BrokerEpoch
		return b.failed(r.ErrorCode) // DUPLICATE_BROKER_REGISTRATION while the previous session lasts
	})
	if err != nil {
		return nil, err
	}
	beating, stop := context.WithCancel(context.Background())
	b.stop = stop
	go b.beat(beating)
	return b, nil
}

// Identity is the sender of the replica's fetches.
func (b *Broker) Identity() Identity { return Identity{NodeID: b.node.NodeID(), BrokerEpoch: b.epoch} }

// Fence makes the controller fence the broker, which removes its replicas from every ISR.
func (b *Broker) Fence(ctx context.Context) error { return b.become(ctx, fenced) }

// Unfence makes the controller allow its replicas in ISRs again.
func (b *Broker) Unfence(ctx context.Context) error { return b.become(ctx, unfenced) }

// Close fences the broker and ends its session, so that the node itself can start again.
func (b *Broker) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), kafka.WaitTimeout)
	defer cancel()
	b.stop()
	<-b.done
	return b.Fence(ctx)
}

// become requests a state until the broker is in it.
func (b *Broker) become(ctx context.Context, want fencing) error {
	b.mu.Lock()
	b.want = want
	b.mu.Unlock()
	return kafka.Poll(ctx, fmt.Sprintf("broker %d %s", b.node.NodeID(), want), func(ctx context.Context) error {
		got, err := b.heartbeat(ctx)
		if err == nil && got != want {
			err = fmt.Errorf("it is %s", got)
		}
		return err
	})
}

// beat sends heartbeats until ctx ends. Failures are ignored.
func (b *Broker) beat(ctx context.Context) {
	defer close(b.done)
	tick := time.NewTicker(heartbeatInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			_, _ = b.heartbeat(ctx)
		}
	}
}

// heartbeat sends one.
func (b *Broker) heartbeat(ctx context.Context) (fencing, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.BrokerID = b.node.NodeID()
	req.BrokerEpoch = b.epoch
	req.WantFence = b.want == fenced
	req.CurrentMetadataOffset = b.epoch // the offset of the registration; a broker must have read up to it
	resp, err := b.controller(ctx, req)
	if err != nil {
		return "", err
	}
	r := resp.(*kmsg.BrokerHeartbeatResponse)
	if err := b.failed(r.ErrorCode); err != nil {
		return "", fmt.Errorf("heartbeat of broker %d: %w", b.node.NodeID(), err)
	}
	if r.IsFenced {
		return fenced, nil
	}
	return unfenced, nil
}

// controller sends a request to the active controller, on a new connection.
func (b *Broker) controller(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	nodes := b.cluster.Nodes()
	s, err := dial(ctx, nodes[b.active%len(nodes)].ControllerAddress())
	if err != nil {
		b.active++
		return nil, err
	}
	defer s.conn.Close()
	resp, err := s.request(ctx, req)
	if err != nil {
		b.active++
	}
	return resp, err
}

// failed returns the error of a code. If it is that of another controller than the active one, the
// next request goes to the next node.
func (b *Broker) failed(code int16) error {
	err := kerr.ErrorForCode(code)
	if errors.Is(err, kerr.NotController) {
		b.active++
	}
	return err
}

// registration is the request that the node's broker would send: its directory, its listener, and
// the features of the running brokers, which have the same version.
func registration(ctx context.Context, cluster *kafka.Cluster, client *kgo.Client, node *kafka.Node) (*kmsg.BrokerRegistrationRequest, error) {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.ClusterID = node.NodeID(), cluster.ClusterID()
	_, _ = rand.Read(req.IncarnationID[:]) // never fails
	directory, err := directoryID(node)
	if err != nil {
		return nil, err
	}
	req.LogDirs = [][16]byte{directory}
	address, err := netip.ParseAddrPort(node.Address())
	if err != nil {
		return nil, err
	}
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: address.Addr().String(), Port: address.Port()}}
	running, err := apiVersions().RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, f := range running.SupportedFeatures {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.MinVersion, MaxSupportedVersion: f.MaxVersion})
	}
	return req, nil
}

// directoryID reads the id of the node's log directory (KIP-858).
func directoryID(node *kafka.Node) (id [16]byte, err error) {
	path := filepath.Join(node.DataDir(), "meta.properties")
	properties, err := os.ReadFile(path)
	if err != nil {
		return id, err
	}
	_, after, _ := strings.Cut(string(properties), "directory.id=")
	text, _, _ := strings.Cut(after, "\n")
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("%s: directory.id is %q (%w)", path, text, err)
	}
	return [16]byte(raw), nil
}
