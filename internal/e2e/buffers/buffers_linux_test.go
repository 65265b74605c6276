// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package buffers

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tiergate/internal/netns"
	"tiergate/loadtest/gate"
	"tiergate/loadtest/raw"
)

var (
	rounds   = flag.Int("rounds", 0, "rounds of consumers that pause; 0 skips all")
	baseline = flag.String("baseline", "", "a tiergate to compare CPU time and throughput with; default: this one without the limit")
	limits   = flag.String("limits", "{}", "the limits of this tiergate's configuration")
)

const (
	consumers = 60
	pause     = 6 * time.Second
	// inNamespace is set in the process that runs the tests.
	inNamespace = "TIERGATE_TEST_IN_NAMESPACE"
)

func TestMain(m *testing.M) {
	raw.Main()
	if flag.Parse(); *rounds == 0 || os.Getenv(inNamespace) != "" {
		m.Run()
		return
	}
	cmd := must(netns.New()).Command(os.Args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inNamespace+"=1"), os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func output(t *testing.T, words ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", words, err, out)
	}
	return string(out)
}

func thisBuild(t *testing.T) string {
	if *rounds == 0 {
		t.Skip("needs -rounds")
	}
	return must(gate.Binary(t.Context(), t.TempDir()))
}

// startGate starts a tiergate with a direct listener for each port of routes.
func startGate(t *testing.T, binary, limits string, routes map[int]string) *gate.Gate {
	bootstrap, address, err := raw.StartServer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(bootstrap.Kill)
	config := fmt.Sprintf("upstream: {bootstrap_servers: [%q]}\nlimits: %s\nlisteners:\n- name: clients\n  direct:\n", address, limits)
	for port, broker := range routes {
		config += fmt.Sprintf("    \"0.0.0.0:%d\": %q\n", port, broker)
	}
	g := must(gate.Start(t.Context(), gate.Options{Binary: binary, Folder: t.TempDir(), Config: config}))
	t.Cleanup(g.Kill)
	return g
}

func dial(host string, port int) net.Conn {
	c := must(net.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(port))))
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	return c
}

var skmem = regexp.MustCompile(`skmem:\(r(\d+),rb\d+,t\d+,tb\d+,f(\d+),w(\d+),`)

// socketMiB returns the memory of the namespace's sockets that match a filter of ss.
func socketMiB(t *testing.T, filter string) (mib float64) {
	for _, socket := range skmem.FindAllStringSubmatch(output(t, "ss", "-tnm", filter), -1) {
		for _, bytes := range socket[1:] {
			mib += must(strconv.ParseFloat(bytes, 64)) / (1 << 20)
		}
	}
	return mib
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// Consumers request a large response each, pause, and then read it, one after the other.
func TestConsumersThatPause(t *testing.T) {
	binary, broker := thisBuild(t), startBroker(t)
	startGate(t, binary, *limits, map[int]string{9001: near + ":" + broker})
	relay := gate.Relay{Program: gate.HAProxy, Listen: near + ":9002", Broker: near + ":" + broker, Threads: 2, Folder: t.TempDir(), Stderr: os.Stderr}
	relay.Work.Small = true // its defaults, with which its sockets need less than with splice
	t.Cleanup(must(relay.Start(t.Context())).Kill)
	var memory, seconds [2][]float64
	for round := range *rounds {
		for i, name := range []string{"tiergate", "HAProxy"} {
			began, conns := time.Now(), make([]net.Conn, consumers)
			for n := range conns {
				conns[n] = dial(near, 9001+i)
				must(conns[n].Write(fetch()))
			}
			<-time.After(pause)
			all, own := socketMiB(t, ""), socketMiB(t, fmt.Sprintf("sport = :%d or dport = :%s", 9001+i, broker))
			for _, c := range conns {
				_, size, err := discard(c)
				if err = errors.Join(err, c.Close()); err != nil || size < frameSize {
					t.Fatalf("%s: a response of %d bytes, %v", name, size, err)
				}
			}
			memory[i], seconds[i] = append(memory[i], all), append(seconds[i], time.Since(began).Seconds())
			t.Logf("round %2d %-8s  all sockets %4.0f MiB, the proxy's %4.0f MiB, %.1f s", round+1, name, all, own, seconds[i][round])
		}
	}
	ratio := median(memory[0]) / median(memory[1])
	t.Logf("socket memory: %.2f times HAProxy's; the longest round: %.2f times HAProxy's median", ratio, slices.Max(seconds[0])/median(seconds[1]))
	if ratio > 1.3 {
		t.Error("want at most 1.3 times the socket memory")
	}
}

// cpuSeconds returns the CPU time of a process's threads.
func cpuSeconds(pid int) (seconds float64) {
	for _, thread := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))) {
		seconds += must(strconv.ParseFloat(strings.Fields(string(must(os.ReadFile(thread))))[0], 64)) / 1e9
	}
	return seconds
}

// One connection moves large frames, through this build and through the baseline.
func TestCostOfTheLimit(t *testing.T) {
	binary, broker := thisBuild(t), startBroker(t)
	mirror(t)
	other, otherLimits := *baseline, "{}"
	if other == "" {
		other, otherLimits = binary, "{max_socket_buffer_bytes: 0}"
	}
	routes := func(first int) map[int]string {
		return map[int]string{first: near + ":" + broker, first + 1: far + ":" + broker}
	}
	gates := [2]*gate.Gate{startGate(t, binary, *limits, routes(9010)), startGate(t, other, otherLimits, routes(9020))}
	for _, way := range []struct {
		name, host string
		route      int
	}{{"loopback", near, 0}, {"far broker", near, 1}, {"far client", far, 0}} {
		for i, request := range [][]byte{fetch(), produce()} {
			t.Run(way.name+"/"+[]string{"Fetch", "Produce"}[i], func(t *testing.T) {
				compare(t, gates, [2]net.Conn{dial(way.host, 9010+way.route), dial(way.host, 9020+way.route)}, request)
			})
		}
	}
}

// compare lets two builds take turns, one exchange each, and logs their medians. On one machine, the process
// that opens a window also pays for sending the bytes that waited, so the CPU time of all is logged too.
func compare(t *testing.T, gates [2]*gate.Gate, conns [2]net.Conn, request []byte) {
	const lasts, gb = 8 * time.Second, frameSize / 1e9
	var rate, cpu, all [2][]float64
	for end := time.Now().Add(lasts); time.Now().Before(end); {
		for n, c := range conns {
			before, peers, began := cpuSeconds(gates[n].Process().PID()), cpuSeconds(os.Getpid()), time.Now()
			must(c.Write(request))
			if _, _, err := discard(c); err != nil {
				t.Fatal(err)
			}
			rate[n] = append(rate[n], 1000*gb/time.Since(began).Seconds())
			used := cpuSeconds(gates[n].Process().PID()) - before
			cpu[n], all[n] = append(cpu[n], used/gb), append(all[n], (used+cpuSeconds(os.Getpid())-peers)/gb)
		}
	}
	t.Logf("%5.0f MB/s, baseline %5.0f; %.3f s of CPU time per GB, baseline %.3f; with broker and client %.3f, baseline %.3f",
		median(rate[0]), median(rate[1]), median(cpu[0]), median(cpu[1]), median(all[0]), median(all[1]))
	_ = errors.Join(conns[0].Close(), conns[1].Close())
}
