// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listeners

import (
	"bytes"
	"testing"

	"tiergate/codec"
	"tiergate/test/kit/fixture"
)

func TestNodeMap(t *testing.T) {
	c := fixture.Config(t, `
upstream: {bootstrap_servers: ["kafka-0:9092"]}
listeners:
  - {name: clients, bootstrap: "0.0.0.0:9192", nodes: "0.0.0.0:9200-9219", advertised_host: kafka.example.com}
  - {name: sidecar, direct: {"10.0.0.1:9092": "kafka-0:19092"}}
`)
	var out bytes.Buffer
	nodes := []codec.Node{{NodeID: 3, Host: "kafka-3", Port: 9092}, {NodeID: 7, Host: "::1", Port: 9092}, {NodeID: 99, Host: "far", Port: 1}}
	if err := PrintMap(&out, Map(c.All()[0], nodes)); err != nil {
		t.Fatal(err)
	}
	want := `LISTENER  SERVES      ADVERTISED AS                LISTENS ON         BROKER
clients   bootstrap   -                            0.0.0.0:9192       any of kafka-0:9092
clients   node 0      kafka.example.com:9200       0.0.0.0:9200       not known yet
clients   node 1      kafka.example.com:9201       0.0.0.0:9201       not known yet
clients   node 2      kafka.example.com:9202       0.0.0.0:9202       not known yet
clients   node 3      kafka.example.com:9203       0.0.0.0:9203       kafka-3:9092
clients   node 4      kafka.example.com:9204       0.0.0.0:9204       not known yet
clients   node 5      kafka.example.com:9205       0.0.0.0:9205       not known yet
clients   node 6      kafka.example.com:9206       0.0.0.0:9206       not known yet
clients   node 7      kafka.example.com:9207       0.0.0.0:9207       [::1]:9092
clients   nodes 8-19  kafka.example.com:9208-9219  0.0.0.0:9208-9219  not known yet
sidecar   direct      -                            10.0.0.1:9092      kafka-0:19092
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}

func TestNodeMapOfEveryKind(t *testing.T) {
	c := fixture.EveryKind(t)
	var rows []Row
	for _, of := range c.All() {
		rows = append(rows, Map(of, []codec.Node{{NodeID: 1, Host: "kafka-1", Port: 9092}, {NodeID: 3, Host: "kafka-3", Port: 9092}})...)
	}
	var out bytes.Buffer
	if err := PrintMap(&out, rows); err != nil {
		t.Fatal(err)
	}
	want := `CLUSTER  LISTENER   SERVES       ADVERTISED AS                    LISTENS ON                                    BROKER
one      range      bootstrap    -                                0.0.0.0:9192                                  any of one-0:9092
one      range      node 0       h:9200                           0.0.0.0:9200                                  not known yet
one      range      node 1       h:9201                           0.0.0.0:9201                                  kafka-1:9092
one      addresses  bootstrap    -                                0.0.0.0:9193                                  any of one-0:9092
one      addresses  node 5       [2001:db8::5]:92                 0.0.0.0:9205                                  not known yet
one      addresses  node 3       10.0.0.3:9203                    10.0.0.3:9203                                 kafka-3:9092
two      names      bootstrap    -                                0.0.0.0:9093 for Two.example.com              any of two-0:9092, two-1:9092
two      names      node 1       b1.two.example.com:443           0.0.0.0:9093 for b1.two.example.com           kafka-1:9092
two      names      node 3       b3.two.example.com:443           0.0.0.0:9093 for b3.two.example.com           kafka-3:9092
two      names      other nodes  b$(node_id).two.example.com:443  0.0.0.0:9093 for b$(node_id).two.example.com  not known yet
two      direct     direct       -                                10.0.0.9:9092                                 two-1:19092
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}
