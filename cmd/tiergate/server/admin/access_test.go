// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/config"
	"tiergate/test/kit/fixture"
)

// Headers of requests.
const (
	chrome      = "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36"
	firefox     = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"
	browser     = chrome + "|Accept-Language: en-US"
	powerShell5 = "User-Agent: Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.4648"
	powerShell7 = "User-Agent: Mozilla/5.0 (Windows NT 10.0; Microsoft Windows 10.0.19045; en-US) PowerShell/7.4.5"
)

// configured is a gateway that has only a configuration.
type configured struct {
	Gateway
	set *clusters.Set
}

func (c configured) Current() *clusters.Set { return c.set }

// routesOf returns the handler of an admin port on the machine "node".
func routesOf(t *testing.T, admin config.Admin) http.Handler {
	t.Helper()
	cfg, _ := fixture.Listener(t, `{name: a, bootstrap: "127.0.0.1:1", nodes: "127.0.0.1:2-3", advertised_host: Gate.example}`)
	cfg.Admin = admin
	s := &server{gateway: configured{set: &clusters.Set{Config: cfg}}, machine: machineNames("node", fstest.MapFS{
		"etc/hosts":       {Data: []byte("127.0.0.1 localhost\n\n10.0.0.7\tnode.site.example node # old.example\n0.0.0.0 ads.example\n")},
		"etc/resolv.conf": {Data: []byte("nameserver 10.0.0.1\nsearch one.example two.example.\n# search three.example\n")},
	})}
	return s.routes(&cfg.Admin)
}

// request returns GET /, which redirects if it is allowed.
func request(t *testing.T, host, headers string) *http.Request {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
	r.Host = host
	for header := range strings.SplitSeq(headers, "|") {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	return r
}

func wantStatus(t *testing.T, want int, to http.Handler, r *http.Request) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	if to.ServeHTTP(w, r); w.Code != want {
		t.Errorf("%s with %v: status %d, want %d", r.Host, r.Header, w.Code, want)
	}
	return w
}

func TestRebindingByHeaders(t *testing.T) {
	to := routesOf(t, config.Admin{})
	for headers, want := range map[string]int{
		"User-Agent: Prometheus/3.5.0":                             http.StatusFound,
		"User-Agent: node|Accept-Language: *|Sec-Fetch-Mode: cors": http.StatusFound,
		powerShell5: http.StatusFound,
		powerShell7: http.StatusFound,
		browser + "|Sec-Fetch-Site: none|Sec-Fetch-Mode: navigate": http.StatusFound, // through a proxy with HTTPS

		browser:                        http.StatusForbidden,
		chrome:                         http.StatusForbidden,
		firefox:                        http.StatusForbidden,
		"Origin: http://other.example": http.StatusForbidden,
		// A page can set these.
		powerShell7 + "|Accept-Language: ":      http.StatusForbidden,
		browser + "|X-Forwarded-Proto: https":   http.StatusForbidden,
		browser + "|X-Forwarded-Host: 10.0.0.7": http.StatusForbidden,
	} {
		wantStatus(t, want, to, request(t, "other.example:9644", headers))
	}
	r := request(t, "other.example", browser)
	if body := wantStatus(t, http.StatusForbidden, to, r).Body.String(); !strings.Contains(body, `add "other.example" to admin.allowed_hosts`) {
		t.Errorf("the response names no remedy: %s", body)
	}
	r.TLS = &tls.ConnectionState{}
	wantStatus(t, http.StatusFound, to, r)
}

func TestRebindingByName(t *testing.T) {
	to := routesOf(t, config.Admin{Address: config.HostPort{Host: "admin.example"}, AllowedHosts: "ingress.example, *.ops.example"})
	for want, hosts := range map[int]string{
		http.StatusFound: `10.0.0.9:9644 [::1]:9644 [::1] LOCALHOST. a.localhost:80 admin.example gate.example.:9644
			node node.site.example node.one.example NODE.two.example
			ip-10-0-0-7.ec2.internal nas.home.arpa tiergate-admin.kafka.svc.cluster.local
			Ingress.example.:8080 a.ops.example a.b.ops.example`,
		http.StatusForbidden: `other.example localhost.example notlocalhost 10.0.0.9.example internal.example other other.local
			node.other.example node.three.example other.one.example ads.example old.example
			a.ingress.example myingress.example ops.example devops.example a.ops.example.other.example`,
	} {
		for host := range strings.FieldsSeq(hosts) {
			wantStatus(t, want, to, request(t, host, browser))
		}
	}
	wantStatus(t, http.StatusFound, routesOf(t, config.Admin{AllowedHosts: "*"}), request(t, "other.example", browser))
}

func TestPassword(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	basic := func(text string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(text)) }
	to := routesOf(t, config.Admin{PasswordFile: config.File(file)})
	f := func(want int, authorization string) {
		t.Helper()
		w := wantStatus(t, want, to, request(t, "other.example", browser+"|Authorization: "+authorization))
		if challenge := w.Header().Get("WWW-Authenticate"); strings.HasPrefix(challenge, "Basic ") != (want == http.StatusUnauthorized) {
			t.Errorf("%q: the challenge is %q", authorization, challenge)
		}
	}
	write("open:sesame\n")
	for want, all := range map[int][]string{
		http.StatusFound: {"Bearer open:sesame", basic("anyone:open:sesame"), basic(":open:sesame")},
		http.StatusUnauthorized: {
			"", "open:sesame", "Digest open:sesame", "Bearer ", "Bearer open", "Bearer open:sesame2", "Bearer OPEN:SESAME",
			basic("open:sesame"), basic("anyone:"), "Basic open:sesame",
		},
	} {
		for _, authorization := range all {
			f(want, authorization)
		}
	}
	write("renewed")
	f(http.StatusUnauthorized, "Bearer open:sesame")
	f(http.StatusFound, "Bearer renewed")
	write("")
	f(http.StatusServiceUnavailable, "Bearer ")
}

// between returns a request whose connection has these two addresses.
func between(t *testing.T, remote, local, path string) *http.Request {
	ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(local), Port: 9644})
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	r.RemoteAddr = net.JoinHostPort(remote, "40000")
	r.Header.Set("X-Forwarded-For", "127.0.0.1")
	return r
}

// failedReload is a gateway whose last reload has failed.
type failedReload struct{ Gateway }

func (failedReload) Process() gateway.Process {
	return gateway.Process{Error: "/etc/tiergate.yaml: line 3"}
}

func TestReloadErrorStaysOnThisMachine(t *testing.T) {
	s := &server{gateway: failedReload{}}
	const told, withheld = `"error":"/etc/tiergate.yaml: line 3"`, `"error":"the reason is in tiergate's log"`
	for _, c := range []struct{ remote, local, want string }{
		{"127.0.0.1", "127.0.0.2", told},
		{"10.0.0.7", "10.0.0.7", told},
		{"fd00::7", "fd00::7", told},
		{"10.0.0.8", "10.0.0.7", withheld},
		{"127.0.0.6", "10.0.0.7", withheld},
	} {
		got := wantStatus(t, http.StatusOK, http.HandlerFunc(s.process), between(t, c.remote, c.local, "/process")).Body.String()
		if !strings.Contains(got, c.want) {
			t.Errorf("from %s to %s: got %s, want %s", c.remote, c.local, got, c.want)
		}
	}
}

// Without a password or a verified certificate, the status page is served only if both ends of the connection are on loopback.
func TestStatusPageStaysOnLoopback(t *testing.T) {
	from := func(remote, local, path string) *http.Request { return between(t, remote, local, path) }
	routes := routesOf(t, config.Admin{})
	wantStatus(t, http.StatusForbidden, routes, from("10.0.0.8", "10.0.0.7", "/status"))
	wantStatus(t, http.StatusForbidden, routes, from("127.0.0.6", "10.0.0.7", "/status")) // through Istio's sidecar
	wantStatus(t, http.StatusOK, routes, from("10.0.0.8", "10.0.0.7", "/alerts.yaml"))

	page := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for _, address := range []string{"127.0.0.1", "::1"} {
		wantStatus(t, http.StatusOK, loopbackOrPassword(&config.Admin{}, page), from(address, address, "/status"))
	}
	wantStatus(t, http.StatusOK, loopbackOrPassword(&config.Admin{PasswordFile: "password"}, page), from("10.0.0.8", "10.0.0.7", "/status"))

	encrypted := from("10.0.0.8", "10.0.0.7", "/status")
	encrypted.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}
	wantStatus(t, http.StatusForbidden, routes, encrypted)
	encrypted.TLS.VerifiedChains = [][]*x509.Certificate{encrypted.TLS.PeerCertificates}
	wantStatus(t, http.StatusOK, loopbackOrPassword(&config.Admin{}, page), encrypted)
}
