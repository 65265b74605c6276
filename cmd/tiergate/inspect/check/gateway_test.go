// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"testing"

	"tiergate/codec"
)

// An entry that the broker completes at its start shows neither a gateway nor a bypass.
func TestOwnListeners(t *testing.T) {
	f := func(entry, host string, has, mayHave bool) {
		t.Helper()
		own, address := ownListeners{"INTERNAL://other:9091", entry}, codec.Node{Host: host, Port: 9092}
		if own.has(address) != has || own.mayHave(address) != mayHave {
			t.Errorf("%s and %s: has is %t and mayHave is %t, want %t and %t", entry, host, own.has(address), own.mayHave(address), has, mayHave)
		}
	}
	f(" SSL://Kafka-0:9092", "kafka-0", true, true)
	f("SSL://[::1]:9092", "::1", true, true)
	f("PLAINTEXT://:9092", "kafka-0", false, true)
	f("PLAINTEXT://kafka-0:0", "kafka-0", false, true)
	f("PLAINTEXT://fe80::1:9092", "kafka-0", false, true)
	f("PLAINTEXT://:9093", "kafka-0", false, false)
	f("SSL://kafka-0:9092", "gateway", false, false)
}
