// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

const (
	// listTime bounds the request for the broker list, and versionsTime those for the brokers' versions.
	listTime     = 20 * time.Second
	versionsTime = 10 * time.Second
	// identifyTime bounds the requests that show where an address leads. Their connections are open by then.
	identifyTime = 3 * time.Second
	// maxProbes bounds the brokers that are asked at once.
	maxProbes = 32
	// fileServers is the number of brokers that a file names as bootstrap servers, so that tiergate can start while two
	// of them are down.
	fileServers = 3
)

// Flags are the command-line flags that name a cluster.
type Flags struct {
	BootstrapServers []string `short:"b" aliases:"bootstrap-server" placeholder:"HOST:PORT" help:"Brokers of the cluster. With this flag, no configuration file is needed."`
	Forwards         `embed:""`
	login.Flags      `embed:"" group:"Connecting with TLS and SASL, with --bootstrap-servers"`
}

// UnreachableError says why the broker list cannot be read.
type UnreachableError struct{ error }

// Cluster holds what was discovered about a cluster, so that a configuration can be generated for it.
type Cluster struct {
	servers   []string
	flags     login.Flags
	login     login.Login
	connectTo config.ConnectTo
	// spareServers are further bootstrap servers for a file.
	spareServers []string
	// nodes are the ids of the brokers, sorted.
	nodes []int32
	// keptPorts is that of Source.
	keptPorts map[int32]int
	// featureKeys are the lines of the configuration for the Features.
	featureKeys string
	// onlyAsJava is true if a broker's certificate has the host name in a form that Java accepts and a configuration
	// does not.
	onlyAsJava bool
	// certificateRequested is true if a broker has requested the client certificate of the login.
	certificateRequested bool
}

// Discover is the function of that name for a configuration without the upload monitor.
func (f Flags) Discover(ctx context.Context, software string, notes io.Writer) (*Cluster, error) {
	return Discover(ctx, f, Features{NoMonitor: true}, software, notes)
}

// Discover reads the broker list. Notes on the flags and on long waits are written to notes.
func Discover(ctx context.Context, f Flags, features Features, software string, notes io.Writer) (*Cluster, error) {
	return discover(ctx, f, features, software, notes, 0)
}

// DiscoverForFile is Discover for a configuration that outlives this process, and so needs several bootstrap servers.
func DiscoverForFile(ctx context.Context, f Flags, features Features, software string, notes io.Writer) (*Cluster, error) {
	return discover(ctx, f, features, software, notes, fileServers)
}

// discover looks for as many brokers as servers says, to make them bootstrap servers. Only a file needs any.
func discover(ctx context.Context, f Flags, features Features, software string, notes io.Writer, servers int) (*Cluster, error) {
	client, err := Open(ctx, f.BootstrapServers, f.Flags, Options{ClientID: "tiergate", Software: software, Timeout: listTime, Forwards: f.Forwards})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if client.Note != "" {
		fmt.Fprintln(notes, "note:", program.Printable(client.Note))
	}
	listing, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	done := program.Waiting(notes, func() string { return fmt.Sprintf("%s, for up to %v", strings.Join(client.servers, ","), listTime) })
	resp, err := lookup.BrokersRequest().RequestWith(listing, client)
	done()
	if err != nil {
		return nil, UnreachableError{client.Explain(fmt.Errorf("no broker can be reached: %w", err))}
	}
	c := &Cluster{servers: client.servers, flags: f.Flags, login: client.login, connectTo: client.connectTo}
	for _, b := range resp.Brokers {
		if b.NodeID >= 0 {
			c.nodes = append(c.nodes, b.NodeID)
		}
	}
	if c.nodes = slices.Compact(slices.Sorted(slices.Values(c.nodes))); len(c.nodes) == 0 {
		return nil, UnreachableError{client.Explain(errors.New("the broker list is empty: try again when the brokers have started"))}
	}
	contactBrokers(ctx, client, c.nodes, notes)
	c.onlyAsJava = client.onlyAsJava.Load()
	c.certificateRequested = client.certificateRequested.Load()
	client.noteUnreachable(lookup.Brokers(resp), notes)
	client.noteMisdirected(ctx, lookup.Brokers(resp), notes)
	c.spareServers = client.spareServers(ctx, lookup.Brokers(resp), servers)
	forFile := servers > 0
	c.featureKeys = features.keys(ctx, client.toResponding(ctx, lookup.Brokers(resp)), forFile)
	return c, nil
}

// oneBroker sends the requests that any broker can serve to one of them.
type oneBroker struct {
	*Client
	id int32
}

func (b oneBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return b.Broker(int(b.id)).Request(ctx, req)
}

// toResponding returns a client for the first broker that has responded, or else c. kgo also gives the bootstrap servers their
// turns, and a silent one would use up the time of a request.
func (c *Client) toResponding(ctx context.Context, brokers []codec.Node) survey.Client {
	ctx, cancel := context.WithTimeout(ctx, identifyTime)
	defer cancel()
	i := slices.IndexFunc(brokers, func(b codec.Node) bool { return c.failure(b.Address()) == nil })
	if i < 0 || c.VerifyCluster(ctx, brokers[i].NodeID) != nil {
		return c
	}
	return oneBroker{c, brokers[i].NodeID}
}

// spareServers returns the advertised addresses that the bootstrap servers lack to name the wanted number of brokers.
// A server that no broker advertises does not count, because it may be another name of a broker that is added.
func (c *Client) spareServers(ctx context.Context, brokers []codec.Node, wanted int) []string {
	if len(brokers) < 2 || len(c.servers) >= wanted {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(brokers), func(b codec.Node) bool {
		return slices.ContainsFunc(c.servers, func(server string) bool { return strings.EqualFold(server, b.Address()) })
	})
	slices.SortFunc(others, func(a, b codec.Node) int { return cmp.Compare(a.NodeID, b.NodeID) })
	missing := wanted - (len(brokers) - len(others))

	ctx, cancel := context.WithTimeout(ctx, versionsTime)
	defer cancel()
	var spare []string
	for _, b := range others {
		if len(spare) < missing && !slices.Contains(spare, b.Address()) && c.leadsToCluster(ctx, b) {
			spare = append(spare, b.Address())
		}
	}
	return spare
}

// leadsToCluster reports whether a broker of this cluster responds at a node's advertised address.
func (c *Client) leadsToCluster(ctx context.Context, node codec.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, identifyTime)
	defer cancel()
	return c.dialFailure(node.Address()) == nil && c.VerifyCluster(ctx, node.NodeID) == nil
}

// noteUnreachable names the brokers that could not be dialed at their advertised addresses. Behind a port forward,
// only the bootstrap address works, and clients would see nothing but resets.
func (c *Client) noteUnreachable(brokers []codec.Node, notes io.Writer) {
	for _, b := range brokers {
		if err := c.dialFailure(b.Address()); err != nil {
			note := fmt.Sprintf("node %d cannot be reached at its advertised address (%v); %s",
				b.NodeID, err, c.connectToRemedy(b.Address()))
			fmt.Fprintln(notes, "note:", program.Printable(note))
		}
	}
}

// noteMisdirected names the nodes for which --connect-to leads to another broker. A broker refuses to describe the
// configs of any node id but its own. If tiergate may not read them, nothing is known.
func (c *Client) noteMisdirected(ctx context.Context, brokers []codec.Node, notes io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, identifyTime)
	defer cancel()
	misdirected := make([]bool, len(brokers))
	var requests errgroup.Group
	requests.SetLimit(maxProbes)
	for i, b := range brokers {
		if c.connectTo.Lookup(b.Address()) == b.Address() || c.dialFailure(b.Address()) != nil {
			continue
		}
		requests.Go(func() error {
			req := lookup.ConfigsRequest(kmsg.ConfigResourceTypeBroker, []string{strconv.Itoa(int(b.NodeID))}, "node.id")
			resp, err := req.RequestWith(ctx, c.Broker(int(b.NodeID)))
			misdirected[i] = err == nil && len(resp.Resources) == 1 && resp.Resources[0].ErrorCode == kerr.InvalidRequest.Code
			return nil
		})
	}
	_ = requests.Wait()

	for i, b := range brokers {
		if misdirected[i] {
			note := fmt.Sprintf("the address of node %d (%s) leads to another node; %s", b.NodeID, b.Address(), c.connectToRemedy(b.Address()))
			fmt.Fprintln(notes, "note:", program.Printable(note))
		}
	}
}

// contactBrokers sends each broker a request, so that the client knows which of them cannot be dialed.
func contactBrokers(ctx context.Context, client *Client, nodes []int32, notes io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, versionsTime)
	defer cancel()
	var ended sync.Map
	defer program.Waiting(notes, func() string {
		silent := slices.DeleteFunc(slices.Clone(nodes), func(id int32) bool { _, ok := ended.Load(id); return ok })
		return fmt.Sprintf("%s, for up to %v: node ids %v", program.Count(len(silent), "broker"), versionsTime, silent)
	})()
	var requests errgroup.Group
	requests.SetLimit(maxProbes)
	for _, id := range nodes {
		requests.Go(func() error {
			defer ended.Store(id, true)
			_, _ = client.Versions(ctx, id) // `tiergate check` reports a broker that does not respond.
			return nil
		})
	}
	_ = requests.Wait()
}
