// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"tiergate/config"
)

// admin is the HTTP server for /status, /metrics, /healthz and /readyz.
type admin struct {
	server *http.Server
	status *statusPage
	// upstreamReady returns an error if no broker can be reached.
	upstreamReady func() error
	// rebound reports whether a web page may read the response to a request.
	rebound  func(*http.Request) bool
	stopping atomic.Bool
}

// loopTimeout is how long /healthz waits for an event loop, which nothing occupies for more than some
// milliseconds. It is less than the 5 seconds that the chart's probe waits.
const loopTimeout = 4 * time.Second

// newRegistry returns a registry with the metrics of the build, the Go runtime and the
// process. Prometheus's global registry is not used.
func newRegistry() *prometheus.Registry {
	b := readBuild()
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "build_info", Help: "Always 1; the labels have the version.",
		ConstLabels: prometheus.Labels{"version": b.Version, "revision": b.Revision, "goversion": b.Go},
	})
	info.Set(1)
	r := prometheus.NewRegistry()
	r.MustRegister(info, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// startAdmin serves at a socket until Close.
func startAdmin(bound net.Listener, c *control) (*admin, error) {
	g, log := c.gateway, c.log
	a := &admin{upstreamReady: g.serving, rebound: g.rebound}
	listener, err := newLimitedListener(bound, g.metrics)
	if err != nil {
		return nil, err
	}
	errorLog := slog.NewLogLogger(withoutClientFaults{log.Handler()}, slog.LevelWarn)
	guarded := http.NewServeMux()
	guarded.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		promhttp.HandlerFor(g.gatherers(), promhttp.HandlerOpts{ErrorLog: errorLog}).ServeHTTP(w, r)
	})
	cfg := g.setup.Load().cfg.Admin // a reload does not change it
	if cfg.Control {
		guarded.HandleFunc("POST /reload", notFromPages(lasting(c.postReload)))
		guarded.HandleFunc("POST /drain", notFromPages(c.postDrain))
		guarded.HandleFunc("GET /debug/pprof/", notFromOtherSites(&cfg, lasting(pprof.Index))) // the package also registers them at DefaultServeMux, which nothing serves
		guarded.HandleFunc("GET /debug/pprof/profile", notFromOtherSites(&cfg, lasting(pprof.Profile)))
		guarded.HandleFunc("GET /debug/pprof/trace", notFromOtherSites(&cfg, lasting(pprof.Trace)))
	}
	a.status = newStatusPage(c, func() error { return cmp.Or(a.ready(), g.ready()) })
	guarded.Handle("GET /status", a.status)
	guarded.Handle("GET /{$}", http.RedirectHandler("status", http.StatusFound))

	mux := http.NewServeMux()
	if cfg.PasswordFile == "" {
		mux.Handle("/", g.notRebound(guarded))
	} else {
		mux.Handle("/", guard(&cfg, guarded))
	}
	mux.Handle("GET /process", g.notRebound(http.HandlerFunc(c.process))) // for `tiergate reload` and `tiergate upgrade`
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), loopTimeout)
		defer cancel()
		if err := g.server.Alive(ctx); err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				log.Error("an event loop does not respond, so /healthz fails and Kubernetes restarts tiergate", "waited", loopTimeout.String())
			}
			http.Error(w, "an event loop does not respond, so some clients get no responses: restart tiergate, and please report it", http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", a.readyz)
	a.server = &http.Server{
		Handler: mux, ReadTimeout: adminReadTimeout, WriteTimeout: adminWriteTimeout, IdleTimeout: adminIdleTimeout,
		MaxHeaderBytes: maxAdminHeader, ConnState: listener.changed,
		ErrorLog: errorLog,
	}
	served := net.Listener(listener)
	if cfg.TLS != nil {
		served = tls.NewListener(listener, &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return g.setup.Load().tls.Admin(), nil
		}})
	}
	go func() {
		if err := a.server.Serve(served); err != nil && !errors.Is(err, http.ErrServerClosed) {
			log.Error("the admin port is closed: metrics and health checks fail until tiergate is restarted", "error", err)
		}
	}()
	return a, nil
}

// notFromPages refuses requests of web pages. Browsers send Origin with every POST. It is not
// compared with Host: an attacker's name may lead to this address (DNS rebinding).
func notFromPages(to http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			http.Error(w, "a web page cannot do this; use a program such as curl", http.StatusForbidden)
			return
		}
		to(w, r)
	}
}

// lasting lets a response take longer than adminReadTimeout, after which the server would cancel
// the request. pprof itself extends adminWriteTimeout.
func lasting(to http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			http.Error(w, "the body of the request is incomplete", http.StatusBadRequest)
			return
		}
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
		to(w, r)
	}
}

// withoutClientFaults drops the lines that http.Server logs for every failed TLS handshake, and
// promhttp for every client that leaves: anyone who reaches the port could fill the log with them.
type withoutClientFaults struct{ slog.Handler }

// Handle is slog.Handler's.
func (h withoutClientFaults) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "http: TLS handshake error") || strings.HasPrefix(r.Message, "error encoding and sending metric family") {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// guard lets requests through that have the password of admin.password_file: in basic
// authentication, with any user name, or as a bearer token.
func guard(cfg *config.Admin, to http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		want, err := cfg.Password()
		if err != nil {
			http.Error(w, "admin.password_file cannot be read", http.StatusServiceUnavailable)
			return
		}
		_, got, ok := r.BasicAuth()
		if !ok {
			got, ok = strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
		}
		// Of digests, the comparison takes the same time for every length.
		a, b := sha256.Sum256([]byte(got)), sha256.Sum256([]byte(want))
		if !ok || subtle.ConstantTimeCompare(a[:], b[:]) != 1 {
			w.Header().Set("WWW-Authenticate", `Basic realm="tiergate", charset="UTF-8"`)
			http.Error(w, "want the password of admin.password_file", http.StatusUnauthorized)
			return
		}
		to.ServeHTTP(w, r)
	})
}

// Close closes the server and its connections at once.
func (a *admin) Close() {
	_ = a.server.Close()
	a.status.close()
}

func (a *admin) readyz(w http.ResponseWriter, r *http.Request) {
	if err := a.ready(); err != nil {
		text := "not ready"
		if !a.rebound(r) { // the reason may name brokers
			text += ": " + err.Error()
		}
		http.Error(w, text, http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ready")
}

// ready returns why clients cannot be served, or nil.
func (a *admin) ready() error {
	if a.stopping.Load() {
		return errors.New("tiergate is stopping")
	}
	return a.upstreamReady()
}
