// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"tiergate/config"
)

// A web page can reach the admin port through the browser of its visitor. It can send requests to any
// address. It can also read the responses, if it makes its own name resolve to that address (DNS
// rebinding); the Host header then has the page's name. Prometheus and probes use all kinds of names,
// so only the names that browsers use are checked.

// fromBrowser reports whether a request has headers of a browser. A page can change the values of
// User-Agent and Accept-Language, but cannot remove the headers. Sec-Fetch-Site is not enough: browsers do not
// send it to other names over HTTP.
func fromBrowser(r *http.Request) bool {
	has := func(name string) bool { return len(r.Header.Values(name)) > 0 }
	if has("Origin") || has("Sec-Fetch-Site") {
		return true
	}
	if has("Sec-Fetch-Mode") {
		return false // fetch of Node.js: a browser sends both Sec- headers or none, and a page can set neither
	}
	return has("Accept-Language") || strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

// rebound reports whether a request may come from a web page by DNS rebinding. With HTTPS it cannot,
// here or at a reverse proxy: the certificate is not valid for the page's name.
func (g *gateway) rebound(r *http.Request) bool {
	https := r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" && r.Header.Get("Sec-Fetch-Site") != ""
	return !https && fromBrowser(r) && !ownHost(g.setup.Load().cfg, (&url.URL{Host: r.Host}).Hostname())
}

// ownHost reports whether a host is an IP address, or a name that the operator controls.
func ownHost(cfg *config.Config, host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	machine, _ := os.Hostname()
	names := []string{"localhost", machine, cfg.Admin.Address.Host}
	for _, of := range cfg.All() {
		for _, l := range of.Listeners {
			for _, h := range advertisedHosts(l) {
				names = append(names, h.host)
			}
		}
	}
	plain := func(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }
	host = plain(host)
	return strings.HasSuffix(host, ".localhost") || slices.ContainsFunc(names, func(name string) bool { return plain(name) == host })
}

// notRebound refuses requests that may come by DNS rebinding.
func (g *gateway) notRebound(to http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g.rebound(r) {
			http.Error(w, "a browser cannot use this host name, because any web page could (DNS rebinding): "+
				"use the IP address or localhost, or set admin.password_file or admin.tls", http.StatusForbidden)
			return
		}
		to.ServeHTTP(w, r)
	})
}

// notFromOtherSites refuses a GET that another site makes a browser send, since a profile costs CPU time even if
// nobody reads it. If the browser does not say who caused the request, only the password allows it.
func notFromOtherSites(cfg *config.Admin, to http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		site := r.Header.Get("Sec-Fetch-Site")
		if fromBrowser(r) && site != "none" && site != "same-origin" && (site != "" || cfg.PasswordFile == "") {
			http.Error(w, "a web page cannot do this; use a program such as go tool pprof or curl", http.StatusForbidden)
			return
		}
		to(w, r)
	}
}
