// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// sparing is the Client and the RemoteStorage of opts, but does not keep requesting the configs of topics that are denied.
type sparing struct {
	opts   *Options
	denied lookup.DeniedTopics
	// unknown has the topics whose last status was unknown. Others may have a status that needs no request.
	unknown sync.Map
}

func (s *sparing) beginRound(now time.Time) {
	s.denied.BeginRound(now)
	for topic := range s.unknown.Range {
		if name, _ := topic.(string); !s.denied.Paused(name) {
			s.unknown.Delete(topic)
		}
	}
}

func (s *sparing) Broker(id int) *kgo.Broker { return s.opts.Client.Broker(id) }

func (s *sparing) ObserveRemoteStorage(topics []string) {
	s.opts.RemoteStorage.ObserveRemoteStorage(topics)
}

func (s *sparing) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return lookup.PausingRequestor{Requestor: s.opts.Client, Denied: &s.denied}.Request(ctx, req)
}

func (s *sparing) ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage {
	statuses := make(map[string]codec.RemoteStorage, len(topics))
	var wanted []string
	for _, topic := range topics {
		if _, unknown := s.unknown.Load(topic); unknown && s.denied.Paused(topic) {
			statuses[topic] = codec.RemoteStorageUnknown
		} else {
			wanted = append(wanted, topic)
		}
	}
	got := s.opts.RemoteStorage.ResolveRemoteStorage(ctx, wanted)
	for topic, status := range got {
		if status == codec.RemoteStorageUnknown {
			s.unknown.Store(topic, nil)
		} else {
			s.unknown.Delete(topic)
		}
	}
	maps.Copy(statuses, got)
	return statuses
}
