// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/server/clusters"
)

// wildcard stands for every resource, host or user in an ACL.
const wildcard = "*"

// resource is what an ACL applies to: Kafka's ResourcePattern.
type resource struct {
	kind     kmsg.ACLResourceType
	name     string
	prefixed bool
}

var (
	theCluster      = resource{kind: kmsg.ACLResourceTypeCluster, name: "kafka-cluster"}
	allTopics       = topic(wildcard)
	allTransactions = resource{kind: kmsg.ACLResourceTypeTransactionalId, name: wildcard}
)

func topic(name string) resource { return resource{kind: kmsg.ACLResourceTypeTopic, name: name} }

// resourceOf returns the smallest resource that has all topics of a pattern of monitor.topics, also future ones.
func resourceOf(pattern string) resource {
	switch i := strings.IndexAny(pattern, `*?[\`); {
	case i < 0:
		return topic(pattern)
	case i == 0:
		return allTopics
	default:
		return resource{kind: kmsg.ACLResourceTypeTopic, name: pattern[:i], prefixed: true}
	}
}

func (r resource) isWildcard() bool { return r.name == wildcard && !r.prefixed }

func (r resource) isSingle() bool { return r.name != wildcard && !r.prefixed }

// covers reports whether an ACL for r applies to all of other.
func (r resource) covers(other resource) bool {
	return r == other || r.kind == other.kind && (r.isWildcard() || r.prefixed && strings.HasPrefix(other.name, r.name))
}

// sample returns a single resource that shows which permissions apply to all of r. It need not exist, because brokers
// check permissions first. Its name stays out of ACLs for longer prefixes, such as "tiergate" or, after "orders", "orders-".
func (r resource) sample() resource {
	const madeUp = "-tiergate-check"
	switch {
	case r.isWildcard():
		return resource{kind: r.kind, name: madeUp}
	case r.prefixed:
		return resource{kind: r.kind, name: r.name + "Z9" + madeUp}
	}
	return r
}

func (r resource) String() string {
	kind := strings.ReplaceAll(strings.ToLower(r.kind.String()), "_", " ")
	switch {
	case r == theCluster:
		return "the cluster"
	case r.isWildcard():
		return "all " + kind + "s"
	case r.prefixed:
		return fmt.Sprintf("the %ss that begin with %q", kind, r.name)
	}
	return fmt.Sprintf("the %s %q", kind, r.name)
}

// permission is an operation on a resource.
type permission struct {
	operation kmsg.ACLOperation
	resource  resource
}

// implies reports whether an ACL that allows p also allows other. Source: StandardAuthorizerData.findResult.
func (p permission) implies(other permission) bool {
	describes := p.operation == kmsg.ACLOperationRead && other.operation == kmsg.ACLOperationDescribe
	return p.resource.covers(other.resource) && (p.operation == other.operation || describes)
}

func (p permission) String() string { return fmt.Sprintf("%v on %v", p.operation, p.resource) }

// acl is an ACL of the cluster.
type acl struct {
	permission
	principal, host string
	allows          bool
}

func (a acl) String() string {
	effect := kmsg.ACLPermissionTypeDeny
	if a.allows {
		effect = kmsg.ACLPermissionTypeAllow
	}
	kind := strings.ToLower(a.resource.kind.String())
	if a.resource.prefixed {
		kind += " prefix"
	}
	return fmt.Sprintf("%v %s from %s to %v on %s %q", effect, a.principal, a.host, a.operation, kind, a.resource.name)
}

// listACLs needs DESCRIBE on the cluster. If the cluster has no authorizer, the error is kerr.SecurityDisabled.
func listACLs(ctx context.Context, of *clusters.Cluster) ([]acl, error) {
	ctx, cancel := context.WithTimeout(ctx, monitorTime)
	defer cancel()
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType = kmsg.ACLResourceTypeAny
	req.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	req.Operation = kmsg.ACLOperationAny
	req.PermissionType = kmsg.ACLPermissionTypeAny
	response, err := of.Brokers.Request(ctx, -1, req)
	if err != nil {
		return nil, err
	}

	resp := response.(*kmsg.DescribeACLsResponse)
	var acls []acl
	for _, r := range resp.Resources {
		on := resource{r.ResourceType, r.ResourceName, r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed}
		for _, a := range r.ACLs {
			acls = append(acls, acl{permission{a.Operation, on}, a.Principal, a.Host, a.PermissionType == kmsg.ACLPermissionTypeAllow})
		}
	}
	return acls, kerr.ErrorForCode(resp.ErrorCode)
}
