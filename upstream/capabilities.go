// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/upstream/login"
	"tiergate/upstream/lookup"
)

// brokersAtOnce limits how many brokers are queried for their capabilities at the same time.
const brokersAtOnce = 8

// Capability is what one broker can do, as far as -6 is concerned.
type Capability struct {
	// NodeID is -1 when only the address is known.
	NodeID int32
	Host   string
	Port   int32
	Rack   string
	// Err says why the broker did not respond. If it is set, the fields below are unknown.
	Err error
	// Versions holds the broker's versions of the APIs that -6 depends on. If they are unknown, it has none.
	Versions codec.BrokerVersions
	// RemoteStorage is the broker's remote.log.storage.system.enable, and
	// RemoteStorageErr why it is unknown (DESCRIBE_CONFIGS on the cluster is needed).
	RemoteStorage    codec.RemoteStorage
	RemoteStorageErr error
	// Release is a guess from the versions offered, such as "v4.1" or "at least v4.4";
	// empty when they are those of no release.
	Release string
}

// Address is host:port of the broker.
func (c Capability) Address() string { return codec.Node{Host: c.Host, Port: c.Port}.Address() }

// Capabilities returns the capabilities of every broker, sorted by node id. If no broker list is available, it
// queries the bootstrap servers in their order, so there is always at least one row. It queries 8 brokers at a
// time, and blocks until each has responded or timed out, or until ctx ends. The timeout for each is DialTimeout
// plus twice RequestTimeout.
func (c *Cluster) Capabilities(ctx context.Context) []Capability {
	_ = c.BrokerList(ctx) // who can not be reached says so in its own row
	nodes := c.nodes.Snapshot()
	if len(nodes) == 0 {
		return each(c.opts.BootstrapServers, func(server string) Capability { return c.CapabilityOf(ctx, server) })
	}
	return each(nodes, func(node codec.Node) Capability { return c.capability(ctx, node) })
}

// BootstrapServer is a bootstrap server with the id of its cluster, or why that is not known.
type BootstrapServer struct {
	Address, ClusterID string
	Err                error
}

// BootstrapServers looks up to which cluster each bootstrap server belongs, in their order. It blocks
// as Capabilities does.
func (c *connector) BootstrapServers(ctx context.Context) []BootstrapServer {
	return each(c.opts.BootstrapServers, func(address string) BootstrapServer {
		id, err := c.clusterID(ctx, address)
		return BootstrapServer{Address: address, ClusterID: id, Err: err}
	})
}

func (c *connector) clusterID(ctx context.Context, address string) (string, error) {
	client, err := c.newServiceClient(address)
	if err != nil {
		return "", err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.opts.DialTimeout+c.opts.RequestTimeout)
	defer cancel()
	resp, err := client.SeedBrokers()[0].RetriableRequest(ctx, lookup.BrokersRequest())
	if err != nil {
		return "", c.plain(err)
	}
	if id := resp.(*kmsg.MetadataResponse).ClusterID; id != nil {
		return *id, nil
	}
	return "", errors.New("it gives no cluster id")
}

// each calls wanted for every element of from, brokersAtOnce at a time, and returns the results in the same order.
func each[T, R any](from []T, wanted func(T) R) []R {
	rows := make([]R, len(from))
	var requesting errgroup.Group
	requesting.SetLimit(brokersAtOnce)
	for i, one := range from {
		requesting.Go(func() error {
			rows[i] = wanted(one)
			return nil
		})
	}
	_ = requesting.Wait() // no member returns an error
	return rows
}

// CapabilityOf looks up what the broker at address, host:port, can do. It blocks as
// Capabilities does.
func (c *Cluster) CapabilityOf(ctx context.Context, address string) Capability {
	if node, known := c.nodes.ByAddress(address); known {
		return c.capability(ctx, node)
	}
	host, port, err := splitAddress(address)
	if err != nil {
		return Capability{NodeID: -1, Host: address, Versions: codec.NoVersions(), Err: fmt.Errorf("address %w", err)}
	}
	return c.capability(ctx, codec.Node{NodeID: -1, Host: host, Port: int32(port)})
}

// capability queries node with a separate client. The service client may not know the node, and would turn to other
// brokers if the node is unreachable.
func (c *connector) capability(ctx context.Context, node codec.Node) Capability {
	row := Capability{
		NodeID: node.NodeID, Host: node.Host, Port: node.Port, Rack: node.Rack,
		Versions: codec.NoVersions(),
	}
	client, err := c.newServiceClient(node.Address())
	if err != nil {
		row.Err = err
		return row
	}
	defer client.Close()
	c.fill(ctx, client.SeedBrokers()[0], &row)
	row.Err = c.withMechanisms(ctx, row.Err, node.Address())
	return row
}

// WithMechanisms adds the SASL mechanisms that the brokers offer to an error of BrokerList, if a wrong or missing
// mechanism may have caused the error. If the error came from the port of a controller, it says that instead. It
// blocks for at most twice the sum of DialTimeout and RequestTimeout.
func (c *connector) WithMechanisms(ctx context.Context, err error) error {
	return c.withMechanisms(ctx, err, c.opts.BootstrapServers...)
}

func (c *connector) withMechanisms(ctx context.Context, err error, servers ...string) error {
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	if closed {
		if controller := c.controllerAmong(ctx, servers); controller != nil {
			return controller
		}
	}
	if !errors.Is(err, kerr.UnsupportedSaslMechanism) && (!closed || c.opts.SASL != nil) {
		return err
	}
	client, clientErr := kgo.NewClient(c.anonymousOptions(servers...)...)
	if clientErr != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.opts.DialTimeout+c.opts.RequestTimeout)
	defer cancel()
	offered := login.Offered(ctx, client)
	if len(offered) == 0 {
		return err
	}
	return fmt.Errorf("%w; the SASL mechanisms of this port are %s", err, strings.Join(offered, ", "))
}

// controllerAmong returns an error if one of the servers is known to be the port of a controller.
func (c *connector) controllerAmong(ctx context.Context, servers []string) error {
	client, err := c.newServiceClient(servers...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.opts.DialTimeout+c.opts.RequestTimeout)
	defer cancel()
	for i, port := range client.SeedBrokers() {
		if err := lookup.NotController(ctx, port, servers[i]); err != nil {
			return err
		}
	}
	return nil
}

// fill queries broker and stores the results in row.
func (c *connector) fill(ctx context.Context, broker kmsg.Requestor, row *Capability) {
	ctx, cancel := context.WithTimeout(ctx, c.opts.DialTimeout+2*c.opts.RequestTimeout)
	defer cancel()
	versions, err := c.requestVersions(ctx, broker)
	switch {
	case errors.Is(err, syscall.ECONNRESET) && !errors.As(err, new(brokerDialError)):
		row.Err = fmt.Errorf("the broker reset the connection at the first request%s: %w", c.explainer().Lacking(), syscall.ECONNRESET)
		return
	case err != nil:
		row.Err = c.plain(err)
		return
	}
	row.Release = release(versions)
	for _, key := range versions.ApiKeys {
		row.Versions.Add(key.ApiKey, key.MinVersion, key.MaxVersion)
	}
	if row.NodeID < 0 {
		row.RemoteStorageErr = fmt.Errorf("the node id of %s is not known", row.Address())
		return
	}
	row.RemoteStorage, _, row.RemoteStorageErr = brokerRemoteStorage(ctx, broker, row.NodeID)
	if errors.Is(row.RemoteStorageErr, os.ErrDeadlineExceeded) || errors.Is(row.RemoteStorageErr, context.DeadlineExceeded) {
		// The network threads of a hung broker still respond to ApiVersions, if the listener has SASL.
		row.Err = c.plain(row.RemoteStorageErr)
	}
	if row.RemoteStorageErr != nil {
		row.RemoteStorageErr = c.plain(row.RemoteStorageErr)
	}
}

// release keeps VersionGuess from saying things such as "between v1.0 and v1.1" of a
// broker that is not Apache Kafka.
func release(versions *kmsg.ApiVersionsResponse) string {
	guess := kversion.FromApiVersionsResponse(versions).VersionGuess()
	if kversion.FromString(strings.TrimPrefix(guess, "at least ")) == nil {
		return ""
	}
	return guess
}

// Lacks reports whether a broker has said that it does not offer an API, as some services for Kafka's protocol do.
func (c *Cluster) Lacks(ctx context.Context, key kmsg.Key) bool {
	resp, err := c.requestVersions(ctx, c.client)
	return err == nil && !kversion.FromApiVersionsResponse(resp).HasKey(key.Int16())
}

func (c *connector) requestVersions(ctx context.Context, broker kmsg.Requestor) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "tiergate", c.opts.Version
	resp, err := broker.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	versions := resp.(*kmsg.ApiVersionsResponse)
	return versions, kerr.ErrorForCode(versions.ErrorCode)
}

// plain makes an error of the service client readable. It unwraps a failed dial, whose inner error already names
// the addresses and the reasons. It replaces other errors with an explanation, if there is one.
func (c *connector) plain(err error) error {
	if dial, ok := errors.AsType[brokerDialError](err); ok {
		return dial.Err
	}
	if explained := c.explainer().Explain(err); explained != nil {
		return explained
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("no response in time: the broker may be frozen or overloaded%.0w", err)
	}
	return err
}
