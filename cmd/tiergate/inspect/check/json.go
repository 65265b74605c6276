// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"encoding/json"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/server/findings"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/rewrite"
)

// reportJSON is the output of --json. A list is never null. An unknown value is null.
type reportJSON struct {
	OK       bool          `json:"ok"`
	Clusters []clusterJSON `json:"clusters"`
	Problems []string      `json:"problems"`
	Insecure []string      `json:"insecure"`
	Warnings []string      `json:"warnings"`
	Notes    []string      `json:"notes"`
}

type clusterJSON struct {
	Name        string        `json:"name"`
	Addresses   []addressJSON `json:"addresses"`
	Brokers     []brokerJSON  `json:"brokers"`
	Replication []string      `json:"replication"`
	ACLs        aclsJSON      `json:"acls"`
}

// aclsJSON has the ACLs that the service client lacks. Principal is looked up only if it lacks one.
type aclsJSON struct {
	Principal *string     `json:"principal"`
	Missing   []grantJSON `json:"missing"`
	Commands  []string    `json:"commands"`
	Cautions  []string    `json:"cautions"`
}

// grantJSON has Kafka's names, such as DESCRIBE_CONFIGS, TOPIC and PREFIXED.
type grantJSON struct {
	Operation    string    `json:"operation"`
	ResourceType string    `json:"resource_type"`
	ResourceName string    `json:"resource_name"`
	PatternType  string    `json:"pattern_type"`
	NeededBy     []feature `json:"needed_by"`
}

// addressJSON has the keys of the map in a JSON log.
type addressJSON struct {
	Listener   string `json:"listener"`
	Serves     string `json:"serves"`
	Advertised string `json:"advertised"`
	Address    string `json:"address"`
	Broker     string `json:"broker"`
}

type brokerJSON struct {
	NodeID        *int32           `json:"node_id"`
	Address       string           `json:"address"`
	Rack          string           `json:"rack"`
	AdvertisedAs  []string         `json:"advertised_as"`
	Kafka         *string          `json:"kafka"`
	ListOffsets   *int16           `json:"list_offsets_version"`
	TieredStorage *bool            `json:"tiered_storage"`
	Support       findings.Support `json:"earliest_pending_upload"`
	Why           string           `json:"why"`
}

// PrintJSON writes the report for programs.
func (f Report) PrintJSON(w io.Writer) error {
	all := reportJSON{
		Clusters: []clusterJSON{}, Problems: printable(f.Problems()),
		Insecure: printable(f.insecure()), Notes: printable(f.notes()),
	}
	all.OK = len(all.Problems) == 0
	all.Warnings = printable(f.risks())
	for _, c := range f.Clusters {
		one := clusterJSON{Name: string(c.Name), Addresses: []addressJSON{}, Brokers: []brokerJSON{}, Replication: []string{}, ACLs: c.aclsJSON()}
		if !f.bare {
			one.Replication = printable(c.replicaLines())
		}
		for _, r := range listeners.Map(c.NamedCluster, c.Known()) {
			one.Addresses = append(one.Addresses, addressJSON{r.Listener, r.Serves, r.Advertised, r.Listens, program.Printable(r.Broker)})
		}
		for _, r := range c.Rows() {
			one.Brokers = append(one.Brokers, brokerAsJSON(r, c.EarliestPendingUpload))
		}
		all.Clusters = append(all.Clusters, one)
	}
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(all)
}

func (b Cluster) aclsJSON() aclsJSON {
	all := aclsJSON{Missing: []grantJSON{}, Commands: printable(b.grantCommands()), Cautions: printable(b.missing.cautions())}
	if name := b.missing.principal.name; name != "" {
		all.Principal = new(program.Printable(name))
	}
	for _, g := range b.missing.grants {
		pattern := kmsg.ACLResourcePatternTypeLiteral
		if g.resource.prefixed {
			pattern = kmsg.ACLResourcePatternTypePrefixed
		}
		all.Missing = append(all.Missing,
			grantJSON{g.operation.String(), g.resource.kind.String(), program.Printable(g.resource.name), pattern.String(), g.features})
	}
	return all
}

func brokerAsJSON(r findings.Row, mode rewrite.PendingUpload) brokerJSON {
	by, why := findings.SupportOf(r.Capability, mode)
	b := brokerJSON{
		Address: program.Printable(r.Address()), Rack: program.Printable(r.Rack),
		AdvertisedAs: printable(r.Advertised), Support: by, Why: program.Printable(why),
	}
	if r.NodeID >= 0 {
		b.NodeID = &r.NodeID
	}
	if highest := r.Versions.ListOffsets.Highest; r.Err == nil && highest >= 0 {
		b.Kafka = new(findings.Release(r.Release, highest))
		b.ListOffsets = &highest
	}
	if r.Err == nil && r.RemoteStorage.Known() {
		b.TieredStorage = new(r.RemoteStorage == codec.RemoteStorageEnabled)
	}
	return b
}

// printable also escapes the control characters that JSON allows, and that terminals obey.
func printable(texts []string) []string {
	list := []string{}
	for _, text := range texts {
		list = append(list, program.Printable(text))
	}
	return list
}
