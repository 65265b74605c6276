// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/upstream/login"
)

// brokersAtOnce bounds how many brokers are looked at at a time for their capabilities.
const brokersAtOnce = 8

// Capability is what one broker can do, as far as -6 is concerned.
type Capability struct {
	// NodeID is -1 when only the address is known.
	NodeID int32
	Host   string
	Port   int32
	Rack   string
	// Err says why the broker gave no response; what follows is then not known.
	Err error
	// Versions are what it offers of what -6 depends on; nothing when not known.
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

// Capabilities looks up what every broker of the cluster can do, sorted by node id.
// When no broker gives a list of them, the bootstrap servers are used, in their
// order; so there is always at least one row. It blocks until all have responded or
// their time is up: DialTimeout plus twice RequestTimeout each, 8 at a time, and ctx.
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
func (c *Cluster) BootstrapServers(ctx context.Context) []BootstrapServer {
	return each(c.opts.BootstrapServers, func(address string) BootstrapServer {
		id, err := c.clusterID(ctx, address)
		return BootstrapServer{Address: address, ClusterID: id, Err: err}
	})
}

func (c *Cluster) clusterID(ctx context.Context, address string) (string, error) {
	client, err := c.newServiceClient(address)
	if err != nil {
		return "", err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.opts.DialTimeout+c.opts.RequestTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // none; nil requests all
	resp, err := client.SeedBrokers()[0].RetriableRequest(ctx, req)
	if err != nil {
		return "", err
	}
	if id := resp.(*kmsg.MetadataResponse).ClusterID; id != nil {
		return *id, nil
	}
	return "", errors.New("it gives no cluster id")
}

// each looks at brokersAtOnce brokers at a time; the rows are in the order of from.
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

// capability looks at node over a client of its own: the service client may not know the
// node (any more), and goes to others when it can not be reached.
func (c *Cluster) capability(ctx context.Context, node codec.Node) Capability {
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

// WithMechanisms adds to an error of BrokerList which SASL mechanisms the brokers offer, if the
// lack of one may be the reason. It blocks for DialTimeout and RequestTimeout at the most.
func (c *Cluster) WithMechanisms(ctx context.Context, err error) error {
	return c.withMechanisms(ctx, err, c.opts.BootstrapServers...)
}

func (c *Cluster) withMechanisms(ctx context.Context, err error, servers ...string) error {
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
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

// fill fills row with what broker responds.
func (c *Cluster) fill(ctx context.Context, broker login.Requester, row *Capability) {
	ctx, cancel := context.WithTimeout(ctx, c.opts.DialTimeout+2*c.opts.RequestTimeout)
	defer cancel()
	versions, err := c.requestVersions(ctx, broker)
	switch {
	case errors.Is(err, syscall.ECONNRESET):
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

func (c *Cluster) requestVersions(ctx context.Context, broker login.Requester) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "tiergate", c.opts.Version
	resp, err := broker.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	versions := resp.(*kmsg.ApiVersionsResponse)
	return versions, kerr.ErrorForCode(versions.ErrorCode)
}

// plain takes the wrapping off a failed dial of the service client: what is in it
// names the addresses and the reasons already. Other errors get plain words where there
// are any.
func (c *Cluster) plain(err error) error {
	var dial brokerDialError
	if errors.As(err, &dial) {
		return dial.Err
	}
	if explained := c.explainer().Explain(err); explained != nil {
		return explained
	}
	return err
}
