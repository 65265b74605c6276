// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/loadtest/rig/sim"
)

// The file of init names three brokers, so that it still works when the one of -b is down.
func TestInitNamesSeveralBrokers(t *testing.T) {
	at := startSim(t, sim.Options{Brokers: 4}).Addresses()
	single := startSim(t, sim.Options{Brokers: 1}).Addresses()[0]
	alias := func(address string) string {
		_, port, _ := net.SplitHostPort(address)
		return "localhost:" + port
	}
	for _, c := range []struct{ given, added []string }{
		{[]string{at[1]}, []string{at[0], at[2]}},
		{[]string{at[3], at[0]}, []string{at[1]}},
		{at[1:], nil},
		{[]string{alias(at[0])}, at[:3]},
		{[]string{alias(single)}, nil},
	} {
		cfg, err := config.Parse("init.yaml", []byte(wantCommand(t, program.ExitOK, "", "init", "-b", strings.Join(c.given, ","))))
		if err != nil {
			t.Fatal(err)
		}
		if got, want := fmt.Sprint(cfg.Upstream.BootstrapServers), fmt.Sprint(slices.Concat(c.given, c.added)); got != want {
			t.Errorf("-b %v: the bootstrap servers are %s, want %s", c.given, got, want)
		}
	}
}
