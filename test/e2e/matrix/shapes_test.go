// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package matrix

import (
	"fmt"
	"strings"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/clients"
	"tiergate/test/kit/stand"
)

// shape is how a listener of tiergate is made: where its addresses come from, and what
// clients speak to it.
type shape struct {
	addresses string // rewriting, direct or SNI
	security  string // plain, TLS or SASL_SSL
}

func (s shape) String() string { return s.addresses + ", " + s.security }

// name is that of the listener in tiergate, and in capital letters that of the broker's.
func (s shape) name() string {
	return strings.ToLower(s.addresses + strings.ReplaceAll(s.security, "_", ""))
}

// shapes returns all there are: SNI needs TLS. Any five in a row, also over the end, have each
// way of addresses and each way of security, so a client that meets five versions meets them all.
func shapes() []shape {
	return []shape{
		{"rewriting", "plain"},
		{"direct", "TLS"},
		{"SNI", "SASL_SSL"},
		{"rewriting", "SASL_SSL"},
		{"direct", "plain"},
		{"SNI", "TLS"},
		{"rewriting", "TLS"},
		{"direct", "SASL_SSL"},
	}
}

// shapeOf returns the shape in which a client meets a version, both by their number.
func shapeOf(client, version int) shape {
	all := shapes()
	return all[(client+version)%len(all)]
}

// versions are those of the brokers.
func versions() []string {
	return []string{kafka.Kafka39, kafka.Kafka40, kafka.Kafka41, kafka.Kafka42, kafka.Kafka43, kafka.Kafka44}
}

// Every pair occurs: of client and version by the plan itself; here those with the two ways
// of a shape.
func TestPlanCoversPairs(t *testing.T) {
	stand.Tier(t, stand.CI)
	all, err := clients.All()
	must(t, err)
	met := make(map[string]bool)
	for c := range all {
		for v, version := range versions() {
			s := shapeOf(c, v)
			for _, pair := range []string{
				fmt.Sprint(c, s.addresses), fmt.Sprint(c, s.security), version + s.addresses, version + s.security, s.String(),
			} {
				met[pair] = true
			}
		}
	}
	if got, want := len(met), (len(all)+len(versions()))*(3+3)+len(shapes()); got != want {
		t.Errorf("the plan has %d pairs, want %d", got, want)
	}
}
