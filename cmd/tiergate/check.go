// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/certs"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/rewrite"
	"tiergate/upstream"
)

// CheckCmd is `tiergate check`.
type CheckCmd struct {
	Config string `required:"" placeholder:"FILE" help:"YAML configuration: docs/configuration.md."`
}

// Help returns the text for --help.
func (c *CheckCmd) Help() string {
	return `Checks the file, then connects to every broker of the cluster. Prints the address that is advertised for each broker, and how ` +
		`EARLIEST_PENDING_UPLOAD (-6) is served there: by the broker, by tiergate, or not at all, and why. ` +
		`It says whether replicas pass through tiergate, and what they get. ` +
		`It opens no port, so it can run beside a serving tiergate. Problems, insecure settings and notes are printed below the tables, one per line. ` +
		`Only a line with "PROBLEM" changes the exit code.

Example:

    tiergate check --config tiergate.yaml && tiergate serve --config tiergate.yaml

Exit codes:

    0   no problem
    1   the configuration is invalid
    2   a broker cannot be reached, has no port, shares its address with another one, or -6 is unsupported there;
        or bootstrap servers belong to several clusters; or a certificate has expired
    64  invalid command line`
}

// Run checks the file and the brokers.
func (c *CheckCmd) Run(ctx context.Context, streams *Streams) error {
	cfg, err := config.Load(c.Config)
	if err != nil {
		return err
	}
	log := slog.New(slog.DiscardHandler)
	tls, err := certs.New(cfg, log, nil)
	if err != nil {
		return err
	}
	to, err := newClusters(cfg, tls, log)
	if err != nil {
		return err
	}
	defer to.close()
	found := findings{lives: tls.Lives(), own: slices.Concat(misnamed(cfg, tls), invalidNames(cfg), localPorts(ports(cfg)))}
	for _, one := range to {
		found.clusters = append(found.clusters, probeBrokers(ctx, cfg, one))
	}
	if err := printCheck(streams.Out, found); err != nil {
		return err
	}
	if problems := found.problems(); len(problems) > 0 {
		return &program.Exit{Code: program.ExitIncomplete}
	}
	return nil
}

// findings are the results of check.
type findings struct {
	// clusters are in the order of the configuration.
	clusters []brokers
	lives    []certs.Life
	// own are notes on the configuration itself.
	own []string
}

// brokers are the results of check for one cluster.
type brokers struct {
	cfg *config.Config
	config.NamedCluster
	// nodes are the brokers of the cluster's own list, or the bootstrap servers if the list
	// could not be requested.
	nodes []upstream.Capability
	// direct are the brokers of direct listeners, by address.
	direct map[string]upstream.Capability
	// listErr is why the broker list could not be requested.
	listErr error
	// servers are the bootstrap servers, if there are several.
	servers []upstream.BootstrapServer
	// tiered is why the uploaded offsets cannot be read, for brokers that do not support -5.
	tiered []error
	// denied: the service client may not read the configs of all topics.
	denied bool
	// replicas are the addresses of direct listeners.
	replicas []replicaRoute
}

func probeBrokers(ctx context.Context, cfg *config.Config, of *cluster) brokers {
	found := capabilities(ctx, cfg, of)
	found.replicas = probeReplicas(ctx, of, found.direct)
	if found.listErr == nil && len(of.Upstream.BootstrapServers) > 1 {
		found.servers = of.brokers.BootstrapServers(ctx)
	}
	if found.readsMetadataTopic() {
		found.tiered = of.brokers.CheckTieredOffsets(ctx)
	}
	if found.listErr == nil && len(of.Tiering.TieredTopics) == 0 {
		const topic = "tiergate-check" // there is none: brokers check the right first
		found.denied = of.brokers.ResolveRemoteStorage(ctx, []string{topic})[topic] == codec.RemoteStorageUnknown
	}
	return found
}

// capabilities connects to every broker of a cluster once.
func capabilities(ctx context.Context, cfg *config.Config, of *cluster) brokers {
	found := brokers{
		cfg: cfg, NamedCluster: of.NamedCluster,
		listErr: of.brokers.WithMechanisms(ctx, of.brokers.BrokerList(ctx)), nodes: of.brokers.Capabilities(ctx), direct: map[string]upstream.Capability{},
	}
	for _, l := range of.Listeners {
		for _, r := range l.Direct {
			address := r.Broker.String()
			if _, ok := found.direct[address]; !ok {
				found.direct[address] = of.brokers.CapabilityOf(ctx, address)
			}
		}
	}
	return found
}

// readsMetadataTopic reports whether -5 and -6 of a broker are computed from the topic
// __remote_log_metadata.
func (b brokers) readsMetadataTopic() bool {
	return slices.ContainsFunc(b.rows(), func(r brokerRow) bool {
		by, _ := supportOf(r.Capability, b.EarliestPendingUpload)
		return by == supportSynthesised && r.Versions.ListOffsets.Highest == codec.ListOffsetsLocal
	})
}

// known returns the nodes of the cluster's list in the form of the node map.
func (b brokers) known() []codec.Node {
	var nodes []codec.Node
	for _, c := range b.nodes {
		if c.NodeID >= 0 {
			nodes = append(nodes, codec.Node{NodeID: c.NodeID, Host: c.Host, Port: c.Port, Rack: c.Rack})
		}
	}
	return nodes
}

// support is how -6 is supported on connections to a broker.
type support string

const (
	supportNative      support = "by broker"
	supportSynthesised support = "by tiergate"
	supportNone        support = "unsupported"
	supportOff         support = "off"
	supportUnknown     support = "unreachable"
)

// supportOf returns how -6 is supported at a broker, and why. It uses the function that
// sessions use.
func supportOf(c upstream.Capability, mode rewrite.PendingUpload) (by support, why string) {
	if c.Err != nil {
		return supportUnknown, c.Err.Error()
	}
	rules := rewrite.Rules{PendingUpload: mode}
	if mode == rewrite.PendingUploadMetadataTopic {
		rules.Uploads = uploads{}
	}
	session, highest := rules.SupportOf(c.Versions), c.Versions.ListOffsets.Highest
	switch {
	case session == rewrite.SupportNative && rules.Synthesises(session):
		return supportSynthesised, "earliest_pending_upload is always; the broker itself supports -6"
	case session == rewrite.SupportNative:
		return supportNative, "the broker supports -6; tiergate passes requests through unchanged"
	case mode == rewrite.PendingUploadOff:
		return supportOff, "earliest_pending_upload is off, and the broker does not support -6"
	case session == rewrite.SupportMetadataTopic:
		return supportSynthesised, fmt.Sprintf("the broker's highest ListOffsets version is %d; tiergate computes -5 and -6 from the topic __remote_log_metadata", highest)
	case session == rewrite.SupportSynthesised:
		return supportSynthesised, fmt.Sprintf("the broker's highest ListOffsets version is %d; tiergate looks up -4, -2, -5 and -1 instead", highest)
	}
	return supportNone, lacking(c)
}

// lacking returns what a broker without support for -6 lacks. What no setting can change comes first.
func lacking(c upstream.Capability) string {
	switch b := c.Versions; {
	case b.ListOffsets.Highest < 0:
		return "the broker does not support ListOffsets at all (is this a Kafka broker?)"
	case b.ListOffsets.Highest < codec.ListOffsetsLocal:
		return fmt.Sprintf("the broker's highest ListOffsets version is %d; tiered storage needs Kafka 3.6 or later", b.ListOffsets.Highest)
	case !b.OffsetForLeaderEpoch.Has(codec.OffsetForLeaderEpochLookup):
		return "the broker does not support OffsetForLeaderEpoch version 4, which is needed for the leader epoch of -6"
	case !b.Metadata.Has(codec.MetadataTopicIDs):
		return "the broker does not support Metadata version 12, which is needed for topic ids"
	case c.RemoteStorage == codec.RemoteStorageDisabled:
		return fmt.Sprintf("the broker's highest ListOffsets version is %d (Kafka 3.6 to 3.8), and its tiered storage is off: "+
			"-6 needs remote.log.storage.system.enable=true there, and then earliest_pending_upload: metadata_topic", b.ListOffsets.Highest)
	default:
		return fmt.Sprintf("the broker's highest ListOffsets version is %d (Kafka 3.6 to 3.8); -6 is computed from -5 (latest tiered offset), "+
			"which needs Kafka 3.9 or later. With earliest_pending_upload: metadata_topic, tiergate computes both "+
			"from the topic __remote_log_metadata", b.ListOffsets.Highest)
	}
}

func printCheck(w io.Writer, found findings) error {
	what := "the cluster"
	if len(found.clusters) > 1 {
		what = "the clusters"
	}
	fmt.Fprintf(w, "Where clients reach %s:\n\n", what)
	var rows []mapRow
	for _, b := range found.clusters {
		rows = append(rows, nodeMap(b.NamedCluster, b.known())...)
	}
	if err := printMap(w, rows); err != nil {
		return err
	}
	printReplicas(w, found)
	fmt.Fprintln(w, "\nSupport for EARLIEST_PENDING_UPLOAD (-6):")
	fmt.Fprintln(w)
	if err := printTable(w, found.lines()); err != nil {
		return err
	}
	problems, warnings, notes := found.problems(), found.warnings(), found.notes()
	if len(problems)+len(warnings)+len(notes) > 0 {
		fmt.Fprintln(w)
	}
	for _, p := range problems {
		fmt.Fprintln(w, "PROBLEM:", program.Printable(p))
	}
	for _, text := range warnings {
		fmt.Fprintln(w, "INSECURE:", text)
	}
	for _, n := range notes {
		fmt.Fprintln(w, "note:", program.Printable(n))
	}
	_, err := fmt.Fprintf(w, "\n%s\n", conclusion(problems, warnings, notes))
	return err
}

func conclusion(problems, warnings, notes []string) string {
	switch {
	case len(problems) > 0:
		return program.Count(len(problems), "problem") + " found."
	case len(warnings) > 0:
		return "OK, but INSECURE: see above."
	case len(notes) > 0:
		return "OK, see notes."
	}
	return "OK."
}

// lines is the table of all brokers.
func (f findings) lines() [][]string {
	lines := [][]string{{"CLUSTER", "NODE", "BROKER", "ADVERTISED AS", "KAFKA", "LISTOFFSETS", "TIERED STORAGE", "-6", "WHY"}}
	first := 1 // without CLUSTER
	for _, b := range f.clusters {
		if b.Name != "" {
			first = 0
		}
		lines = append(lines, b.lines()...)
	}
	for i := range lines {
		lines[i] = lines[i][first:]
	}
	return lines
}

// problems are faults that clients notice.
func (f findings) problems() []string {
	var list []string
	for _, b := range f.clusters {
		list = append(list, b.named(b.problems())...)
	}
	return append(list, expired(f.lives, time.Now())...)
}

// warnings are the insecure settings.
func (f findings) warnings() []string {
	var list []string
	for _, b := range f.clusters {
		list = append(list, b.named(insecure(b.NamedCluster))...)
	}
	return list
}

// notes are what an operator should know but may intend.
func (f findings) notes() []string {
	var list []string
	for _, b := range f.clusters {
		list = append(list, b.named(b.notes())...)
	}
	list = append(list, f.own...)
	return append(list, expiring(f.lives, time.Now())...)
}

// named prefixes each line with the cluster's name, if it has one.
func (b brokers) named(lines []string) []string {
	if b.Name == "" {
		return lines
	}
	for i := range lines {
		lines[i] = fmt.Sprintf("cluster %q: %s", b.Name, lines[i])
	}
	return lines
}

func (b brokers) lines() [][]string {
	var lines [][]string
	for _, r := range b.rows() {
		by, why := supportOf(r.Capability, b.EarliestPendingUpload)
		if by == supportNone || by == supportUnknown {
			why = "see below"
		}
		lines = append(lines, []string{
			string(b.Name), nodeID(r.Capability), r.Address(), r.advertisedAs(), release(r.Release, r.Versions.ListOffsets.Highest), upTo(r.Versions.ListOffsets.Highest),
			tieredStorage(r.Capability), string(by), why,
		})
	}
	return lines
}

// brokerRow is a broker and what each listener advertises for it.
type brokerRow struct {
	upstream.Capability
	advertised []string
}

// advertisedAs is what clients connect to, or "-".
func (r brokerRow) advertisedAs() string { return cmp.Or(strings.Join(r.advertised, ", "), "-") }

// rows returns every broker that a listener needs, without duplicates: those of the cluster's
// list if addresses are rewritten, those of direct listeners, and unreachable bootstrap servers.
func (b brokers) rows() []brokerRow {
	var rows []brokerRow
	byAddress := map[string]int{}
	add := func(c upstream.Capability, advertised []string) {
		i, ok := byAddress[c.Address()]
		if !ok || c.NodeID >= 0 && c.NodeID != rows[i].NodeID {
			i = len(rows)
			byAddress[c.Address()] = i
			rows = append(rows, brokerRow{Capability: c})
		}
		rows[i].advertised = append(rows[i].advertised, advertised...)
	}
	for _, c := range b.nodes {
		advertised := b.advertisedAs(c.NodeID)
		switch {
		case len(advertised) > 0:
			add(c, advertised)
		case c.Err != nil && c.NodeID < 0:
			add(c, nil)
		}
	}
	for _, l := range b.Listeners {
		for _, r := range l.Direct {
			add(b.direct[r.Broker.String()], []string{"(unchanged)"})
		}
	}
	return rows
}

func nodeID(c upstream.Capability) string {
	if c.NodeID < 0 {
		return "?"
	}
	return strconv.Itoa(int(c.NodeID))
}

// plainGuess is a guess with one release, or the first possible one.
var plainGuess = regexp.MustCompile(`^(at least )?v([0-9]+\.[0-9]+)$`)

// release returns the Kafka release of a broker: guess, which is made from all its API
// versions, or an estimate from its ListOffsets version, if guess is inconclusive (a broker
// that lacks APIs, or that is not Apache Kafka). Source of the estimate: the KIPs of the
// constants in codec, and ListOffsetsRequest.json at the releases' tags.
func release(guess string, listOffsetsMax int16) string {
	if m := plainGuess.FindStringSubmatch(guess); m != nil {
		return m[1] + m[2]
	}
	switch {
	case listOffsetsMax >= codec.ListOffsetsPendingUpload:
		return "4.2 or later"
	case listOffsetsMax == 10:
		return "4.0 or 4.1"
	case listOffsetsMax == codec.ListOffsetsTiered:
		return "3.9"
	case listOffsetsMax == codec.ListOffsetsLocal:
		return "3.6 to 3.8"
	case listOffsetsMax >= 0:
		return "before 3.6"
	}
	return "-"
}

func upTo(version int16) string {
	if version < 0 {
		return "-"
	}
	return fmt.Sprintf("up to %d", version)
}

func tieredStorage(c upstream.Capability) string {
	if c.Err != nil {
		return "-"
	}
	switch c.RemoteStorage {
	case codec.RemoteStorageEnabled:
		return "on"
	case codec.RemoteStorageDisabled:
		return "off"
	case codec.RemoteStorageUnknown, codec.RemoteStorageUnavailable:
	}
	return "unknown"
}

// advertisedAs lists what the rewriting listeners advertise for a node. It is empty only if
// no listener rewrites addresses.
func (b brokers) advertisedAs(nodeID int32) []string {
	var list []string
	for _, l := range b.Listeners {
		if l.IsDirect() {
			continue
		}
		host, port, mapped := addresses(b.cfg, l).Advertised(nodeID)
		switch {
		case nodeID < 0:
			list = append(list, "?")
		case !mapped:
			list = append(list, fmt.Sprintf("no address on listener %q", l.Name))
		default:
			list = append(list, net.JoinHostPort(host, strconv.Itoa(int(port))))
		}
	}
	return list
}

func (b brokers) problems() []string {
	var list []string
	named := map[string]string{}
	for _, r := range b.rows() {
		if errors.Is(r.Err, errNoResponseYet) {
			continue
		}
		name := brokerName(r.Capability)
		switch by, why := supportOf(r.Capability, b.EarliestPendingUpload); by {
		case supportUnknown:
			list = append(list, fmt.Sprintf("%s cannot be reached: %s", name, why))
		case supportNone:
			list = append(list, fmt.Sprintf("-6 is unsupported at %s: %s", name, why))
		case supportNative, supportSynthesised, supportOff:
		}
		if errors.Is(r.RemoteStorageErr, kerr.InvalidRequest) { // of a request for the config of this node id
			list = append(list, name+" is another broker: its address leads to one with a different node id; check DNS, upstream.hosts, "+
				"and load balancers in front of the brokers")
		}
		if first, ok := named[r.Address()]; ok {
			list = append(list, fmt.Sprintf("%s has the same address as %s, so clients cannot distinguish them: check advertised.listeners of the brokers",
				name, first))
		}
		named[r.Address()] = name
	}
	var first upstream.BootstrapServer
	for _, s := range b.servers {
		switch {
		case s.ClusterID == "":
		case first.ClusterID == "":
			first = s
		case s.ClusterID != first.ClusterID:
			list = append(list, fmt.Sprintf("bootstrap server %s belongs to another cluster (%s) than %s (%s), so clients would reach brokers of both: remove one of them",
				s.Address, s.ClusterID, first.Address, first.ClusterID))
		}
	}
	for _, fault := range b.tiered {
		list = append(list, "-5 and -6 cannot be computed for Kafka 3.6 to 3.8: "+fault.Error())
	}
	if b.listErr != nil && len(list) == 0 {
		list = append(list, b.listErr.Error())
	}
	for _, l := range b.Listeners {
		if l.IsDirect() {
			continue
		}
		advertised := addresses(b.cfg, l)
		list = append(list, loops(l, advertised, b.known())...)
		if text := unmappedNodes(b.cfg, l, b.known()); text != "" && l.UnmappedNodes == rewrite.UnmappedReject {
			list = append(list, text)
		}
	}
	return list
}

// loops reports nodes whose own address is what a listener advertises for them.
func loops(l config.Listener, advertised rewrite.Addresses, nodes []codec.Node) []string {
	var list []string
	for _, n := range nodes {
		host, port, mapped := advertised.Advertised(n.NodeID)
		if mapped && net.JoinHostPort(host, strconv.Itoa(int(port))) == n.Address() {
			list = append(list, fmt.Sprintf("node %d (%s) advertises the same address as listener %q does for it, so connections may reach the wrong one: "+
				"if bootstrap_servers is an address of tiergate, set it to the brokers; otherwise change the host or ports of the listener", n.NodeID, n.Address(), l.Name))
		}
	}
	return list
}

// unmappedNodes names the nodes that a listener has no address for, and the effect on
// clients. It is empty if there are none.
func unmappedNodes(cfg *config.Config, l config.Listener, nodes []codec.Node) string {
	advertised := addresses(cfg, l)
	var names []string
	var ids []int32
	for _, n := range nodes {
		if _, _, mapped := advertised.Advertised(n.NodeID); !mapped {
			names = append(names, fmt.Sprintf("node %d (%s)", n.NodeID, n.Address()))
			ids = append(ids, n.NodeID)
		}
	}
	if len(names) == 0 {
		return ""
	}
	text := fmt.Sprintf("listener %q has no address for %s, so ", l.Name, strings.Join(names, ", "))
	switch {
	case l.UnmappedNodes == rewrite.UnmappedHide:
		return text + "they are hidden from clients (unmapped_nodes: hide)"
	case l.UnmappedNodes == rewrite.UnmappedPassthrough:
		return text + "these addresses are passed through to clients (unmapped_nodes: passthrough)"
	case l.Kind() == config.KindAddresses:
		return text + "clients cannot connect there: add them to node_addresses"
	}
	return text + "clients cannot connect there: " + widerRange(l, ids, ports(cfg))
}

// widerRange suggests a range that also has ports for the nodes, and keeps the ports of the
// others. used are the ports of the configuration.
func widerRange(l config.Listener, ids, used []int32) string {
	least, most := min(slices.Min(ids), l.FirstNodeID), slices.Max(ids)
	first := int64(l.Nodes.First) - (int64(l.FirstNodeID) - int64(least))
	last := max(int64(l.Nodes.Last), int64(l.Nodes.First)+int64(most)-int64(l.FirstNodeID))
	if first < 1 || last > math.MaxUint16 {
		return fmt.Sprintf("no range with node %d at port %d can include them, since ports are from 1 to 65535; add another listener for them, with first_node_id: %d",
			l.FirstNodeID, l.Nodes.First, slices.Min(ids))
	}
	for _, port := range used {
		if p := int64(port); first <= p && p <= last && (p < int64(l.Nodes.First) || p > int64(l.Nodes.Last)) {
			return fmt.Sprintf("a range that includes them would have port %d, which this configuration already uses; "+
				"move the range with nodes and first_node_id, or use node_addresses", port)
		}
	}
	wider := fmt.Sprintf("nodes: %q", net.JoinHostPort(l.Nodes.Host, fmt.Sprintf("%d-%d", first, last)))
	if least < l.FirstNodeID {
		wider = fmt.Sprintf("first_node_id: %d and %s", least, wider)
	}
	return "set " + wider
}

func (b brokers) notes() []string {
	var list []string
	kinds := map[support]bool{}
	for _, r := range b.rows() {
		by, _ := supportOf(r.Capability, b.EarliestPendingUpload)
		kinds[by] = true
		switch name := brokerName(r.Capability); {
		case r.Err != nil, errors.Is(r.RemoteStorageErr, kerr.InvalidRequest): // a problem
		case r.RemoteStorage == codec.RemoteStorageDisabled:
			list = append(list, name+" has remote.log.storage.system.enable=false, so no topic is tiered there, and the offset for -6 is -1")
		case !r.RemoteStorage.Known() && r.NodeID >= 0:
			list = append(list, fmt.Sprintf("the tiered storage setting of %s is unknown: %v", name, r.RemoteStorageErr))
		}
	}
	for _, s := range b.servers {
		if s.Err != nil {
			list = append(list, fmt.Sprintf("bootstrap server %s cannot be used now: %v", s.Address, s.Err))
		}
	}
	for _, l := range b.Listeners {
		if l.IsDirect() || l.UnmappedNodes == rewrite.UnmappedReject {
			continue // unmapped nodes are a problem there
		}
		if text := unmappedNodes(b.cfg, l, b.known()); text != "" {
			list = append(list, text)
		}
	}
	if b.denied && kinds[supportSynthesised] {
		list = append(list, "the service client may not read the configs of all topics, so -6 is -1 for partitions of such topics without an upload: "+
			"grant it DESCRIBE_CONFIGS on the topics for which clients request -6, or list the tiered ones under tiering.tiered_topics")
	}
	list = append(list, b.bypasses()...)
	if kinds[supportNative] && kinds[supportSynthesised] {
		list = append(list, "some brokers support -6 and some do not, as during a rolling upgrade; tiergate decides this per connection")
	}
	return list
}

// bypasses names the direct listeners that clients may leave after the first response: the broker
// advertises the very address that tiergate connects to. On the same port they stay if the name leads
// them to tiergate.
func (b brokers) bypasses() []string {
	var list []string
	for _, l := range b.Listeners {
		for _, r := range l.Direct {
			// Only a broker that is in the cluster's list under this address has a node id here.
			c := b.direct[r.Broker.String()]
			switch {
			case c.NodeID < 0 || c.Err != nil:
			case r.Listen.Port == r.Broker.Port:
				list = append(list, fmt.Sprintf("clients of %s stay on tiergate only if they resolve %s to it, not to the broker: node %d advertises its own address %s",
					r.Listen, r.Broker.Host, c.NodeID, r.Broker))
			default:
				list = append(list, fmt.Sprintf("clients of %s leave tiergate after the first response, because node %d advertises its own address %s: "+
					"set advertised.listeners of the broker to an address of tiergate, or use a listener that rewrites addresses", r.Listen, c.NodeID, r.Broker))
			}
		}
	}
	return list
}

func brokerName(c upstream.Capability) string {
	if c.NodeID < 0 {
		return c.Address()
	}
	return fmt.Sprintf("node %d (%s)", c.NodeID, c.Address())
}
