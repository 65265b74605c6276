// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"tiergate/config"
)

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
		// Comparing digests takes the same time whatever the length of the password is.
		a, b := sha256.Sum256([]byte(got)), sha256.Sum256([]byte(want))
		if !ok || subtle.ConstantTimeCompare(a[:], b[:]) != 1 {
			w.Header().Set("WWW-Authenticate", `Basic realm="tiergate", charset="UTF-8"`)
			http.Error(w, "want the password of admin.password_file", http.StatusUnauthorized)
			return
		}
		to.ServeHTTP(w, r)
	})
}

// A web page can reach the admin port through the browser of its visitor. It can send requests to any
// address. It can also read the responses, if it makes its own name resolve to that address (DNS
// rebinding); the Host header then has the page's name. Prometheus and probes use all kinds of names,
// so only the names that browsers use are checked.

// fromBrowser reports whether a request has the headers of a browser. A web page can change the values of User-Agent
// and Accept-Language, but cannot remove these headers. Testing Sec-Fetch-Site alone would miss requests, because over
// plain HTTP browsers send it only to localhost. Testing for "Mozilla/" would match too many, because PowerShell and
// uptime monitors send it too.
func fromBrowser(r *http.Request) bool {
	has := func(name string) bool { return len(r.Header.Values(name)) > 0 }
	if has("Origin") || has("Sec-Fetch-Site") {
		return true
	}
	if has("Sec-Fetch-Mode") {
		return false // This is fetch of Node.js. A browser sends both Sec- headers or none, and a page can set neither
	}
	return has("Accept-Language") || strings.Contains(r.UserAgent(), "AppleWebKit/") || strings.Contains(r.UserAgent(), "Gecko/")
}

// rebound reports whether a request may come from a web page through DNS rebinding.
//
// HTTPS, here or at a reverse proxy, rules rebinding out, because the certificate is not valid for the page's name.
// Browsers send Sec-Fetch-Site only with HTTPS or to localhost (Fetch Metadata, "potentially trustworthy URL"), and a
// page cannot set that header. X-Forwarded-For and similar headers prove nothing, because a page can set them.
func (s *server) rebound(r *http.Request) bool {
	https := r.TLS != nil || r.Header.Get("Sec-Fetch-Site") != ""
	return !https && fromBrowser(r) && !s.ownHost(hostOf(r))
}

func hostOf(r *http.Request) string { return (&url.URL{Host: r.Host}).Hostname() }

// notRebound refuses requests that may come by DNS rebinding.
func (s *server) notRebound(to http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.rebound(r) {
			http.Error(w, fmt.Sprintf("a browser cannot use this host name, because any web page could (DNS rebinding): "+
				"use the IP address or localhost. If the name is yours, add %q to admin.allowed_hosts, "+
				"or set admin.password_file or admin.tls; then upgrade or restart tiergate", hostOf(r)), http.StatusForbidden)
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

// loopbackOrPassword keeps a page that names clients and topics from other machines, unless guard protects it.
// A client certificate that admin.tls.client_ca_file has verified is as good as the password.
func loopbackOrPassword(cfg *config.Admin, to http.Handler) http.Handler {
	if cfg.PasswordFile != "" {
		return to
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		verified := r.TLS != nil && len(r.TLS.VerifiedChains) > 0
		if !verified && !overLoopback(r) {
			http.Error(w, "this page names clients and topics, so without a password or a client certificate it is served only over loopback. "+
				"Set admin.password_file, and upgrade or restart tiergate. "+
				"Or, if admin.address is 0.0.0.0, connect to 127.0.0.1, for example with kubectl port-forward or ssh -L", http.StatusForbidden)
			return
		}
		to.ServeHTTP(w, r)
	})
}

// fromThisMachine also accepts a client at the address that it has connected to, which is what Linux chooses for it.
func fromThisMachine(r *http.Request) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	return overLoopback(r) || local != nil && local.IP.Equal(remote.Addr().AsSlice())
}

// overLoopback reports whether both ends of a request's connection have loopback addresses. The client's address alone
// is not enough, because Istio's sidecar forwards the requests of other pods from 127.0.0.6 to the pod's address.
func overLoopback(r *http.Request) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	remote, _ := netip.ParseAddrPort(r.RemoteAddr)
	return local != nil && local.IP.IsLoopback() && remote.Addr().IsLoopback()
}
