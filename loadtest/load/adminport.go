// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
)

// largestPage bounds a response of an admin port. A gateway that monitors 100,000 partitions stays well below it.
const largestPage = 256 << 20

// get returns a page of the target's admin port. It opens a new connection, which no restart can have closed.
func (t *target) get(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	if g := t.spec.gateway; g != nil && g.AdminPassword != "" {
		req.SetBasicAuth(clientID, g.AdminPassword)
	}
	var settings *tls.Config
	if t.tls != nil {
		settings = t.tls.Clone()
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: settings}}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, largestPage))
	switch {
	case err != nil:
		return "", err
	case resp.StatusCode == http.StatusUnauthorized:
		return "", errors.New("the admin port requires the password of its admin.password_file: give it with --admin-password-file")
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("status %d, %.200q", resp.StatusCode, strings.TrimSpace(string(body)))
	}
	return string(body), nil
}

// processReading is what the metrics of a gateway say about its process at one time. A missing metric is 0.
type processReading struct {
	at time.Time
	// build has the labels of tiergate_build_info.
	build string
	// started identifies the process. It is in seconds, like cpu.
	started, cpu float64
	rss          int64
	sessions     float64
}

func processReadingOf(page string) processReading {
	r := processReading{at: time.Now()}
	for name, value := range gate.Series(page) {
		switch family, labels, _ := strings.Cut(name, "{"); family {
		case "tiergate_build_info":
			r.build = labels
		case "tiergate_sessions_opened_total":
			r.sessions += value
		case "process_start_time_seconds":
			r.started = value
		case "process_cpu_seconds_total":
			r.cpu = value
		case "process_resident_memory_bytes":
			r.rss = int64(value)
		}
	}
	return r
}

// complete reports whether the reading has the figures of the process.
func (r processReading) complete() bool { return r.started > 0 && r.rss > 0 }

// version returns the version of tiergate, with quotes.
func (r processReading) version() string {
	_, version, _ := strings.Cut(r.build, `,version="`)
	version, _, _ = strings.Cut(version, `"`)
	return fmt.Sprintf("%.40q", version)
}

func (t *target) read(ctx context.Context) (processReading, error) {
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	page, err := t.get(ctx, t.metrics)
	return processReadingOf(page), err
}

// openAdminPort takes the first reading of a gateway, if its admin port is known.
func (r *runner) openAdminPort(ctx context.Context, t *target) (err error) {
	t.text = "the gateway at " + strings.Join(t.bootstrap, ", ")
	if t.spec.gateway.Admin == "" {
		r.remark("the gateway's CPU time and memory are unknown; to measure them, add --admin HOST:PORT")
		return nil
	}
	defer r.waitingFor("the gateway's admin port")()
	t.metrics = t.spec.gateway.Admin + "/metrics"
	if t.first, err = t.read(ctx); err != nil {
		return err
	}
	if t.first.build == "" {
		return errors.New("its metrics are not those of tiergate: give the gateway's admin.address")
	}
	t.text += ", version " + t.first.version()
	r.remark("the gateway's CPU time and memory include its work for other clients, and its peak memory is the highest of a few readings")
	return t.checkSessions(ctx)
}

const (
	// probeSessions is enough that a load balancer would hardly send all of them to one instance by chance.
	probeSessions = 12
	// countTimeout is how long the metrics may take to show a session.
	countTimeout = 5 * time.Second
)

// checkSessions returns an error unless the process behind the admin port counts some new connections to the gateway.
// The figures of another instance, or of one among several, would make the proxy look cheap. Other clients that connect
// at the same time can hide such a mistake.
func (t *target) checkSessions(ctx context.Context) error {
	anonymous := t.access()
	anonymous.sasl = nil // ApiVersions needs no login.
	for i := range probeSessions {
		if err := anonymous.greet(ctx, t.bootstrap[i%len(t.bootstrap)]); err != nil {
			return fmt.Errorf("connect to the gateway: %w", err)
		}
	}

	counted := -1.0
	err := kafka.PollFor(ctx, countTimeout, "the gateway's metrics", func(ctx context.Context) error {
		now, err := t.read(ctx)
		if err != nil {
			return err
		}
		if counted = max(0, now.sessions-t.first.sessions); counted < probeSessions {
			return errors.New("sessions are missing")
		}
		return nil
	})
	if err == nil || counted < 0 || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("this tiergate has counted %.0f of %d connections to --through, so its CPU time is not that of the gateway: "+
		"give both addresses of one instance, or leave out --admin", counted, probeSessions)
}

// greet opens a connection, and requests ApiVersions on it.
func (a access) greet(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	conn, err := a.dial(ctx, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Request(ctx, kmsg.NewPtrApiVersionsRequest())
	return err
}

// gatewayUsage returns what a gateway has used in a turn, or nil if that is unknown.
func (w *watch) gatewayUsage() []report.ProcessPoint {
	u, t, readings := w.turnOf, w.turnOf.target, w.scraper.readings
	for _, r := range readings {
		t.restarted = t.restarted || r.complete() && r.started != t.first.started
	}
	if t.restarted {
		// The earlier turns go too, so that no median mixes two processes, which may be of different versions.
		turns := u.report.Target(t.spec.Name).Turns
		for i := range turns {
			turns[i].Process = nil
		}
		u.note("the gateway's CPU time and memory are unknown, because it has restarted, or because --admin leads to several instances")
		return nil
	}
	first, last := readings[0], readings[len(readings)-1]
	if !first.complete() || !last.complete() {
		u.note(fmt.Sprintf("the gateway's CPU time and memory are unknown in turns of phase %s, because its admin port did not return them", u.phase.Name))
		return nil
	}
	if last.cpu <= first.cpu {
		u.remark("the gateway's CPU time and memory are unknown in turns of phase %s that took it less than 10 ms, the unit of its clock", u.phase.Name)
		return nil
	}

	var points []report.ProcessPoint
	before := first
	for _, r := range readings[1:] {
		if r.complete() {
			points = append(points, report.ProcessPoint{
				Second: min(r.at.Sub(w.start), w.end.Sub(w.start)).Seconds(), CPU: r.cpu - before.cpu, RSS: r.rss, Peak: max(r.rss, before.rss),
			})
			before = r
		}
	}
	return points
}
