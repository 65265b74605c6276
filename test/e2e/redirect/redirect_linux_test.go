// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package redirect_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/cmd/tiergate/broker/redirect"
	"tiergate/loadtest/rig/netns"
	"tiergate/test/kit/stand"
)

const (
	roleEnv  = "TIERGATE_TEST_REDIRECT_ROLE"
	patience = time.Minute
	nobody   = 65534
)

// TestMain runs the test binary as a client, and runs the tests in a network namespace of their own.
func TestMain(m *testing.M) {
	switch os.Getenv(roleEnv) {
	case "client":
		client()
	case "tests":
		os.Exit(m.Run())
	default:
		os.Exit(inNamespace())
	}
}

func inNamespace() int {
	if err := netns.Check("nft"); err != nil {
		fmt.Println("the tests of the redirect are left out:", err)
		if os.Getenv("CI") == "true" {
			return 1
		}
		return 0
	}
	n, err := netns.New()
	if err == nil {
		defer n.Close()
		_, err = n.Run("ip address add 192.0.2.1/32 dev lo", "ip address add 2001:db8::1/128 dev lo nodad")
	}
	if err == nil {
		cmd := n.Command(os.Args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), roleEnv+"=tests"), os.Stdout, os.Stderr
		err = cmd.Run()
	}
	if err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

// client runs one command for each line of its input, and prints one line.
func client() {
	var conn net.Conn
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		command, argument, _ := strings.Cut(lines.Text(), " ")
		var err error
		switch command {
		case "become":
			err = syscall.Setuid(nobody)
		case "lock":
			var fd int
			if fd, err = unix.Open(argument, unix.O_CREAT|unix.O_RDWR, 0o644); err == nil {
				err = unix.FcntlFlock(uintptr(fd), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
			}
		case "dial":
			if conn, err = net.Dial("tcp", argument); err != nil {
				break
			}
			fallthrough
		case "send":
			if _, err = conn.Write([]byte{0}); err != nil {
				break
			}
			fallthrough
		case "wait":
			var line string
			if line, err = bufio.NewReader(conn).ReadString('\n'); err == nil {
				fmt.Print(line)
				continue
			}
		}
		if errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, unix.EPIPE) {
			fmt.Println("reset")
		} else {
			fmt.Println(err)
		}
	}
}

type process struct {
	t   *testing.T
	pid int
	in  io.Writer
	out *os.File
}

func start(t *testing.T) *process {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleEnv+"=client")
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return &process{t, cmd.Process.Pid, in, out.(*os.File)}
}

func (p *process) expect(command, want string) {
	p.t.Helper()
	fmt.Fprintln(p.in, command)
	p.out.SetReadDeadline(time.Now().Add(patience))
	if got, err := bufio.NewReader(p.out).ReadString('\n'); got != want+"\n" {
		p.t.Fatalf("%s: got %q (%v), want %q", command, got, err, want)
	}
}

var must = stand.Must

// serve responds to each byte with a name.
func serve(t *testing.T, l net.Listener, name string) {
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				for {
					if _, err := c.Read(make([]byte, 1)); err != nil {
						return
					}
					fmt.Fprintln(c, name)
				}
			}()
		}
	}()
}

func find(t *testing.T, pid int) *redirect.Process {
	proc, err := os.OpenRoot("/proc")
	must(t, err)
	t.Cleanup(func() { proc.Close() })
	p, err := redirect.FindProcess(proc, pid)
	must(t, err)
	return p
}

func rules(t *testing.T) string {
	out, err := exec.Command("nft", "list", "ruleset").CombinedOutput()
	must(t, err)
	return string(out)
}

func TestRedirect(t *testing.T) {
	stand.Tier(t, stand.CI)
	for _, host := range []string{"192.0.2.1", "[2001:db8::1]"} {
		t.Run(host, func(t *testing.T) {
			server, err := net.Listen("tcp", host+":0")
			must(t, err)
			serve(t, server, "server")
			to := netip.MustParseAddrPort(server.Addr().String())
			dial := "dial " + to.String()
			broker, sameUser, otherUser := start(t), start(t), start(t)
			broker.expect("become", "<nil>")
			sameUser.expect("become", "<nil>")
			for _, p := range []*process{broker, sameUser, otherUser} {
				p.expect(dial, "server")
			}

			table, err := redirect.Open("test")
			must(t, err)
			defer table.Close()
			var chosen atomic.Pointer[redirect.Process]
			chosen.Store(find(t, broker.pid))
			l, err := redirect.Listen(to, chosen.Load)
			must(t, err)
			serve(t, l, "listener")
			must(t, table.Route([]*redirect.Listener{l}))
			must(t, table.Renew(chosen.Load().UID, time.Hour))
			broker.expect("send", "server")

			// Only the connection of the process is reset, and only its next one is accepted.
			sockets, err := redirect.SocketsTo(to.Port())
			must(t, err)
			owned, err := chosen.Load().Owned(sockets...)
			if err != nil || len(sockets) != 3 || len(owned) != 1 {
				t.Fatalf("it owns %v of %v (%v), want one of three", owned, sockets, err)
			}
			must(t, table.Reset(owned))
			broker.expect("send", "reset")
			broker.expect(dial, "listener")
			for _, p := range []*process{sameUser, otherUser} {
				p.expect("send", "server")
				p.expect("dial "+l.Addr().String(), "reset")
				p.expect(dial, "server")
			}

			// Nobody renews, as in a frozen process: a peer that sends nothing is reset too.
			must(t, table.Renew(nobody, 100*time.Millisecond))
			broker.expect("wait", "reset")
			broker.expect(dial, "server")
			otherUser.expect("send", "server")

			table.Close()
			if left := rules(t); left != "" {
				t.Errorf("rules are left:\n%s", left)
			}
		})
	}
}

// This process has the redirected user, and its dials must not return to it.
func TestOwnSocketsAreExempt(t *testing.T) {
	stand.Tier(t, stand.CI)
	server, err := net.Listen("tcp", "192.0.2.1:0")
	must(t, err)
	serve(t, server, "server")
	table, err := redirect.Open("test")
	must(t, err)
	defer table.Close()
	self := find(t, os.Getpid())
	l, err := redirect.Listen(netip.MustParseAddrPort(server.Addr().String()), func() *redirect.Process { return self })
	must(t, err)
	serve(t, l, "listener")
	must(t, table.Route([]*redirect.Listener{l}))
	must(t, table.Renew(self.UID, time.Hour))
	for want, dial := range map[string]func() (net.Conn, error){
		"server\n": func() (net.Conn, error) {
			return redirect.Dial(t.Context(), netip.MustParseAddrPort(server.Addr().String()))
		},
		"listener\n": func() (net.Conn, error) { return net.Dial("tcp", server.Addr().String()) },
	} {
		c, err := dial()
		must(t, err)
		c.SetDeadline(time.Now().Add(patience))
		c.Write([]byte{0})
		if got, err := bufio.NewReader(c).ReadString('\n'); got != want {
			t.Errorf("got %q (%v), want %q", got, err, want)
		}
		c.Close()
	}
}

func TestTableInUse(t *testing.T) {
	stand.Tier(t, stand.CI)
	table, err := redirect.Open("test")
	must(t, err)
	defer table.Close()
	before := rules(t)
	if _, err := redirect.Open("test"); !errors.Is(err, redirect.ErrInUse) {
		t.Errorf("got %v, want %v", err, redirect.ErrInUse)
	}
	if after := rules(t); after != before || !strings.Contains(after, "flags owner") {
		t.Errorf("the rules were\n%s\nand are\n%s", before, after)
	}
}

func TestLockHolder(t *testing.T) {
	stand.Tier(t, stand.CI)
	file, p := filepath.Join(t.TempDir(), ".lock"), start(t)
	expect := func(want int) {
		t.Helper()
		if got, err := redirect.LockHolder(file); got != want || err != nil {
			t.Errorf("got %d (%v), want %d", got, err, want)
		}
	}
	expect(0)
	must(t, os.WriteFile(file, nil, 0o644))
	expect(0)
	p.expect("lock "+file, "<nil>")
	expect(p.pid)
}
