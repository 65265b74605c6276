// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"strings"
	"testing"
)

func parseConnectTo(mapping string) (*Config, error) {
	return Parse("f", []byte("monitor: {}\nupstream: {bootstrap_servers: a:1, connect_to: "+mapping+"}"))
}

func TestConnectTo(t *testing.T) {
	c, err := parseConnectTo(`{"Kafka-0:9092": "localhost:1", "[::1]:9092": "[::1]:2"}`)
	if err != nil {
		t.Fatal(err)
	}
	for address, want := range map[string]string{
		"kafka-0:9092": "localhost:1",
		"kafka-0:9093": "kafka-0:9093",
		"[::1]:9092":   "[::1]:2",
	} {
		if got := c.Upstream.ConnectTo.Lookup(address); got != want {
			t.Errorf("%s is dialed at %s, want %s", address, got, want)
		}
	}
}

func TestInvalidConnectTo(t *testing.T) {
	for mapping, want := range map[string]string{
		`{kafka: "b:1"}`:               `upstream.connect_to["kafka"]: invalid`,
		`{"kafka:1": b}`:               `upstream.connect_to["kafka:1"]: invalid`,
		`{"k:1": "b:1", "K:1": "b:2"}`: `duplicate address "K:1"`,
		`["a:1=b:1"]`:                  "want a mapping of advertised address",
	} {
		if _, err := parseConnectTo(mapping); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", mapping, err, want)
		}
	}
}
