// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clients

import (
	"slices"
	"strings"
	"testing"
)

// Every client has its version in the file of its language, and two of one package differ.
func TestAll(t *testing.T) {
	all, err := All()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, c := range all {
		names = append(names, c.Name+" "+c.Version)
	}
	for _, want := range []string{"kafka-clients 3.9.1", "kafka-python 2.0.3", "github.com/IBM/sarama 1.", "kafkajs 2.", "rskafka 0.", "connect-mirror 4."} {
		if !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, want) }) {
			t.Errorf("%q is not among %q", want, names)
		}
	}
	if slices.Sort(names); len(slices.Compact(names)) != len(all) {
		t.Errorf("a client occurs twice: %q", names)
	}
}

func TestEnvironment(t *testing.T) {
	e := Environment{Nodes: []int32{1, 2}, GroupProtocols: []string{"classic", "share"}, SecurityProtocol: "SSL"}
	got, want := e.variables(), []string{"NODES=1,2", "GROUP_PROTOCOLS=classic,share", "SECURITY_PROTOCOL=SSL"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if none := (Environment{}).variables(); none != nil {
		t.Errorf("the zero value sets %q", none)
	}
}
