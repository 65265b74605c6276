// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"tiergate/cmd/tiergate/server/findings"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// GatewayReport has the results of check --through.
type GatewayReport struct {
	address, listener string
	// clusterID is the gateway's. It is empty if the bootstrap address has not responded.
	clusterID string
	// trusted names what has verified the gateway's certificates. It is empty without TLS.
	trusted, login string
	nodes          []*gatewayNode
	// states counts the partitions that were right.
	states            map[partitionState]int
	wrong, uncompared int
	problems, notes   []string
	// unchecked has what is neither known to be right nor wrong.
	unchecked []string
}

func (r *GatewayReport) problemf(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

func (r *GatewayReport) uncheckedf(format string, args ...any) {
	r.unchecked = append(r.unchecked, fmt.Sprintf(format, args...))
}

func (r *GatewayReport) notef(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

// Problems are the faults of the gateway, the flags and the ACLs. There is one if the client sees no partition.
func (r GatewayReport) Problems() []string { return r.problems }

// Unchecked names the nodes and partitions that are neither known to be right nor wrong.
func (r GatewayReport) Unchecked() []string { return r.unchecked }

func (r GatewayReport) compared() int {
	n := r.wrong
	for _, count := range r.states {
		n += count
	}
	return n
}

// Print writes the report for people.
func (r GatewayReport) Print(w io.Writer) error {
	size := output.SizeOf(w)
	var parts []string
	if r.clusterID != "" {
		parts = append(parts, size.Wrap(r.connectionText()))
	}
	if len(r.nodes) > 0 {
		table, _ := output.Size{}.Fit(r.nodeTable())
		parts = append(parts, table)
	}
	if r.compared()+r.uncompared > 0 {
		parts = append(parts, r.partitionsText())
	}
	if findings := labelled("PROBLEM", r.problems) + labelled("NOT CHECKED", r.unchecked) + labelled("note", r.notes); findings != "" {
		parts = append(parts, size.Wrap(findings))
	}
	verdict := conclusion(r.problems, nil, r.notes)
	if len(r.problems) == 0 && len(r.unchecked) > 0 {
		verdict = "No problem found, but the gateway is not verified."
	}
	parts = append(parts, verdict+"\n")
	_, err := io.WriteString(w, strings.Join(parts, "\n"))
	return err
}

func (r GatewayReport) connectionText() string {
	gateway, tls := r.address, "none"
	if r.listener != "" {
		gateway += fmt.Sprintf(", listener %q", r.listener)
	}
	if r.trusted != "" {
		tls = "verified with " + r.trusted
	}
	return labelled("Gateway", []string{gateway}) + labelled("Cluster", []string{r.clusterID}) +
		labelled("TLS", []string{tls}) + labelled("Login", []string{r.login})
}

func (r GatewayReport) nodeTable() output.Table {
	lines := [][]string{{"NODE", "BROKER", "ADVERTISED AS", "REACHED", "PARTITIONS", "COMPARED WITH"}}
	for _, n := range r.nodes {
		advertised, reached, source := "-", "no", "-"
		if n.advertised != nil {
			advertised = n.advertised.Address()
		}
		if n.reached() {
			reached, source = "yes", n.reference()
		}
		lines = append(lines, []string{findings.NodeID(n.broker), n.broker.Address(), advertised, reached, strconv.Itoa(n.compared), source})
	}
	return output.Table{Lines: lines}
}

// reference names where the uploaded offsets of a node's partitions come from.
func (n *gatewayNode) reference() string {
	if n.broker.Versions.ListOffsets.Highest < codec.ListOffsetsTiered {
		return codec.RemoteLogMetadata
	}
	return "the broker's offsets"
}

func (r GatewayReport) partitionsText() string {
	text := fmt.Sprintf("Compared the offset and the leader epoch of -6 for %s:\n", program.Count(r.compared(), "partition"))
	line := func(count int, what string) {
		if count > 0 {
			text += fmt.Sprintf("%8d %s\n", count, what)
		}
	}
	for _, state := range partitionStates {
		line(r.states[state], "right, "+strings.ReplaceAll(string(state), "_", " "))
	}
	line(r.wrong, "wrong")
	line(r.uncompared, "more could not be compared")
	return text
}

// gatewayJSON is the output of --through with --json. A list is never null. A value that is unknown or does not apply is null.
type gatewayJSON struct {
	OK         bool              `json:"ok"`
	Through    string            `json:"through"`
	Listener   *string           `json:"listener"`
	ClusterID  *string           `json:"cluster_id"`
	Trusted    *string           `json:"trusted"`
	Login      *string           `json:"login"`
	Nodes      []gatewayNodeJSON `json:"nodes"`
	Partitions partitionsJSON    `json:"partitions"`
	Problems   []string          `json:"problems"`
	NotChecked []string          `json:"not_checked"`
	Notes      []string          `json:"notes"`
}

type gatewayNodeJSON struct {
	NodeID       int32   `json:"node_id"`
	Address      string  `json:"address"`
	AdvertisedAs *string `json:"advertised_as"`
	Reached      bool    `json:"reached"`
	Compared     int     `json:"compared"`
}

type partitionsJSON struct {
	Compared    int                    `json:"compared"`
	Wrong       int                    `json:"wrong"`
	NotCompared *int                   `json:"not_compared"`
	States      map[partitionState]int `json:"states"`
}

// PrintJSON writes the report for programs.
func (r GatewayReport) PrintJSON(w io.Writer) error {
	all := gatewayJSON{
		OK: len(r.problems)+len(r.unchecked) == 0, Through: r.address, Listener: orNull(r.listener), ClusterID: orNull(r.clusterID),
		Trusted: orNull(r.trusted), Login: orNull(r.login), Nodes: []gatewayNodeJSON{},
		Partitions: partitionsJSON{Compared: r.compared(), Wrong: r.wrong, States: map[partitionState]int{}},
		Problems:   printable(r.problems), NotChecked: printable(r.unchecked), Notes: printable(r.notes),
	}
	if r.states != nil {
		all.Partitions.NotCompared = &r.uncompared
	}
	for _, state := range partitionStates {
		all.Partitions.States[state] = r.states[state]
	}
	for _, n := range r.nodes {
		node := gatewayNodeJSON{NodeID: n.broker.NodeID, Address: program.Printable(n.broker.Address()), Reached: n.reached(), Compared: n.compared}
		if n.advertised != nil {
			node.AdvertisedAs = orNull(n.advertised.Address())
		}
		all.Nodes = append(all.Nodes, node)
	}
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(all)
}

func orNull(text string) *string {
	if text == "" {
		return nil
	}
	return new(program.Printable(text))
}
