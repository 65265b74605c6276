// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import "tiergate/codec"

// none says that an API has no version without addresses: its row is taken out of
// ApiVersions.
const none = -1

// addressAPI is an API whose response carries broker addresses from some version on.
// CONTRIBUTING.md has the steps for a new API or version.
type addressAPI struct {
	// firstWith is the first version whose response carries an address.
	firstWith int16
	// known is the last version that is handled: responses from firstWith to known
	// are rewritten. It is firstWith-1, or none, where nothing is rewritten.
	known int16
	// firstFlexible is the first flexible version of the response.
	firstFlexible int16
	// edits finds the addresses in a response body; nil where nothing is rewritten, or
	// where stream is set: such a response may be too large to be collected.
	edits  func(version int16, c *codec.Cursor, a *addressEdits)
	stream *streamLayout
}

// addressAPIs are all APIs whose responses carry broker addresses, at their keys. A test
// holds the list against the message definitions of the newest Kafka (definitions_test.go
// in test/e2e). Sources: the message JSON of each API (clients/src/main/resources/
// common/message); KIP-951 for the node endpoints of Produce and Fetch, KIP-932 for the
// share APIs.
//
// The addresses of controllers are not in the list, and pass unchanged. They appear in DescribeQuorum version 2
// (KIP-853), and in the quorum's own APIs (Vote, BeginQuorumEpoch, EndQuorumEpoch, FetchSnapshot, UpdateRaftVoter),
// which brokers do not serve to clients. Rewriting them would be wrong: a controller may have the same id as a
// broker, and the broker's port at the proxy would then be shown as the controller's. No client connects to these
// addresses. The Java Admin client (describeMetadataQuorum) only returns them, and a client needs DESCRIBE on the
// cluster to see them. Operators read them in kafka-metadata-quorum, so blank addresses would hide which nodes form
// the cluster.
//
// An API with neither edits nor stream is capped below its first version with addresses. The other APIs are
// rewritten up to known, and capped there. A lower cap would break clients: a client that sees transaction.version
// 2 among the features in ApiVersions relies on Produce version 12 (KIP-890).
var addressAPIs = [...]*addressAPI{
	codec.KeyProduce:          {firstWith: 10, known: 13, firstFlexible: 9, edits: produceAddresses},
	codec.KeyFetch:            {firstWith: 16, known: 18, firstFlexible: 12, stream: &fetchLayout},
	codec.KeyMetadata:         {firstWith: 0, known: 13, firstFlexible: 9, edits: metadataAddresses},
	codec.KeyFindCoordinator:  {firstWith: 0, known: 6, firstFlexible: 3, edits: findCoordinatorAddresses},
	codec.KeyEnvelope:         {firstWith: 0, known: none}, // another response is in it
	codec.KeyDescribeCluster:  {firstWith: 0, known: 2, firstFlexible: 0, edits: describeClusterAddresses},
	codec.KeyShareFetch:       {firstWith: 0, known: 2, firstFlexible: 0, stream: &shareFetchLayout},
	codec.KeyShareAcknowledge: {firstWith: 0, known: 2, firstFlexible: 0, edits: shareAcknowledgeAddresses},
}

// addressAPIOf returns the entry of an API whose responses carry addresses, or nil.
func addressAPIOf(key int16) *addressAPI {
	if key < 0 || int(key) >= len(addressAPIs) {
		return nil
	}
	return addressAPIs[key]
}

// rewrites reports whether a response of this version is rewritten.
func (b *addressAPI) rewrites(version int16) bool {
	return (b.edits != nil || b.stream != nil) && version >= b.firstWith && version <= b.known
}

// AddressBearer is an API whose responses carry broker addresses.
type AddressBearer struct {
	Key int16
	// FirstWith is the first version whose response carries an address.
	FirstWith int16
	// Known is the last version that is advertised to clients; -1 when it is none.
	Known int16
	// FirstFlexible is the first flexible version of the response.
	FirstFlexible int16
	// Rewritten says that the addresses of versions FirstWith to Known are rewritten. If it is false, the versions
	// up to Known carry no address.
	Rewritten bool
}

// AddressBearers returns every API whose responses carry broker addresses, by key.
func AddressBearers() []AddressBearer {
	var all []AddressBearer
	for key, b := range addressAPIs {
		if b != nil {
			all = append(all, AddressBearer{
				Key: int16(key), FirstWith: b.firstWith, Known: b.known, FirstFlexible: b.firstFlexible,
				Rewritten: b.rewrites(b.known),
			})
		}
	}
	return all
}
