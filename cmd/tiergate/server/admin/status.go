// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"net/http"
	"os"
	"sync"
	"time"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/findings"
	"tiergate/cmd/tiergate/server/status"
)

// Limits of the status page, besides those of package status.
const (
	// statusTime bounds collecting the figures, with the wait for an earlier request.
	statusTime = 5 * time.Second
	// statusWriteTime bounds sending the page.
	statusWriteTime = 10 * time.Second
	// probeTime is how long a page waits for brokers. Later pages show their responses.
	probeTime = 2 * time.Second
	// shortProbeTime replaces it with more than fewBrokers. A probe of many brokers often takes longer than any page may
	// wait, and one slow broker among them would delay every page.
	shortProbeTime, fewBrokers = 500 * time.Millisecond, 16
	// probeEvery is the least time between two connections to a broker for the page.
	probeEvery = 15 * time.Second
	// probeAge is the greatest age of a probe result that the page still shows.
	probeAge = time.Minute
)

// statusPage is GET /status. It serves one request at a time.
type statusPage struct {
	gateway Gateway
	host    string
	began   time.Time
	// turn acts as a lock: it is full while a request is served. Only that request may use the fields below.
	turn chan struct{}
	// last is the latest probe that has ended, and next is the probe in progress. Each is nil if there is no such
	// probe.
	last, next *probe
	uploads    sectionCache

	running context.Context
	stop    context.CancelFunc
	probes  sync.WaitGroup
}

// probe finds out what the brokers of a configuration support, as `tiergate check` does.
type probe struct {
	of    *clusters.Set
	began time.Time
	ended chan struct{}
	// found and until, the time of the end, may be read after ended is closed.
	found []findings.Cluster
	until time.Time
}

func newStatusPage(g Gateway) *statusPage {
	s := &statusPage{gateway: g, began: time.Now(), turn: make(chan struct{}, 1)}
	s.host, _ = os.Hostname()
	s.running, s.stop = context.WithCancel(context.Background())
	return s
}

// close ends the request and the probe in progress.
func (s *statusPage) close() {
	s.stop()
	s.turn <- struct{}{}
	s.probes.Wait()
}

func (s *statusPage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), statusTime)
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		w.Header().Set("Retry-After", "5")
		http.Error(w, "another status page is being served: try again", http.StatusServiceUnavailable)
		return
	}
	page, err := s.collect(ctx, queryOf(r.URL.Query()))
	if err != nil {
		http.Error(w, "no status page: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(statusWriteTime))
	_ = status.Write(w, page) // the client may have left
}

// brokers returns what the brokers of a configuration support, and when that was found. Until the first results have
// arrived, only the brokers' addresses are known.
func (s *statusPage) brokers(ctx context.Context, of *clusters.Set) ([]findings.Cluster, time.Time) {
	if s.next != nil {
		select {
		case <-s.next.ended:
			s.last = s.next
			s.next = nil
		default:
		}
	}
	if s.next == nil && (s.last == nil || s.last.of != of || time.Since(s.last.began) >= probeEvery) {
		s.next = s.startProbe(of)
	}
	if s.next != nil {
		select {
		case <-s.next.ended:
			s.last = s.next
			s.next = nil
		case <-time.After(probeTimeOf(of)):
		case <-ctx.Done():
		}
	}
	if s.last != nil && s.last.of == of && time.Since(s.last.until) < probeAge {
		return s.last.found, s.last.began
	}
	var known []findings.Cluster
	for _, one := range of.Clusters {
		known = append(known, findings.Unprobed(of.Config, one.NamedCluster, one.Brokers.Nodes()))
	}
	return known, time.Time{}
}

func probeTimeOf(of *clusters.Set) time.Duration {
	brokers := 0
	for _, one := range of.Clusters {
		brokers += len(one.Brokers.Nodes())
	}
	if brokers > fewBrokers {
		return shortProbeTime
	}
	return probeTime
}

func (s *statusPage) startProbe(of *clusters.Set) *probe {
	p := &probe{of: of, began: time.Now(), ended: make(chan struct{})}
	s.probes.Go(func() {
		defer close(p.ended)
		for _, one := range of.Clusters {
			p.found = append(p.found, findings.Capabilities(s.running, of.Config, one))
		}
		p.until = time.Now()
	})
	return p
}
