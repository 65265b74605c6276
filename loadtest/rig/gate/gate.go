// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package gate runs tiergate as its users do: as a process with a configuration file, whose admin port reports when it
// is ready. It uses none of tiergate's internals. It also runs the proxies that tiergate is compared with.
package gate

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/loadtest/rig/kafka"
)

// Options configure a Gate.
type Options struct {
	// Binary is the program; see Binary.
	Binary string
	// Folder is where tiergate.yaml and the log are written.
	Folder string
	// Config is the configuration without the block admin.
	Config string
	// Admin is the address of the admin server. Default: a free port of 127.0.0.1.
	Admin string
	// Control allows the admin server's pages that change or inspect the process, such as
	// /debug/pprof/.
	Control bool
	// Log is the name of the log in Folder. Default: tiergate.log.
	Log string
	// Stderr takes what the process writes to standard error, instead of the log.
	Stderr *os.File
	// Env are environment variables beside this process's own.
	Env []string
	// MaxFiles is the limit of open files (ulimit -n). Default: that of this process.
	MaxFiles int
}

// Gate is a tiergate process, which can be stopped and started again with the same configuration. Only Get and Metric
// may be called concurrently.
type Gate struct {
	options Options
	process *kafka.Process
}

// New writes the configuration. It starts nothing.
func New(o Options) (*Gate, error) {
	if o.Admin == "" {
		ports, err := kafka.FreePorts(1)
		if err != nil {
			return nil, err
		}
		o.Admin = kafka.Loopback(ports[0])
	}
	if o.Log == "" {
		o.Log = "tiergate.log"
	}
	g := &Gate{options: o}
	return g, g.Configure(o.Config)
}

// Configure replaces Options.Config in the file. It applies from the next start or Reload on.
func (g *Gate) Configure(config string) error {
	return os.WriteFile(g.ConfigPath(), fmt.Appendf(nil, "%sadmin:\n  address: %q\n  control: %t\n", config, g.options.Admin, g.options.Control), 0o600)
}

// Reload returns when the process uses the configuration in its file. It needs Options.Control.
func (g *Gate) Reload(ctx context.Context) error {
	_, err := request(ctx, http.MethodPost, "http://"+g.options.Admin+"/reload")
	return err
}

// Start is New and Gate.Start. The caller must stop or kill the process.
func Start(ctx context.Context, o Options) (*Gate, error) {
	g, err := New(o)
	if err == nil {
		err = g.Start(ctx)
	}
	if err != nil {
		return nil, err
	}
	return g, nil
}

// ConfigPath is the configuration file.
func (g *Gate) ConfigPath() string { return filepath.Join(g.options.Folder, "tiergate.yaml") }

// AdminAddress is host:port of the admin server.
func (g *Gate) AdminAddress() string { return g.options.Admin }

// LogPath is the file that the process logs to, over all its runs.
func (g *Gate) LogPath() string { return filepath.Join(g.options.Folder, g.options.Log) }

// Process returns the process that was started last, or nil before the first start.
func (g *Gate) Process() *kafka.Process { return g.process }

// Start starts the process and waits until it is ready. A process that does not become
// ready is killed; the error has the end of its log.
func (g *Gate) Start(ctx context.Context) error {
	if err := g.Launch(); err != nil {
		return err
	}
	if err := g.AwaitReady(ctx, kafka.WaitTimeout); err != nil {
		g.process.Kill()
		return fmt.Errorf("%w; it said:\n%s", err, g.LogTail())
	}
	return nil
}

// Launch starts the process and returns at once.
func (g *Gate) Launch() error {
	log, err := os.OpenFile(g.LogPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own descriptor
	command := []string{g.options.Binary, "serve", "--config", g.ConfigPath()}
	if n := g.options.MaxFiles; n > 0 {
		command = append([]string{"sh", "-c", `ulimit -n "$0" && exec "$@"`, strconv.Itoa(n)}, command...)
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), g.options.Env...)
	cmd.Stdout, cmd.Stderr = log, log
	if g.options.Stderr != nil {
		cmd.Stderr = g.options.Stderr
	}
	if g.process, err = kafka.StartProcess(cmd); err != nil {
		return fmt.Errorf("start tiergate: %w", err)
	}
	return nil
}

// AwaitReady waits until /readyz says 200, for a limited time.
func (g *Gate) AwaitReady(ctx context.Context, limit time.Duration) error {
	return g.process.AwaitReady(ctx, limit, "/readyz of tiergate", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		_, err := g.Get(ctx, "/readyz")
		return err
	})
}

// client opens a new connection for each request, so that it never uses one that a restart of tiergate has closed.
var client = http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// Get returns a page of the admin server. A status other than 200 is an error.
func (g *Gate) Get(ctx context.Context, path string) (string, error) {
	return Get(ctx, "http://"+g.options.Admin+path)
}

// Get returns a page of any server.
func Get(ctx context.Context, url string) (string, error) {
	return request(ctx, http.MethodGet, url)
}

func request(ctx context.Context, method, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

// Series returns the series of a page in Prometheus' text format: the name with its labels, and
// the value.
func Series(page string) iter.Seq2[string, float64] {
	return func(yield func(string, float64) bool) {
		for line := range strings.Lines(page) {
			line = strings.TrimSpace(line)
			space := strings.LastIndexByte(line, ' ')
			if space < 0 || line[0] == '#' {
				continue
			}
			if value, err := strconv.ParseFloat(line[space+1:], 64); err == nil && !yield(line[:space], value) {
				return
			}
		}
	}
}

// Metric returns the sum of all series of a metric that have all of the given labels, or 0 if there is no such series.
// A label is written as in `mode="splice"`.
func (g *Gate) Metric(ctx context.Context, name string, labels ...string) (float64, error) {
	page, err := g.Get(ctx, "/metrics")
	if err != nil {
		return 0, err
	}
	sum := 0.0
	for series, value := range Series(page) {
		rest, found := strings.CutPrefix(series, name)
		if !found || rest != "" && rest[0] != '{' {
			continue
		}
		if !slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(rest, label) }) {
			sum += value
		}
	}
	return sum, nil
}

// LogTail is the end of the log.
func (g *Gate) LogTail() string { return Tail(g.LogPath(), 16<<10) }

// Tail returns the last n bytes of a log, or why it cannot be read.
func Tail(path string, n int) string {
	log, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(log[max(0, len(log)-n):]))
}

// Stop ends the process with SIGTERM, as a supervisor does. An exit code other than 0 is an error.
func (g *Gate) Stop() error {
	if err := g.process.Terminate(context.Background()); err != nil {
		return err
	}
	if err := g.process.Err(); err != nil {
		return fmt.Errorf("tiergate after SIGTERM: %w", err)
	}
	return nil
}

// Kill ends the process at once.
func (g *Gate) Kill() { g.process.Kill() }
