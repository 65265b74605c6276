// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"syscall"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/certs"
	"tiergate/cmd/tiergate/output"
	"tiergate/config"
	"tiergate/proxy"
)

// allEndpoints returns every listen address of a configuration.
func allEndpoints(c *config.Config, to clusters, tls *certs.Store, fallbacks *sniFallbacks) []proxy.Endpoint {
	var all []proxy.Endpoint
	for _, one := range to {
		all = append(all, endpoints(c, one.NamedCluster, one.latest, tls, fallbacks)...)
	}
	return all
}

// proxyOptions returns all options except the endpoints.
func proxyOptions(c *config.Config, log *slog.Logger, metrics prometheus.Registerer) proxy.Options {
	pipes := c.Limits.MaxPipes
	if pipes == 0 {
		pipes = -1 // none; 0 means the default
	}
	return proxy.Options{
		MaxRequestBytes:         int32(c.Limits.MaxRequestBytes),  //nolint:gosec // config bounds it by MaxInt32
		MaxResponseBytes:        int32(c.Limits.MaxResponseBytes), //nolint:gosec // config bounds it by MaxInt32
		MaxHeldBytes:            int(c.Limits.MaxHeldBytes),
		MaxUnauthenticatedBytes: int(c.Limits.MaxUnauthenticatedBytes),
		MaxBufferedBytes:        int64(c.Limits.MaxBufferedBytes),
		MaxSessions:             c.Limits.MaxSessions,
		MaxDescriptors:          descriptorLimit(),
		MaxSessionsPerClient:    c.Limits.MaxSessionsPerClient,
		AcceptRate:              c.Limits.AcceptRate,
		IdleTimeout:             time.Duration(c.Limits.IdleTimeout),
		MaxInflight:             c.Limits.MaxInflight,
		MaxPipes:                pipes,
		DialTimeout:             time.Duration(c.Limits.DialTimeout),
		HandshakeTimeout:        time.Duration(c.Limits.HandshakeTimeout),
		MaxHandshakes:           c.Limits.MaxHandshakes,
		MaxPendingConnections:   c.Limits.MaxPendingConnections,
		RemoteStorageTimeout:    time.Duration(c.Limits.RemoteStorageTimeout),
		FirstRequestTimeout:     time.Duration(c.Limits.FirstRequestTimeout),
		ProgressTimeout:         time.Duration(c.Limits.ProgressTimeout),
		LookupTimeout:           time.Duration(c.Limits.LookupTimeout),
		LingerTimeout:           time.Duration(c.Limits.LingerTimeout),
		DrainTimeout:            time.Duration(c.Limits.DrainTimeout),
		Logger:                  log,
		Registerer:              metrics,
	}
}

// descriptorLimit is how many descriptors the process may open, or 0 if that is unknown.
// The Go runtime has raised the soft limit to the hard limit.
func descriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int(min(limit.Cur, 1<<30))
}

func proxyProtocol(p config.ProxyProtocol) proxy.ProxyProtocol {
	switch p {
	case config.ProxyProtocolOptional:
		return proxy.ProxyProtocolOptional
	case config.ProxyProtocolRequired:
		return proxy.ProxyProtocolRequired
	case config.ProxyProtocolOff:
	}
	return proxy.ProxyProtocolOff
}

func sendProxy(p config.SendProxyProtocol) proxy.SendProxy {
	switch p {
	case config.SendProxyProtocolV1:
		return proxy.SendProxyV1
	case config.SendProxyProtocolV2:
		return proxy.SendProxyV2
	case config.SendProxyProtocolOff:
	}
	return proxy.SendProxyOff
}

func nodeName(nodeID int32) string { return fmt.Sprintf("node %d", nodeID) }

func texts(addresses []config.HostPort) []string {
	list := make([]string, len(addresses))
	for i, a := range addresses {
		list[i] = a.String()
	}
	return list
}

func newLogger(format config.LogFormat, level slog.Leveler, w io.Writer) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level}
	if format == config.LogFormatJSON {
		return slog.New(slog.NewJSONHandler(escapedJSON{w}, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// escapedJSON escapes the control characters that JSON allows in strings, and that terminals obey.
type escapedJSON struct{ to io.Writer }

// Write takes one line of slog's JSON handler, which is valid UTF-8.
func (e escapedJSON) Write(line []byte) (int, error) {
	out := make([]byte, 0, len(line))
	for _, r := range string(line) {
		if r == '\n' || strconv.IsGraphic(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	if _, err := e.to.Write(out); err != nil {
		return 0, err
	}
	return len(line), nil
}

// newQueuedLogger logs to a queue. The queue reports dropped lines in the same format.
func newQueuedLogger(format config.LogFormat, level slog.Leveler, queue *output.Queue) *slog.Logger {
	queue.ReportWith(func(gap output.Gap) []byte {
		var line bytes.Buffer
		newLogger(format, level, &line).Error("log lines were dropped: the reader of standard error is too slow, or writing failed",
			"lines", gap.Lines, "since", gap.Since.Format(time.RFC3339Nano))
		return line.Bytes()
	})
	return newLogger(format, level, queue)
}

// droppedLines is the metric for lines that a queue dropped.
func droppedLines(queue *output.Queue) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Namespace: "tiergate", Name: "log_lines_dropped_total",
		Help: "Log lines that were dropped because the reader of standard error was too slow, or writing failed.",
	}, func() float64 { return float64(queue.Dropped()) })
}

func logLevel(l config.LogLevel) slog.Level {
	switch l {
	case config.LogLevelDebug:
		return slog.LevelDebug
	case config.LogLevelWarn:
		return slog.LevelWarn
	case config.LogLevelError:
		return slog.LevelError
	case config.LogLevelInfo:
	}
	return slog.LevelInfo
}

// explainListen adds the remedy to an error of a failed listen.
func explainListen(err error) error {
	address := "the address"
	port := "PORT"
	var op *net.OpError
	if errors.As(err, &op) && op.Addr != nil {
		address = op.Addr.String()
		if _, p, splitErr := net.SplitHostPort(address); splitErr == nil {
			port = p
		}
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w\n%s is in use by another tiergate, by another program, or by an outgoing connection if the port is "+
			"in net.ipv4.ip_local_port_range. Find it with \"ss -tanp 'sport = :%s'\". Stop it, or configure another port", err, address, port)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%w\nPorts below 1024 need root: configure another port, or give the binary the capability CAP_NET_BIND_SERVICE", err)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w\nNo interface of this machine has the address %s: listen on one of its addresses, or on all with 0.0.0.0 or [::]. "+
			"To set the address that is advertised to clients, use advertised_host", err, address)
	}
	return err
}
