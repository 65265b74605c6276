// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
	"tiergate/upstream/login"
)

// Gateway is a tiergate that is running already, in front of an existing cluster.
type Gateway struct {
	// Bootstrap are the addresses at which its clients connect first.
	Bootstrap []string
	// Login is how its clients connect, and Names are the settings that Login comes from. If Login is nil, the clients
	// use Options.Login.
	Login *login.Login
	Names login.Names
	// Admin is the URL of its admin port, without a path. If it is empty, its CPU time and memory are unknown.
	Admin string
	// AdminPassword is that of admin.password_file, or empty.
	AdminPassword string
}

// useGateway applies Options.Through: the gateway takes the place of the tiergate that the run would start. The target
// keeps its name, so its phases and bounds apply.
func (s *Scenario) useGateway(o Options) error {
	if o.Through == nil {
		return nil
	}
	var names []string
	for _, t := range s.Targets {
		if t.Kind == report.TargetTiergate && (len(o.Targets) == 0 || slices.Contains(o.Targets, t.Name)) {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return errors.New("--through replaces a target of kind tiergate, and this run has none")
	}
	if len(names) > 1 {
		return fmt.Errorf("--through replaces one target of kind tiergate: choose among %s with --target", strings.Join(names, ", "))
	}
	t := s.target(names[0])
	if s.cluster(t.Cluster).Kind != ClusterExisting {
		return errors.New("--through needs the brokers behind the gateway: add --cluster HOST:PORT")
	}
	*t = Target{Name: t.Name, Kind: report.TargetExternal, Cluster: t.Cluster, Baseline: t.Baseline, Bootstrap: o.Through.Bootstrap, gateway: o.Through}
	return nil
}

// checkGateways checks the gateway in front of a cluster, if there is one, before the run creates a topic.
func (r *runner) checkGateways(ctx context.Context, c *cluster) error {
	for _, t := range r.targets {
		if t.spec.gateway == nil || t.spec.Cluster != c.spec.Name {
			continue
		}
		t.cluster = c
		if err := r.checkGateway(ctx, t); err != nil {
			return fmt.Errorf("--through %s: %w", strings.Join(t.spec.Bootstrap, ","), err)
		}
		if err := r.openAdminPort(ctx, t); err != nil {
			return fmt.Errorf("--admin %s: %w", t.spec.gateway.Admin, err)
		}
	}
	return nil
}

// checkGateway returns an error unless the target's clients reach this cluster, and only through a gateway. Otherwise
// the run would put its load on another cluster, or compare the brokers with themselves and find that a proxy is free.
func (r *runner) checkGateway(ctx context.Context, t *target) error {
	defer r.waitingFor("the gateway to respond for every broker")()
	if err := t.logIn(); err != nil {
		return err
	}
	client, err := kgo.NewClient(baseOptions(t.access())...)
	if err != nil {
		return err
	}
	defer client.Close()

	direct, err := bootstrapMetadata(ctx, t.cluster.admin)
	if err != nil {
		return err
	}
	through, err := bootstrapMetadata(ctx, client)
	if err != nil {
		return t.explain(err)
	}
	if err := t.checkAddresses(direct, through); err != nil {
		return err
	}
	var g errgroup.Group
	for _, b := range through.Brokers {
		g.Go(func() error { return t.checkNode(ctx, client, b, direct) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if err := r.checkPendingUpload(ctx, t, client); err != nil {
		return err
	}

	// A user without these ACLs would only be noticed after the wait for uploads.
	if t.spec.gateway.Login != nil && r.Scenario.hasWorkload(func(w Workload) bool { return w.Kind.produces() }) {
		return checkACLs(ctx, client, r.Scenario.prefix+t.spec.Name, kadm.OpRead, kadm.OpWrite)
	}
	return nil
}

// logIn sets how the clients of a gateway connect.
func (t *target) logIn() (err error) {
	t.bootstrap = t.spec.Bootstrap
	t.tls, t.sasl = t.cluster.tls, t.cluster.sasl
	if as := t.spec.gateway.Login; as != nil {
		t.tls, t.sasl, err = credentials(*as)
	}
	return err
}

// explain says which setting to change if a gateway does not accept a connection.
func (t *target) explain(err error) error {
	g := t.spec.gateway
	if g.Login != nil {
		explainer := login.Explainer{Names: g.Names, Plaintext: t.tls == nil, SASL: g.Login.SASL}
		return cmp.Or(explainer.Explain(err), err)
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return err
	}
	return fmt.Errorf("%w; if the gateway needs another CA or login than the brokers, add --through-config with a client's properties file", err)
}

// checkAddresses compares the Metadata that the brokers and the gateway return.
func (t *target) checkAddresses(direct, through *kmsg.MetadataResponse) error {
	if otherCluster(direct, through) {
		return fmt.Errorf("it serves cluster %q, but --cluster leads to cluster %q: give a broker and a gateway of the same cluster",
			*through.ClusterID, *direct.ClusterID)
	}
	dialed := func(address string) string { return strings.ToLower(t.cluster.spec.connectTo.Lookup(address)) }
	own := make(map[string]bool)
	for _, b := range direct.Brokers {
		own[dialed(addressOf(b))] = true
	}
	isDirect := func(address string) bool {
		return own[dialed(address)] || slices.Contains(t.cluster.bootstrap, address)
	}
	if slices.ContainsFunc(t.bootstrap, isDirect) {
		return errors.New("the direct clients use this address too, so there is nothing to compare: " +
			"give a broker's address to --cluster, and the gateway's address to --through")
	}
	for _, b := range through.Brokers {
		if own[dialed(addressOf(b))] {
			return fmt.Errorf("clients would bypass it, because it advertises %q for broker %d, as --cluster does: "+
				"give a broker's address to --cluster, and that of a tiergate listener which rewrites addresses to --through", addressOf(b), b.NodeID)
		}
	}
	return nil
}

// checkNode requests the cluster id at the address that the gateway advertises for a broker. A broker that does not
// respond directly either is no fault of the gateway.
func (t *target) checkNode(ctx context.Context, client *kgo.Client, b kmsg.MetadataResponseBroker, direct *kmsg.MetadataResponse) error {
	got, err := brokerMetadata(ctx, client.Broker(int(b.NodeID)))
	if err == nil {
		if otherCluster(direct, got) {
			return fmt.Errorf("it advertises %q for broker %d, which leads to cluster %q instead of %q",
				addressOf(b), b.NodeID, *got.ClusterID, *direct.ClusterID)
		}
		return nil
	}
	if _, down := brokerMetadata(ctx, t.cluster.admin.Broker(int(b.NodeID))); down != nil {
		return ctx.Err()
	}
	return fmt.Errorf("broker %d responds directly, but not at %q, which the gateway advertises for it: %w; %s",
		b.NodeID, addressOf(b), err, t.cluster.remedy(addressOf(b)))
}

// checkPendingUpload notices another listener of the brokers, or another proxy, by the lack of -6. That works only for
// brokers to which every tiergate adds -6.
func (r *runner) checkPendingUpload(ctx context.Context, t *target, client *kgo.Client) error {
	_, own, err := kafka.Versions(ctx, t.cluster.admin, codec.KeyListOffsets)
	if err != nil {
		return err
	}
	_, offered, err := kafka.Versions(ctx, client, codec.KeyListOffsets)
	switch {
	case err != nil:
		return err
	case own >= codec.ListOffsetsTiered && offered < codec.ListOffsetsPendingUpload:
		return errors.New("it does not serve -6, so it seems to be another listener of the brokers, or another proxy: give the address of a tiergate listener")
	case offered <= own && t.spec.gateway.Admin == "":
		r.remark("with this version of Kafka, the run cannot tell the gateway from another listener of the brokers; --admin would show that")
	}
	return nil
}
