// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tiergate/test/kit/fixture"
)

// Headers of requests. Browsers send Sec-Fetch-Site only with HTTPS and to loopback addresses by their usual names.
const (
	asPrometheus = "User-Agent: Prometheus/3.5.0"
	asNode       = "User-Agent: node|Accept-Language: *|Sec-Fetch-Mode: cors"
	asBrowser    = "User-Agent: Mozilla/5.0 (X11; Linux x86_64)|Accept-Language: en-US"
	// asScript is a page that replaces what it can.
	asScript = "User-Agent: Prometheus/3.5.0|Accept-Language: *|X-Forwarded-Proto: https"
)

// wantStatus requests a path with a Host header, and returns the body.
func (p *process) wantStatus(t *testing.T, status int, host, path, headers string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(within(t), http.MethodGet, "http://"+p.admin+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Host = host
	for header := range strings.SplitSeq(headers, "|") {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		t.Errorf("%s%s with %s: status %d (%v), want %d", host, path, headers, resp.StatusCode, err, status)
	}
	return string(body)
}

// A web page reads nothing by DNS rebinding and starts no profile. Programs may use any name.
func TestAdminRefusesWebPages(t *testing.T) {
	t.Parallel()
	s := newServing(t)
	s.edit(t, "admin: {", "admin: {control: true, ")
	s.edit(t, "advertised_host: 127.0.0.1", "advertised_host: Gate.example")
	s.start(t)
	const other = "other.example:9644"
	for _, path := range []string{"/", "/status", "/metrics", "/process", "/debug/pprof/", "/debug/pprof/goroutine"} {
		for _, page := range []string{asBrowser, asScript, "Origin: http://" + other} {
			s.wantStatus(t, http.StatusForbidden, other, path, page)
		}
		s.wantStatus(t, http.StatusForbidden, "localhost.example", path, asBrowser)
		s.wantStatus(t, http.StatusOK, other, path, asPrometheus)
		s.wantStatus(t, http.StatusOK, other, path, asNode)
	}
	for _, path := range []string{"/healthz", "/readyz"} {
		s.wantStatus(t, http.StatusOK, other, path, asBrowser) // some probes send the headers of a browser
	}
	machine, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{s.admin, "[::1]:9644", "[::1]", "10.0.0.7", "localhost:8080", "LOCALHOST.", "a.localhost", "gate.example:9644", machine} {
		s.wantStatus(t, http.StatusOK, host, "/status", asBrowser)
	}
	s.wantStatus(t, http.StatusOK, other, "/status", asBrowser+"|Sec-Fetch-Site: none|X-Forwarded-Proto: https") // an ingress
	s.wantStatus(t, http.StatusOK, s.admin, "/status", asBrowser+"|Sec-Fetch-Site: cross-site")                  // a link in a dashboard

	for _, path := range []string{"/debug/pprof/", "/debug/pprof/profile?seconds=1", "/debug/pprof/trace?seconds=1"} {
		for _, page := range []string{asBrowser, asBrowser + "|Sec-Fetch-Site: cross-site", asBrowser + "|Sec-Fetch-Site: same-site"} {
			s.wantStatus(t, http.StatusForbidden, s.admin, path, page)
		}
	}
	for _, person := range []string{"none", "same-origin"} {
		s.wantStatus(t, http.StatusOK, s.admin, "/debug/pprof/", asBrowser+"|Sec-Fetch-Site: "+person)
	}
}

// With a password, a browser may use any name for the pages that need it.
func TestAdminPasswordAllowsAnyName(t *testing.T) {
	t.Parallel()
	s := newServing(t)
	if err := os.WriteFile(filepath.Join(filepath.Dir(s.file()), "password"), []byte("opensesame"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.edit(t, "admin: {", "admin: {control: true, password_file: password, ")
	s.start(t)
	const other, person = "other.example", asBrowser + "|Authorization: Bearer opensesame"
	s.wantStatus(t, http.StatusUnauthorized, other, "/status", asBrowser)
	s.wantStatus(t, http.StatusOK, other, "/status", person)
	s.wantStatus(t, http.StatusOK, other, "/debug/pprof/", person)
	s.wantStatus(t, http.StatusForbidden, other, "/debug/pprof/", person+"|Sec-Fetch-Site: cross-site")
	s.wantStatus(t, http.StatusForbidden, other, "/process", asBrowser)
}

// The reason of /readyz may name brokers, so a web page gets only the status.
func TestReadinessHasNoReasonForWebPages(t *testing.T) {
	t.Parallel()
	s := newServing(t)
	s.edit(t, "upstream: {", "upstream: {bootstrap_servers: [\"127.0.0.1:1\"]}\n#")
	s.launch(t)
	fixture.Await(t, "the admin port", func() bool { return s.get(t, "/healthz") == "200 ok\n" })
	if got := s.wantStatus(t, http.StatusServiceUnavailable, "other.example", "/readyz", asBrowser); got != "not ready\n" {
		t.Errorf("a page gets %q", got)
	}
	if got := s.wantStatus(t, http.StatusServiceUnavailable, "other.example", "/readyz", asPrometheus); !strings.HasPrefix(got, "not ready: ") {
		t.Errorf("a program gets %q", got)
	}
}
