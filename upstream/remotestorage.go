// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/cache"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

const (
	// requestsAtOnce bounds the DescribeConfigs of one lookup in flight. They share
	// connections, where brokers respond one after the other.
	requestsAtOnce = 4
	// systemPatience is how long a lookup of statuses waits for the brokers' remote.log.storage.system.enable. That
	// setting almost never changes the result, and one hung broker must not delay the lookup.
	systemPatience = time.Second
	// systemTTL is how long the brokers' own setting is remembered. It takes a restart of
	// the brokers to change it.
	systemTTL = time.Minute
	// lastKnownTTL is how long a topic's last known status is used while lookups fail, and therefore how long -6
	// may be wrong after a change. After that time, clients get a retriable error instead of an offset that may be
	// wrong.
	lastKnownTTL = 3 * time.Second
	// statusPatience is how long to wait for the lookup of a topic that has a last known status. One hung broker
	// must not delay -6.
	statusPatience = time.Second
)

// Statuses looks up whether topics have remote storage, and remembers the results. It is safe for concurrent use.
type Statuses struct {
	opts         *Options
	running      context.Context
	client       *Client
	loginFailure func(error) error
	nodes        *nodeMap
	metrics      *metrics

	tiered     map[string]bool                             // Options.TieredTopics
	statuses   *cache.Loading[string, codec.RemoteStorage] // by topic, as looked up
	lastKnown  *cache.Loading[string, codec.RemoteStorage] // by topic, for when lookups fail; only Put and Get
	system     *cache.Loading[string, codec.RemoteStorage] // one key: remoteStorageSystemEnable
	lastDenied atomic.Pointer[deniedTopic]
	warned     warnings[unknownReason]
}

func newStatuses(c *Cluster, bounds cache.Options) *Statuses {
	s := &Statuses{
		opts: &c.opts, running: c.running, client: c.client, loginFailure: c.lastingLoginFailure, nodes: c.nodes, metrics: c.metrics,
		tiered: map[string]bool{},
	}
	for _, topic := range c.opts.TieredTopics {
		s.tiered[topic] = true
	}
	s.system = cache.NewLoading(s.loadRemoteStorageSystem, bounds)
	bounds.MaxEntries = c.opts.MaxTopics
	s.statuses = cache.NewLoading(s.loadStatuses, bounds)
	s.lastKnown = cache.NewLoading[string, codec.RemoteStorage](nil, bounds)
	return s
}

// settled returns the status of a topic that needs no request.
func (s *Statuses) settled(topic string) (status codec.RemoteStorage, ok bool) {
	if codec.NeverTiered(topic) {
		return codec.RemoteStorageDisabled, true
	}
	return codec.RemoteStorageEnabled, s.tiered[topic]
}

// CachedRemoteStorage returns the status of a topic's remote storage if it was looked up
// within StatusTTL. It never blocks: loops call it.
//
// A status is kept fresh only by expiring. There are two alternatives: drop an entry when CreateTopics,
// DeleteTopics or a config change passes through the proxy, or key the entries by the topic ids in Metadata
// responses. Both miss changes that come from another tiergate, a direct client or a controller, and both would
// buffer frames that now stream. Also, clients can send such requests without permission to change anything, so
// drops would need a minimum interval. A status that expires within that interval needs no drops.
func (s *Statuses) CachedRemoteStorage(topic string) codec.RemoteStorage {
	if status, ok := s.settled(topic); ok {
		return status
	}
	status, _ := s.statuses.Get(topic)
	return status
}

// ResolveRemoteStorage returns the remote storage status of topics. It requests the statuses that are older than
// StatusTTL from the cluster, with one DescribeConfigs for up to 500 topics, and shares the requests of concurrent
// calls. It blocks until it has all responses or ctx ends.
//
// If a lookup fails or takes longer than statusPatience, the last known status is used, for up to lastKnownTTL.
// Without a last known status, the result is unknown if the brokers do not let the config be read, and unavailable
// otherwise. A failed lookup is cached for UnknownTTL.
//
// It keeps the strings of topics: they must not share memory with a read buffer.
func (s *Statuses) ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage {
	result := make(map[string]codec.RemoteStorage, len(topics))
	wanted := make([]string, 0, len(topics))
	for _, topic := range topics {
		if status, ok := s.settled(topic); ok {
			result[topic] = status
		} else {
			wanted = append(wanted, topic)
		}
	}
	got := s.lookUp(ctx, wanted)
	for _, topic := range wanted {
		result[topic] = got[topic]
		if last := s.lastKnownStatus(topic); !got[topic].Known() && last.Known() {
			result[topic] = last
			s.metrics.fallbacks.Inc()
		}
	}
	return result
}

// lookUp returns the statuses of topics. For topics with a last known status it waits for statusPatience, and for
// the others until ctx ends. A topic that is missing from the result is unavailable.
func (s *Statuses) lookUp(ctx context.Context, topics []string) map[string]codec.RemoteStorage {
	brief, cancel := context.WithTimeout(ctx, statusPatience)
	defer cancel()
	// The errors are that a context ended, or that the cluster is closed.
	got, err := s.statuses.Load(brief, topics)
	if err == nil {
		return got
	}
	var rest []string
	for _, topic := range topics {
		if _, ok := got[topic]; !ok && !s.lastKnownStatus(topic).Known() {
			rest = append(rest, topic)
		}
	}
	more, _ := s.statuses.Load(ctx, rest) // joins the lookups under way
	maps.Copy(got, more)
	return got
}

func (s *Statuses) lastKnownStatus(topic string) codec.RemoteStorage {
	status, _ := s.lastKnown.Get(topic)
	return status
}

// ObserveRemoteStorage records topics that are known to be tiered because -5 (LATEST_TIERED) returned an offset. A
// status is needed only when a later -5 returns no offset, which may mean that the topic has changed. So the
// observation counts only as the last known status, and never replaces a lookup. The method never blocks, because
// event loops call it. It keeps the strings.
func (s *Statuses) ObserveRemoteStorage(topics []string) {
	for _, topic := range topics {
		if _, ok := s.settled(topic); !ok {
			s.lastKnown.Put(topic, codec.RemoteStorageEnabled, lastKnownTTL)
		}
	}
}

// unknownReason says why a status could not be had. A metric label: the set is closed.
type unknownReason string

const (
	reasonNone         unknownReason = ""
	reasonDenied       unknownReason = "denied"        // DESCRIBE_CONFIGS is not granted
	reasonLogin        unknownReason = "login"         // the service client has no login, or it is refused
	reasonUnknownTopic unknownReason = "unknown_topic" // the broker knows no such topic
	reasonBrokerError  unknownReason = "broker_error"  // any other error code
	reasonTimeout      unknownReason = "timeout"       // no response in time
	reasonUnreachable  unknownReason = "unreachable"   // no broker, or the connection broke
	reasonAbsent       unknownReason = "absent"        // a response without the topic
	reasonNoConfig     unknownReason = "no_config"     // a response without a usable remote.storage.enable
)

var unknownReasons = []unknownReason{
	reasonDenied, reasonLogin, reasonUnknownTopic, reasonBrokerError, reasonTimeout, reasonUnreachable, reasonAbsent, reasonNoConfig,
}

// lasts reports whether another lookup of the topic would fail in the same way. The other reasons may pass soon,
// for example if no broker was reachable, or if one broker's view of the topic is out of date.
func (r unknownReason) lasts() bool {
	return r == reasonDenied || r == reasonLogin || r == reasonAbsent || r == reasonNoConfig
}

// failedStatus is a status that could not be had.
type failedStatus struct {
	topic  string
	reason unknownReason
	err    error
}

// loadStatuses is the LoadFunc of Statuses.statuses.
func (s *Statuses) loadStatuses(ctx context.Context, topics []string) map[string]cache.Loaded[codec.RemoteStorage] {
	var (
		mu         sync.Mutex
		statuses   = make(map[string]codec.RemoteStorage, len(topics))
		failures   []failedStatus
		requesting errgroup.Group
		requested  = s.opts.Now()
	)
	requesting.SetLimit(requestsAtOnce)
	for chunk := range slices.Chunk(topics, lookup.TopicsPerRequest) {
		requesting.Go(func() error {
			got, failed := s.requestTopics(ctx, chunk)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(statuses, got)
			failures = append(failures, failed...)
			return nil
		})
	}
	_ = requesting.Wait() // no member returns an error
	s.heedSystem(ctx, statuses)
	s.countStatuses(statuses, failures)
	return s.remember(requested, statuses, failures)
}

// remember decides how long the results of a lookup are used. The age of a status counts
// from when the lookup began: a lookup that begins before a change of the topic and ends
// after it must not be used for longer than StatusTTL after the change. A failure counts
// from now, since the next lookup may take as long.
func (s *Statuses) remember(
	requested time.Time, statuses map[string]codec.RemoteStorage, failures []failedStatus,
) map[string]cache.Loaded[codec.RemoteStorage] {
	age := s.opts.Now().Sub(requested)
	loaded := make(map[string]cache.Loaded[codec.RemoteStorage], len(statuses))
	for topic, status := range statuses {
		if !status.Known() {
			continue
		}
		loaded[topic] = cache.Loaded[codec.RemoteStorage]{Value: status, TTL: s.opts.StatusTTL - age}
		s.lastKnown.Put(topic, status, lastKnownTTL-age)
	}
	for _, f := range failures {
		ttl := s.opts.UnknownTTL
		if f.reason == reasonUnknownTopic {
			// The topic is gone, or so new that this broker does not know it yet.
			ttl = s.opts.StatusTTL - age
			s.lastKnown.Put(f.topic, codec.RemoteStorageUnavailable, 0)
		}
		loaded[f.topic] = cache.Loaded[codec.RemoteStorage]{Value: statuses[f.topic], TTL: ttl}
	}
	return loaded
}

// requestTopics requests from any broker the configs of at most lookup.TopicsPerRequest topics.
// Every topic has a status in the result.
func (s *Statuses) requestTopics(ctx context.Context, topics []string) (map[string]codec.RemoteStorage, []failedStatus) {
	s.metrics.requests.Inc()
	configs, err := lookup.TopicConfigs(ctx, s.client, topics, remoteStorageEnable, cleanupPolicy)
	loginErr := s.loginFailure(err)
	statuses := make(map[string]codec.RemoteStorage, len(topics))
	var failures []failedStatus
	for _, topic := range topics {
		status, why := codec.RemoteStorageUnavailable, failedStatus{topic: topic, err: err}
		if loginErr != nil {
			why.reason = reasonLogin
			why.err = loginErr
		} else if err != nil {
			why.reason = requestFailure(err)
		} else if config := configs[topic]; !errors.Is(config.Err, lookup.ErrOmitted) {
			status, why.reason, why.err = topicStatus(config)
		} else {
			why.reason = reasonAbsent
			why.err = errors.New("the DescribeConfigs response omits the topic")
		}
		if why.reason.lasts() {
			status = codec.RemoteStorageUnknown
		}
		statuses[topic] = status
		if !status.Known() {
			failures = append(failures, why)
		}
	}
	return statuses, failures
}

// requestFailure classifies the error of a request that has no response.
func requestFailure(err error) unknownReason {
	var timeout interface{ Timeout() bool }
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return reasonTimeout
	default:
		return reasonUnreachable
	}
}

// topicStatus reads the response of one topic. UnifiedLog.isRemoteLogEnabled decides
// in the broker: remote.storage.enable, not on a compacted topic.
func topicStatus(config lookup.Config) (codec.RemoteStorage, unknownReason, error) {
	for policy := range strings.SplitSeq(config.Values[cleanupPolicy], ",") {
		if config.Err == nil && strings.EqualFold(strings.TrimSpace(policy), "compact") {
			return codec.RemoteStorageDisabled, reasonNone, nil
		}
	}
	return booleanConfig(config, remoteStorageEnable)
}

func booleanConfig(config lookup.Config, name string) (codec.RemoteStorage, unknownReason, error) {
	// Brokers give booleans in lower case (ConfigDef.convertToString).
	switch value, ok := config.Values[name]; {
	case config.Err != nil:
		return codec.RemoteStorageUnavailable, errorReason(config.Err), config.Err
	case !ok:
		return codec.RemoteStorageUnavailable, reasonNoConfig, fmt.Errorf("the broker gives no %s", name)
	case value == "true":
		return codec.RemoteStorageEnabled, reasonNone, nil
	case value == "false":
		return codec.RemoteStorageDisabled, reasonNone, nil
	default:
		return codec.RemoteStorageUnavailable, reasonNoConfig, fmt.Errorf("%s is %q, want true or false", name, value)
	}
}

func errorReason(err error) unknownReason {
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.ClusterAuthorizationFailed):
		return reasonDenied
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.InvalidTopicException):
		return reasonUnknownTopic
	default:
		return reasonBrokerError
	}
}

// heedSystem changes enabled statuses to disabled if tiered storage is off in the brokers. Kafka normally prevents
// that combination: a broker with remote.log.storage.system.enable=false refuses the topic config, and does not
// start while a topic has it (LogConfig.validateRemoteStorageOnlyIfSystemEnabled). It can occur only while brokers
// are being reconfigured. So the topic's config is overruled only if all brokers have the setting off. The setting
// is not requested unless a topic is enabled.
func (s *Statuses) heedSystem(ctx context.Context, statuses map[string]codec.RemoteStorage) {
	enabled := false
	for _, status := range statuses {
		enabled = enabled || status == codec.RemoteStorageEnabled
	}
	if !enabled {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, systemPatience)
	defer cancel()
	got, _ := s.system.Load(ctx, []string{remoteStorageSystemEnable}) // goes on, for the next time, when it is not there yet
	if got[remoteStorageSystemEnable] != codec.RemoteStorageDisabled {
		return
	}
	for topic, status := range statuses {
		if status == codec.RemoteStorageEnabled {
			statuses[topic] = codec.RemoteStorageDisabled
		}
	}
}

// loadRemoteStorageSystem is the LoadFunc of Statuses.system: it looks at one broker
// after the other until one has tiered storage on, nearly always the first. It is
// disabled only when all brokers have said so.
func (s *Statuses) loadRemoteStorageSystem(ctx context.Context, keys []string) map[string]cache.Loaded[codec.RemoteStorage] {
	_ = s.nodes.brokerList(ctx, listRegular) // without a list there is no broker: unavailable
	nodes := s.nodes.Snapshot()
	status, ttl := codec.RemoteStorageUnavailable, s.opts.UnknownTTL
	said := 0 // nodes that have it off
	for _, node := range nodes {
		got, why, err := brokerRemoteStorage(ctx, s.client.Broker(int(node.NodeID)), node.NodeID)
		if why == reasonDenied {
			ttl = systemTTL // all would say so, and will again
			break
		}
		if got == codec.RemoteStorageEnabled {
			status, ttl = got, systemTTL
			break
		}
		if got == codec.RemoteStorageDisabled {
			said++
		}
		s.opts.Logger.Debug("broker's tiered storage", "node", node.NodeID, remoteStorageSystemEnable, got, "error", err)
	}
	if said > 0 && said == len(nodes) {
		status, ttl = codec.RemoteStorageDisabled, systemTTL
	}
	return map[string]cache.Loaded[codec.RemoteStorage]{keys[0]: {Value: status, TTL: ttl}}
}

// brokerRemoteStorage requests of a broker its own remote.log.storage.system.enable,
// which needs DESCRIBE_CONFIGS on the cluster.
func brokerRemoteStorage(ctx context.Context, broker kmsg.Requestor, nodeID int32) (codec.RemoteStorage, unknownReason, error) {
	config := lookup.BrokerConfigs(ctx, broker, nodeID, remoteStorageSystemEnable)
	if errors.Is(config.Err, lookup.ErrOmitted) {
		config.Err = errors.New("the DescribeConfigs response omits the broker")
	}
	return booleanConfig(config, remoteStorageSystemEnable)
}

// countStatuses counts the results of a lookup, and logs its failures at a limited rate.
func (s *Statuses) countStatuses(statuses map[string]codec.RemoteStorage, failures []failedStatus) {
	for _, status := range statuses {
		s.metrics.statuses.WithLabelValues(status.String()).Inc()
	}
	if s.running.Err() != nil {
		return // closing: what failed says nothing
	}
	byReason := make(map[unknownReason][]failedStatus)
	for _, f := range failures {
		s.metrics.unknown.WithLabelValues(string(f.reason)).Inc()
		byReason[f.reason] = append(byReason[f.reason], f)
	}
	if denied := byReason[reasonDenied]; len(denied) > 0 {
		s.lastDenied.Store(&deniedTopic{denied[0].topic, s.opts.Now()})
	}
	for why, failed := range byReason {
		s.warnUnknown(why, failed)
	}
}

func (s *Statuses) warnUnknown(why unknownReason, failed []failedStatus) {
	if why == reasonUnknownTopic {
		return // a client requested a topic that is not there, which happens every day
	}
	if !s.warned.due(why, s.opts.Now()) {
		return
	}
	about := []any{"reason", string(why), "topics", len(failed), "first", failed[0].topic, "error", failed[0].err}
	if why == reasonDenied {
		about = append(about, "remedy", "grant DESCRIBE_CONFIGS on the topics to the service client (client id "+
			s.opts.ClientID+"), or list the tiered ones under tiering.tiered_topics")
	}
	response := "OFFSET_NOT_AVAILABLE"
	if why.lasts() {
		response = "UNKNOWN_SERVER_ERROR"
	}
	s.opts.Logger.Warn("not known whether topics are tiered; where that decides, the response to -6 is "+response, about...)
}
