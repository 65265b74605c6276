// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"encoding"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strings"
	"time"

	"tiergate/codec"
	"tiergate/internal/input/parse"
)

// scalar is a value that a file gives as one piece of text. Implementations are pointers to
// the types of Config.
type scalar interface {
	// parse sets the value. Its error follows `invalid <kind> "<text>": `.
	parse(text string) error
	// kind is the word for such a value in an error, such as duration.
	kind() string
	// wanted is the accepted form, as it follows "want ".
	wanted() string
}

// option is a value whose type belongs to the package that it configures. The error of UnmarshalText
// must be "want" and the accepted form.
type option struct{ encoding.TextUnmarshaler }

func (o option) parse(text string) (err error) {
	for _, name := range parse.Spellings(text) {
		if err = o.UnmarshalText([]byte(name)); err == nil {
			break
		}
	}
	return err
}

func (option) kind() string { return "value" }

func (o option) wanted() string { return strings.TrimPrefix(o.UnmarshalText(nil).Error(), "want ") }

// scalarOf returns the scalar at target, a pointer; nil if it is none.
func scalarOf(target any) scalar {
	switch target := target.(type) {
	case scalar:
		return target
	case encoding.TextUnmarshaler:
		return option{target}
	}
	return nil
}

// maxFrameSize is the largest value of the size field of a Kafka frame, an INT32.
const maxFrameSize = math.MaxInt32

// A larger time or size counts as one of these, which are as good as no limit. People write the largest integer to mean
// that, and the sums and multiples that tiergate computes from a key must not overflow.
const (
	longestDuration = 10 * 365 * 24 * time.Hour
	largestSize     = 1 << 50
)

const (
	wantHostPort     = `host:port, e.g. "kafka-0:9092"`
	wantPortRange    = `one range host:first-last, one port per node, e.g. "127.0.0.1:9200-9209"`
	wantHost         = `the host that clients connect to, e.g. kafka.example.com`
	wantDuration     = `a positive value with a unit, e.g. 500ms, 10s or 5m`
	wantSize         = `a number of bytes, plain or with KiB, MiB or GiB, e.g. 33554432 or 32MiB`
	wantPositiveSize = `a positive number of bytes, plain or with KiB, MiB or GiB, e.g. 33554432 or 32MiB`
	wantName         = `at most 64 letters, digits, ".", "_" and "-"`
	wantFile         = `a file name, absolute or relative to the directory of this file`
	wantCertFile     = `a PEM file with the certificate, followed by its intermediates, or a key store (PKCS #12, JKS)`
	wantKeyFile      = `a PEM file with the private key of the certificate`
	wantText         = `text that is not empty`
	wantEnv          = `the name of an environment variable, e.g. KAFKA_PASSWORD, not the password itself`
	wantSecret       = `the name of a file that contains the password, not the password itself`
	wantPattern      = `a topic name, in which * stands for any text and ? for any character, e.g. "orders-*"`
	wantTopic        = `at most 249 letters, digits, ".", "_" and "-"`
)

func (*HostPort) kind() string { return "address" }

func (*HostPort) wanted() string { return wantHostPort }

func (a *HostPort) parse(text string) error {
	host, port, err := parse.Address(text)
	if err == nil {
		*a = HostPort{Host: host, Port: port}
	}
	return parse.Explain(err, wantHostPort)
}

func (*PortRange) kind() string { return "port range" }

func (*PortRange) wanted() string { return wantPortRange }

func (r *PortRange) parse(text string) error {
	host, first, last, err := parse.PortRange(text)
	if err != nil {
		return parse.Explain(err, wantPortRange)
	}
	if first > last {
		return fmt.Errorf("the range is reversed; want %s", PortRange{Host: host, First: last, Last: first})
	}
	*r = PortRange{Host: host, First: first, Last: last}
	return nil
}

func (*Host) kind() string { return "host" }

func (*Host) wanted() string { return wantHost }

func (h *Host) parse(text string) error {
	if text = strings.TrimSpace(text); text == "" {
		return fmt.Errorf("want %s", wantHost)
	}
	if strings.Contains(text, "://") {
		return fmt.Errorf("found a scheme; want %s", wantHost)
	}
	bare := text
	if inner, ok := strings.CutPrefix(text, "["); ok {
		if inner, ok = strings.CutSuffix(inner, "]"); ok && strings.Contains(inner, ":") {
			bare = inner
		}
	}
	if addr, err := netip.ParseAddr(bare); err == nil {
		if addr.Zone() != "" {
			return fmt.Errorf("zone %q has no meaning on other machines; want %s", addr.Zone(), wantHost)
		}
		*h = Host(bare)
		return nil
	}
	if _, _, err := net.SplitHostPort(text); err == nil {
		return fmt.Errorf("found a port; want %s (the ports are those of nodes)", wantHost)
	}
	if text == "*" {
		*h = Host(text) // validate rejects every wildcard with one text
		return nil
	}
	if err := parse.Host(text); err != nil {
		return fmt.Errorf("%w; want %s", err, wantHost)
	}
	*h = Host(text)
	return nil
}

// isWildcard reports whether host means every interface, or nothing, so that nobody can connect
// to it.
func isWildcard(host string) bool {
	if host == "*" {
		return true
	}
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.WithZone("").Unmap().IsUnspecified()
}

func (*Name) kind() string { return "name" }

func (*Name) wanted() string { return wantName }

func (n *Name) parse(text string) error {
	if !codec.IsTopicName(text) || len(text) > 64 {
		return fmt.Errorf("want %s", wantName)
	}
	*n = Name(text)
	return nil
}

func (*TopicName) kind() string { return "topic name" }

func (*TopicName) wanted() string { return wantTopic }

// parse makes the checks of org.apache.kafka.common.internals.Topic.validate.
func (n *TopicName) parse(text string) error {
	if !codec.IsTopicName(text) || text == "." || text == ".." {
		return fmt.Errorf("want %s", wantTopic)
	}
	*n = TopicName(text)
	return nil
}

func (*TopicPattern) kind() string { return "topic pattern" }

func (*TopicPattern) wanted() string { return wantPattern }

func (p *TopicPattern) parse(text string) error {
	if !codec.IsTopicName(strings.NewReplacer("*", "a", "?", "a").Replace(text)) {
		return fmt.Errorf("want %s", wantPattern)
	}
	*p = TopicPattern(text)
	return nil
}

func (*Duration) kind() string { return "duration" }

func (*Duration) wanted() string { return wantDuration }

func (d *Duration) parse(text string) error {
	parsed, err := parse.Duration(text)
	if err == nil {
		*d = Duration(min(parsed, longestDuration))
	} else if meansNoLimit(text) {
		err = errors.New("this time cannot be turned off")
	}
	return parse.Explain(err, wantDuration)
}

func (*Size) kind() string { return "size" }

func (*Size) wanted() string { return wantSize }

func (s *Size) parse(text string) error {
	parsed, err := parse.Size(text)
	if err == nil {
		*s = Size(min(parsed, largestSize))
	}
	return parse.Explain(err, wantSize)
}

// UnmarshalText accepts the constants, and warning.
func (l *LogLevel) UnmarshalText(text []byte) error {
	if string(text) == "warning" {
		text = []byte(LogLevelWarn)
	}
	return codec.ParseName(l, text, LogLevelDebug, LogLevelInfo, LogLevelWarn, LogLevelError)
}

// UnmarshalText accepts the constants.
func (f *LogFormat) UnmarshalText(text []byte) error {
	return codec.ParseName(f, text, LogFormatText, LogFormatJSON)
}
