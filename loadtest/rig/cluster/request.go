// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
)

// Address is a broker that gets each request on a connection of its own, without retries.
type Address string

// Request sends req at the version that it has.
func (a Address) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	conn, err := kafka.Dial(ctx, string(a), "test")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Request(ctx, req)
}

// AtVersion sets the version of each request to an Address or a kafka.Conn, which do not negotiate one.
func AtVersion(broker kmsg.Requestor, version int16) kmsg.Requestor {
	return versioned{broker: broker, version: version}
}

type versioned struct {
	broker  kmsg.Requestor
	version int16
}

func (v versioned) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(v.version)
	return v.broker.Request(ctx, req)
}
