// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"tiergate/cmd/tiergate/server/admin"
	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/stand"
)

// file is the configuration of a process.
func (p *process) file() string { return p.cmd.Args[len(p.cmd.Args)-1] }

// edit replaces text in the configuration of a process.
func (p *process) edit(t *testing.T, old, with string) {
	t.Helper()
	text, err := os.ReadFile(p.file())
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(text, []byte(old)) {
		t.Fatalf("no %q in\n%s", old, text)
	}
	if err := os.WriteFile(p.file(), bytes.Replace(text, []byte(old), []byte(with), 1), 0o600); err != nil {
		t.Fatal(err)
	}
}

// command runs tiergate with the admin port of the process, and returns what it prints and its
// exit code.
func (p *process) command(t *testing.T, name string) (string, int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), p.cmd.Path, name, "--admin", p.admin)
	cmd.Args[0] = "tiergate"
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// wantReload reloads and compares the result.
func (p *process) wantReload(t *testing.T, want string, code int) {
	t.Helper()
	if out, exit := p.command(t, "reload"); !strings.Contains(out, want) || exit != code {
		t.Fatalf("exit code %d, %s\nwant %d, %s", exit, out, code, want)
	}
	if got, want := p.metric(t, "tiergate_config_last_reload_successful"), strconv.Itoa(1-code); got != want {
		t.Errorf("tiergate_config_last_reload_successful is %s, want %s", got, want)
	}
}

// session opens a connection that has had a response.
func session(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if err := exchange(c); err != nil {
		t.Fatal(err)
	}
	return c
}

// exchange sends a Metadata request and reads the response.
func exchange(c net.Conn) error {
	if _, err := c.Write(metadataRequest()); err != nil {
		return err
	}
	size := make([]byte, 4)
	if _, err := io.ReadFull(c, size); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, int(size[0])<<24|int(size[1])<<16|int(size[2])<<8|int(size[3])))
	return err
}

// A reload adds and removes listeners, extends a node range and changes the log level. An
// unchanged listener keeps its sessions. A fault of any kind changes nothing.
func TestReloadCommand(t *testing.T) {
	t.Parallel()
	s := newServing(t)
	more, _ := reservePorts(t, 3)
	s.start(t)
	kept := session(t, s.bootstrap)
	const end = "advertised_host: 127.0.0.1}]"
	second := fmt.Sprintf("127.0.0.1:%d", more)

	s.edit(t, end, fmt.Sprintf(`advertised_host: 127.0.0.1}, {name: second, bootstrap: %q, nodes: "127.0.0.1:%d-%d", advertised_host: 127.0.0.1}]`, second, more+1, more+1))
	s.wantReload(t, "The configuration was reloaded.\n", 0)
	gone := session(t, second)

	// Faults: the file, a port, a key that stays, the credentials.
	for _, c := range []struct{ old, with, want string }{
		{"bootstrap:", "bootstrop:", "bootstrop"},
		{fmt.Sprintf(":%d-%d\"", more+1, more+1), fmt.Sprintf(":%d-%d\"", more+1, more+2), "address already in use"},
		{"upstream:", "limits: {max_pipes: 3}\nupstream:", `a running process cannot change limits.max_pipes: run "tiergate upgrade"`},
		{"upstream: {", "upstream: {tls: {insecure_skip_verify: true}, ", "the new settings of upstream do not work, and the previous ones do"},
		{`bootstrap_servers: ["127.0.0.1:`, `bootstrap_servers: ["127.0.0.2:`, "the new settings of upstream do not work, and the previous ones do"},
	} {
		taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", more+2))
		if err != nil {
			t.Fatal(err)
		}
		s.edit(t, c.old, c.with)
		s.wantReload(t, c.want, 1)
		s.edit(t, c.with, c.old)
		taken.Close()
		if err := exchange(gone); err != nil {
			t.Fatalf("after %q: %v", c.with, err)
		}
		session(t, second)
	}
	if n := len(s.awaitLines(t, 5, `level=ERROR msg="the configuration was not reloaded; the previous one stays in use"`)); n != 5 {
		t.Errorf("%d faults in the log, want 5", n)
	}

	s.edit(t, "{name: second", "{name: third")
	s.edit(t, "upstream:", "log: {level: debug}\nupstream:")
	s.wantReload(t, "The configuration was reloaded.\n", 0)
	session(t, second)
	gone.Close()
	fixture.Await(t, "a line at level debug", func() bool { return len(s.lines("level=DEBUG")) > 0 })
	if err := exchange(kept); err != nil {
		t.Errorf("a session of the listener that never changed: %v", err)
	}
}

// A broker that is down stays missing, and connections to it stay failures, when a reload replaces the
// client: otherwise both of its alerts would end.
func TestReloadKeepsMissingBrokers(t *testing.T) {
	t.Parallel()
	cluster := startSim(t, sim.Options{Brokers: 2})
	p, at := startTwoListeners(t, cluster, "names.test", "")
	p.edit(t, "upstream: {", "upstream: {metadata_refresh: 1s, ")
	p.wantReload(t, "The configuration was reloaded.\n", 0)
	fixture.Await(t, "both brokers", func() bool { return p.metric(t, "tiergate_upstream_nodes") == "2" })
	if err := cluster.Kfake().RemoveNode(1); err != nil {
		t.Fatal(err)
	}
	const missing = "tiergate_upstream_missing_nodes"
	fixture.Await(t, "the missing broker", func() bool { return p.metric(t, missing) == "1" })
	p.edit(t, "listeners:", "tiering: {status_ttl: 2s}\nlisteners:")
	p.wantReload(t, "The configuration was reloaded.\n", 0)
	if got := p.metric(t, missing); got != "1" {
		t.Errorf("%s is %s after a reload, want 1", missing, got)
	}
	if err := once(at(2)); err == nil {
		t.Error("a broker that is down has responded")
	}
	fixture.Await(t, "the failed connection", func() bool { return p.metric(t, `tiergate_upstream_node_dial_failures_total{node="1"}`) != "" })
}

// With admin.control, the admin port reloads, profiles and drains, but not for a web page.
func TestAdminControl(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	do := func(p *process, method, path string, header ...string) int {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+p.admin+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if header != nil {
			r.Header.Set(header[0], header[1])
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if _, err := io.Copy(io.Discard, resp.Body); err != nil {
			t.Error(err)
		}
		return resp.StatusCode
	}
	s := newServing(t)
	s.start(t)
	for _, c := range [][2]string{{"POST", "/reload"}, {"POST", "/drain"}, {"GET", "/debug/pprof/"}, {"GET", "/debug/pprof/profile"}} {
		if got := do(s.process, c[0], c[1]); got != http.StatusNotFound && got != http.StatusMethodNotAllowed {
			t.Errorf("%s without admin.control: status %d", c, got)
		}
	}

	s = newServing(t)
	s.edit(t, "admin: {", "admin: {control: true, ")
	s.start(t)
	want := func(status int, method, path string, header ...string) {
		t.Helper()
		if got := do(s.process, method, path, header...); got != status {
			t.Errorf("%s %s %v: status %d, want %d", method, path, header, got, status)
		}
	}
	want(http.StatusOK, "POST", "/reload")
	for _, path := range []string{"/reload", "/drain"} {
		// What a browser sends after DNS rebinding: to it, the page and tiergate are one site.
		want(http.StatusForbidden, "POST", path, "Origin", "http://"+s.admin)
		want(http.StatusForbidden, "POST", path, "Sec-Fetch-Site", "same-origin")
	}
	s.edit(t, "listeners:", "listener:")
	want(http.StatusInternalServerError, "POST", "/reload")
	want(http.StatusOK, "GET", "/debug/pprof/goroutine")
	began := time.Now()
	want(http.StatusOK, "GET", fmt.Sprintf("/debug/pprof/profile?seconds=%d", int(admin.ReadTimeout.Seconds())+1))
	if took := time.Since(began); took <= admin.ReadTimeout {
		t.Errorf("the profile ended after %v, at the limit for reading a request", took)
	}

	open := session(t, s.bootstrap)
	want(http.StatusOK, "POST", "/drain")
	if _, err := io.ReadAll(open); err != nil {
		t.Errorf("a session without a request: %v, want an ordinary close", err)
	}
	<-s.exited
	if got := s.cmd.ProcessState.String(); got != "exit status 0" {
		t.Errorf("after POST /drain: %s", got)
	}
}

// A reload that takes longer than receiving a request may take has its result all the same.
func TestSlowReloadHasAResult(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	port, _ := reservePorts(t, 1)
	silent := fmt.Sprintf("127.0.0.1:%d", port)
	s := newServing(t)
	s.edit(t, "admin: {", "admin: {control: true, ")
	s.edit(t, "bootstrap_servers: [", fmt.Sprintf("bootstrap_servers: [%q, ", silent)) // refuses for now
	s.start(t)
	ln, err := net.Listen("tcp", silent) // a broker that hangs
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	s.edit(t, "upstream: {", fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\n#", silent))
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+s.admin+"/reload", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusInternalServerError || !strings.Contains(string(text), "the previous configuration stays in use") {
		t.Errorf("status %d, %q, %v; want 500 with the reason", resp.StatusCode, text, err)
	}
}

// pid is the process that serves.
func (p *process) pid(t *testing.T) int {
	t.Helper()
	var status gateway.Process
	_, text, _ := strings.Cut(p.get(t, "/process"), " ")
	if err := json.Unmarshal([]byte(text), &status); err != nil {
		t.Fatalf("%v: %q", err, text)
	}
	return status.PID
}
