// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/fixture"
)

// step is a command of a console block, with the output that the page shows for it.
type step struct{ command, output string }

func stepsOf(page string) []step {
	var steps []step
	for _, block := range strings.Split(page, "```console\n")[1:] {
		block, _, _ = strings.Cut(block, "```")
		for line := range strings.Lines(block) {
			if command, isCommand := strings.CutPrefix(line, "$ "); isCommand {
				steps = append(steps, step{command: strings.TrimSpace(command)})
			} else {
				steps[len(steps)-1].output += line
			}
		}
	}
	return steps
}

// shows reports whether a program's output is what a page shows. Three dots stand for any text, and
// the width of columns does not count.
func shows(shown, output string) bool {
	squeeze := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	var parts []string
	for part := range strings.SplitSeq(shown, "...") {
		parts = append(parts, regexp.QuoteMeta(squeeze(part)))
	}
	pattern := strings.Join(parts, ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(squeeze(output))
}

// terminal runs the commands of one page, against a simulated cluster and on free ports.
type terminal struct {
	t        *testing.T
	dir, bin string
	// real replaces the addresses of the page by those of the test.
	real *strings.Replacer
	// ports are the flags that make serve -b and init use the test's ports.
	ports, admin string
}

func newTerminal(t *testing.T, bin string) *terminal {
	t.Helper()
	cluster, err := sim.New(sim.Options{
		Brokers: 3, Version: sim.Kafka41, Topics: sim.SampleTopics(), SystemRemoteStorage: codec.RemoteStorageEnabled,
	})
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, cluster.Close)
	if err := cluster.MoveLeader("orders", 0, 1); err != nil { // as on the pages
		t.Fatal(err)
	}
	ports, err := kafka.FreePorts(10)
	if err != nil {
		t.Fatal(err)
	}
	port := func(i int) string { return strconv.Itoa(ports[i]) }
	admin := "127.0.0.1:" + port(9)
	return &terminal{
		t: t, dir: builtClone(t, bin), bin: bin, admin: admin, ports: fmt.Sprintf("--port %s --admin %s ", port(0), admin),
		real: strings.NewReplacer("kafka-0:9092", cluster.Addresses()[0], "kafka-1:9092", cluster.Addresses()[1], "kafka-2:9092", cluster.Addresses()[2],
			":9192", ":"+port(0), ":9193", ":"+port(1), "-9200", "-"+port(8), ":9644", ":"+port(9)),
	}
}

// builtClone returns a directory in which make finds its files, and the programs of bin.
func builtClone(t *testing.T, bin string) string {
	t.Helper()
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, target := range map[string]string{"bin": bin, "Makefile": root + "/Makefile", "mk": root + "/mk", "deploy": root + "/deploy"} {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// run runs a step. `tiergate serve` goes on until the test ends, as in a terminal of its own.
func (m *terminal) run(s step) {
	t := m.t
	line := regexp.MustCompile(`^tiergate (serve|init) -b`).ReplaceAllString(m.real.Replace(s.command), "tiergate $1 "+m.ports+"-b")
	line = strings.Replace(line, "make demo", "make --assume-old=build demo", 1) // The test has built the programs.
	// offsets prints this heading only in a terminal.
	if strings.Contains(s.output, "PENDING FROM") {
		if runtime.GOOS != "linux" {
			t.Skip("needs the program script of util-linux")
		}
		need(t, "script")
		line = fmt.Sprintf("script --quiet --return --command 'stty cols 120 rows 50 && %s' /dev/null", line)
	}
	want := m.real.Replace(s.output)
	stdout, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	if err != nil {
		t.Fatal(err)
	}
	defer stdout.Close()
	output := func() string {
		text, _ := os.ReadFile(stdout.Name())
		return string(text)
	}
	cmd := exec.Command("sh", "-c", "exec "+line)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "PATH="+m.bin+":"+os.Getenv("PATH"))
	cmd.Stdout = stdout
	cmd.Stderr = t.Output()
	if !strings.HasPrefix(line, "tiergate serve") {
		if err := cmd.Run(); err != nil || !shows(want, output()) {
			t.Fatalf("%s: %v. It prints\n%sand the page shows\n%s", line, err, output(), want)
		}
		return
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	fixture.Await(t, line+" prints\n"+want, func() bool { return shows(want, output()) && m.ready() })
}

func (m *terminal) ready() bool {
	resp, err := http.Get("http://" + m.admin + "/readyz")
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// The first pages that a user reads show what the programs really print.
func TestTranscriptsOfPages(t *testing.T) {
	need(t, "make")
	bin := buildPrograms(t)
	for _, name := range []string{"README.md", "docs/getting-started.md"} {
		t.Run(name, func(t *testing.T) {
			page, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			steps := stepsOf(string(page))
			if len(steps) < 3 {
				t.Fatalf("the page has only %d commands with output", len(steps))
			}
			m := newTerminal(t, bin)
			for _, s := range steps {
				m.run(s)
			}
		})
	}
}

func TestShows(t *testing.T) {
	const output = "A  B\n1  2\n3  4\n"
	for shown, want := range map[string]bool{"A B\n1 2\n3 4": true, "A B\n...\n3 4": true, "A B\n1 2": false, "...\n1 3\n...": false, "": false} {
		if got := shows(shown, output); got != want {
			t.Errorf("shows(%q) = %t, want %t", shown, got, want)
		}
	}
}
