// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// NotController returns an error if the port at an address is known to be a controller's. Only such a port offers
// BrokerHeartbeat (BrokerHeartbeatRequest.json, "listeners"). It closes the connection at a Metadata request, just as a
// broker does that wants a login.
func NotController(ctx context.Context, port kmsg.Requestor, address string) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "tiergate"
	req.ClientSoftwareVersion = "unknown"
	resp, err := req.RequestWith(ctx, port)
	if err != nil {
		resp, err = req.RequestWith(ctx, port) // The first try can meet the connection that the port has just closed.
	}
	if err != nil {
		return nil //nolint:nilerr // nothing is known about the port
	}
	offered := kversion.FromApiVersionsResponse(resp)
	if !offered.HasKey(int16(kmsg.BrokerHeartbeat)) || offered.HasKey(int16(kmsg.Metadata)) {
		return nil
	}
	return fmt.Errorf("%s is the port of a controller: use the address of a broker, from its advertised.listeners", address)
}
