// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"fmt"
	"slices"

	"tiergate/codec"
	"tiergate/rewrite/listoffsets"
	"tiergate/rewrite/pendingupload"
)

// minRowBytes is the length of a partition in a ListOffsets response.
const minRowBytes = 27

// machineLookup serves a ListOffsets request with the lookups of a pendingupload.Machine.
type machineLookup struct {
	lookupState
	machine *pendingupload.Machine
	// version is that of the client's request.
	version int16
}

func (l *machineLookup) response(s *session, e exchange, frame []byte) ([]byte, error) {
	return s.work(&s.responses, len(frame), func() error {
		if err := l.machine.Step(frame); err != nil {
			return fmt.Errorf("lookup %s v%d: %w", codec.KeyName(e.key), e.version, err)
		}
		return nil
	}, func() ([]byte, error) { return l.proceed(s) })
}

// proceed does what the machine wants next. A complete response is returned for the client, and ends the lookup.
func (l *machineLookup) proceed(s *session) ([]byte, error) {
	for {
		switch l.machine.State() {
		case pendingupload.AwaitResponses:
			l.send(s)
			return nil, nil
		case pendingupload.AwaitRemoteStorage:
			l.observeTiered(s.endpoint) // it counts where a status cannot be read
			if !l.cachedStatuses(s.endpoint) {
				l.resolveStatuses(s)
				return nil, nil
			}
		case pendingupload.AwaitUploaded:
			l.resolveUploads(s)
			return nil, nil
		case pendingupload.Done:
			l.report(s)
			if !listoffsets.SameResponse(l.version) {
				return s.convertResponse(l.version, l.machine.Response())
			}
			return s.endListOffsets(l.version, l.machine.Response()), nil
		}
	}
}

// send sends the machine's lookups one at a time. It builds the next lookup only when the broker's socket
// has taken the previous one, so that only one is in memory. It is called whenever the socket may have room again.
func (l *machineLookup) send(s *session) {
	for !s.broker.HasUnsent() {
		a, ok := l.machine.Ready()
		if !ok {
			break
		}
		s.lookups.send(s, a)
	}
	l.size = l.machine.Size()
}

// cachedStatuses gives the machine its statuses when all are known already.
func (l *machineLookup) cachedStatuses(e *endpoint) bool {
	known := map[string]codec.RemoteStorage{}
	for _, topic := range l.machine.Topics() {
		known[topic] = e.RemoteStorage.CachedRemoteStorage(topic)
		if !known[topic].Known() {
			return false
		}
	}
	l.machine.SetRemoteStorage(func(topic string) codec.RemoteStorage { return known[topic] })
	return true
}

// resolveStatuses looks the statuses up off the loop.
func (l *machineLookup) resolveStatuses(s *session) {
	topics := slices.Clone(l.machine.Topics())
	var known map[string]codec.RemoteStorage
	s.suspendLookup(s.opts().RemoteStorageTimeout, func(ctx context.Context) {
		known = s.endpoint.RemoteStorage.ResolveRemoteStorage(ctx, topics)
	}, func() ([]byte, error) {
		l.machine.SetRemoteStorage(func(topic string) codec.RemoteStorage { return known[topic] })
		return l.proceed(s)
	})
}

// resolveUploads finds out off the loop what is uploaded.
func (l *machineLookup) resolveUploads(s *session) {
	var known []pendingupload.Uploaded
	s.suspendLookup(s.opts().RemoteStorageTimeout, func(ctx context.Context) {
		wanted, again := l.machine.Wanted() // nothing changes the machine while it waits for this
		if again {
			known = s.endpoint.Uploads.ResolveCurrentUploads(ctx, wanted)
		} else {
			known = s.endpoint.Uploads.ResolveUploads(ctx, wanted)
		}
	}, func() ([]byte, error) {
		take := func() error { return l.machine.Take(known) }
		return s.work(&s.responses, len(known)*minRowBytes, take, func() ([]byte, error) { return l.proceed(s) })
	})
}

// report counts a request whose response is complete, and passes on what it proved.
func (l *machineLookup) report(s *session) {
	r := l.machine.Report()
	s.loop.server.metrics.lookups.observe(r, s.loop.watch.clock()-s.requests.input.at)
	s.conversation.PendingUploadDone(r)
	l.observeTiered(s.endpoint)
}

// observeTiered passes on which topics the lookups so far proved tiered.
func (l *machineLookup) observeTiered(e *endpoint) {
	if tiered := l.machine.Report().Tiered; len(tiered) > 0 {
		e.RemoteStorage.ObserveRemoteStorage(tiered)
	}
}
