// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/login/lockout"
	"tiergate/upstream/lookup"
)

const (
	remoteStorageEnable       = "remote.storage.enable"            // TopicConfig.REMOTE_LOG_STORAGE_ENABLE_CONFIG
	cleanupPolicy             = "cleanup.policy"                   // TopicConfig.CLEANUP_POLICY_CONFIG
	remoteStorageSystemEnable = "remote.log.storage.system.enable" // RemoteLogManagerConfig
	reasonsShown              = 5                                  // addresses in the text of a failed refresh
)

// connector opens tiergate's own connections, with their TLS and login, and sends requests to single addresses. It knows
// nothing of node ids or cluster ids. It is safe for concurrent use.
type connector struct {
	opts        Options
	now         func() time.Time
	running     context.Context // ends at Cluster.Close
	dialer      *dialer
	health      *healthTable
	silent      *silence
	loginEvents lockout.Events
}

// newServiceClient makes a client that picks the version of every request from the
// ApiVersions response of the broker it goes to (KIP-896: a fixed old version is
// refused by newer brokers). It connects when the first request is made.
func (c *connector) newServiceClient(servers ...string) (*kgo.Client, error) {
	return c.newClientWith(servers)
}

// newClientWith is newServiceClient with further options, which overrule the usual ones.
func (c *connector) newClientWith(servers []string, more ...kgo.Opt) (*kgo.Client, error) {
	authentication, err := c.authentication() // dialService does TLS
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(slices.Concat(c.anonymousOptions(servers...), authentication, more)...)
}

// anonymousOptions are those of a client without SASL.
func (c *connector) anonymousOptions(servers ...string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(servers...),
		kgo.ClientID(c.opts.ClientID),
		kgo.SoftwareNameAndVersion("tiergate", c.opts.Version),
		kgo.Dialer(c.silent.dial),
		kgo.WithHooks(c.silent),
		kgo.RequestTimeoutOverhead(min(max(c.opts.RequestTimeout, 100*time.Millisecond), 15*time.Minute)), // kgo takes no others
		kgo.RetryTimeout(2 * c.opts.RequestTimeout),
		// Brokers that are down fail from memory in no time: go on to the next quickly.
		kgo.RetryBackoffFn(func(int) time.Duration { return lookup.Jitter(50 * time.Millisecond) }),
		kgo.MetadataMaxAge(time.Hour), // keepNodes requests it more often
		// Above the usual intervals of requests, so that connections are used again; twice as long
		// is below the brokers' connections.max.idle.ms.
		kgo.ConnIdleTimeout(4 * time.Minute),
		kgo.DisableClientMetrics(), // KIP-714: nobody wants them
		kgo.WithLogger(serviceLogger{c.opts.Logger}),
	}
}

// dialService dials for the service client. kgo moves on to the next broker after a net.OpError, but only if that
// does not wrap a context error (isSkippableBrokerErr in kgo/errors.go). errors.Is treats the timeouts of package
// net as context errors, so dialService keeps only the error's text.
func (d *dialer) dialService(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := d.dial(ctx, address, targetService)
	if err == nil {
		conn, err = d.secure(ctx, conn)
	}
	switch {
	case err == nil:
		return d.opts.logins.dialed(conn, address), nil
	case ctx.Err() == nil:
		return nil, skippable(err)
	}
	return nil, err
}

// brokerDialError tells a failed dial of dialService from others, such as that of a token endpoint.
type brokerDialError struct{ *net.OpError }

func (e brokerDialError) Unwrap() error { return e.OpError }

func skippable(cause error) error {
	return brokerDialError{&net.OpError{Op: "dial", Net: "tcp", Err: textOnly{cause}}}
}

// textOnly hides its cause from errors.Is and errors.As.
type textOnly struct{ cause error }

func (e textOnly) Error() string { return e.cause.Error() }

// serviceLogger passes kgo's log on at debug level: what an operator must know is
// said by this package, once.
type serviceLogger struct{ log *slog.Logger }

func (l serviceLogger) Level() kgo.LogLevel {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		return kgo.LogLevelDebug
	}
	return kgo.LogLevelNone
}

func (l serviceLogger) Log(_ kgo.LogLevel, msg string, keyvals ...any) {
	l.log.Debug("service client: "+msg, keyvals...)
}

func (c *Cluster) requestBrokerList(ctx context.Context) ([]codec.Node, error) {
	contacts := c.dialer.contacts.Load()
	list, err := c.listBrokers(ctx, c.client)
	if errors.Is(err, errNotReplaced) {
		return nil, err // The brokers that have responded are not ours.
	}
	// The error is only that of the last broker that was tried, so it does not show whether any has responded.
	if err != nil && c.dialer.contacts.Load() != contacts || errors.As(err, new(*lockout.Error)) {
		err = loginError{err}
	}
	return list.nodes, err
}

// brokerListOf returns the broker list as the broker at one address has it.
func (c *connector) brokerListOf(ctx context.Context, address string) (listedBrokers, error) {
	client, err := c.newServiceClient(address)
	if err != nil {
		return listedBrokers{}, err
	}
	defer client.Close()
	return c.listBrokers(ctx, client.SeedBrokers()[0])
}

// listedBrokers is what a Metadata response says of the brokers. clusterID is empty if it has none.
type listedBrokers struct {
	clusterID string
	nodes     []codec.Node
}

// ErrNoBrokers is what a broker that is still starting can respond.
var ErrNoBrokers = errors.New("no broker list: the response to a Metadata request names no broker")

func (c *connector) listBrokers(ctx context.Context, from kmsg.Requestor) (listedBrokers, error) {
	resp, err := lookup.Metadata(ctx, from, []string{})
	if err != nil {
		return listedBrokers{}, fmt.Errorf("no broker list: %w", c.explain(err))
	}
	if len(resp.Brokers) == 0 {
		return listedBrokers{}, ErrNoBrokers
	}
	return brokersIn(resp), nil
}

func brokersIn(resp *kmsg.MetadataResponse) listedBrokers {
	live := make([]codec.Node, len(resp.Brokers))
	for i, b := range resp.Brokers {
		live[i] = codec.Node{NodeID: b.NodeID, Host: b.Host, Port: b.Port}
		if b.Rack != nil {
			live[i].Rack = *b.Rack
		}
	}
	list := listedBrokers{nodes: live}
	if resp.ClusterID != nil {
		list.clusterID = *resp.ClusterID
	}
	return list
}

// loginError is the failure of a request to which a broker has responded without the broker list. Such a broker wants
// a login that tiergate lacks, or cannot complete.
type loginError struct{ error }

func (e loginError) Unwrap() error { return e.error }

// IsLoginError reports whether a broker was reached, but has returned no broker list for lack of a valid login.
func IsLoginError(err error) bool { return errors.As(err, new(loginError)) }

// explain replaces a failed dial or a timeout with the recent failures of all brokers. The service client reports
// only the last broker that it tried, and after a timeout not even that one.
func (c *connector) explain(err error) error {
	dial := errors.As(err, new(brokerDialError))
	if tried := c.health.recentFailures(reasonsShown); len(tried) > 0 && (dial || errors.Is(err, context.DeadlineExceeded)) {
		return listed(tried)
	}
	return c.plain(err)
}

// maxDescribed is how many brokers a log line names.
const maxDescribed = 30

// describe is a node map in a log line: 0=kafka-0:9092 1=kafka-1:9092.
func describe(nodes []codec.Node) string {
	texts := output.Texts(nodes, func(n codec.Node) string { return strconv.Itoa(int(n.NodeID)) + "=" + n.Address() })
	return output.First(texts, maxDescribed, " ")
}

// warnEvery is the time between two warnings for one reason.
const warnEvery = 10 * time.Minute

// warnings lets one warning for each key through in warnEvery. The zero value is ready.
type warnings[K comparable] struct {
	mu   sync.Mutex
	last map[K]time.Time
}

func (w *warnings[K]) due(key K, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last, ok := w.last[key]; ok && now.Sub(last) < warnEvery {
		return false
	}
	if w.last == nil {
		w.last = map[K]time.Time{}
	}
	w.last[key] = now
	return true
}

func (w *warnings[K]) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.last)
}
