// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rewrite

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// hideIn does to a response of kmsg what UnmappedHide is to do, the slow and simple way,
// and the replacing of all other addresses.
func (f fleet) hideIn(r kmsg.Response) (unmapped []int32) {
	hidden := func(nodeID int32, host string) bool {
		_, _, mapped := f.Advertised(nodeID)
		if host == "" || mapped {
			return false
		}
		unmapped = append(unmapped, nodeID)
		return true
	}
	controller := func(id *int32) {
		if _, _, mapped := f.Advertised(*id); !mapped && *id >= 0 {
			*id = -1
		}
	}
	switch r := r.(type) {
	case *kmsg.ProduceResponse:
		r.Brokers = slices.DeleteFunc(r.Brokers, func(b kmsg.ProduceResponseBroker) bool { return hidden(b.NodeID, b.Host) })
	case *kmsg.FetchResponse:
		r.Brokers = slices.DeleteFunc(r.Brokers, func(b kmsg.FetchResponseBroker) bool { return hidden(b.NodeID, b.Host) })
	case *kmsg.ShareFetchResponse:
		r.NodeEndpoints = slices.DeleteFunc(r.NodeEndpoints, func(b kmsg.ShareFetchResponseNodeEndpoint) bool { return hidden(b.NodeID, b.Host) })
	case *kmsg.ShareAcknowledgeResponse:
		r.NodeEndpoints = slices.DeleteFunc(r.NodeEndpoints, func(b kmsg.ShareAcknowledgeResponseNodeEndpoint) bool { return hidden(b.NodeID, b.Host) })
	case *kmsg.MetadataResponse:
		r.Brokers = slices.DeleteFunc(r.Brokers, func(b kmsg.MetadataResponseBroker) bool { return hidden(b.NodeID, b.Host) })
		controller(&r.ControllerID)
	case *kmsg.DescribeClusterResponse:
		if r.EndpointType == endpointsOfControllers {
			return nil
		}
		r.Brokers = slices.DeleteFunc(r.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool {
			if b.IsFenced {
				_, _, mapped := f.Advertised(b.NodeID)
				return b.Host != "" && !mapped
			}
			return hidden(b.NodeID, b.Host)
		})
		controller(&r.ControllerID)
	case *kmsg.FindCoordinatorResponse:
		return f.advertise(r).unmapped
	default:
		panic(fmt.Sprintf("say what is hidden in a %T", r))
	}
	f.advertise(r)
	return unmapped
}

// keepIn leaves the addresses of unmapped nodes alone: the oracle of
// UnmappedPassthrough.
func (f fleet) keepIn(r kmsg.Response) (unmapped []int32) {
	for _, a := range brokersIn(r) {
		switch host, port, mapped := f.Advertised(a.NodeID); {
		case mapped:
			a.Replace(host, port)
		case !a.Fenced:
			unmapped = append(unmapped, a.NodeID)
		}
	}
	return unmapped
}

// Random responses of every version come out as kmsg encodes them with hidden nodes taken
// out, or left as they are, and every other address replaced. Hidden and passed through
// nodes are reported and given to Nodes as those that are replaced.
func TestUnmappedNodes(t *testing.T) {
	for mode, oracle := range map[Unmapped]func(fleet, kmsg.Response) []int32{
		UnmappedHide: fleet.hideIn, UnmappedPassthrough: fleet.keepIn,
	} {
		eachRewritten(t, func(t *testing.T, key, version int16) {
			f := newFiller(uint64(key)<<16 | uint64(version) + 7)
			found := 0
			for i := range 50 {
				in := f.response(t, key, version)
				frame := f.frame(in)
				var observed []string
				nodes := fleet{host: advertisedHosts()[i%len(advertisedHosts())], observed: &observed}
				v := NewConversation(&Rules{Addresses: nodes, Unmapped: mode, Nodes: nodes})
				got, unmapped, err := v.Response(key, version, bytes.Clone(frame))
				if err != nil {
					t.Fatalf("%v\nframe: %x", err, frame)
				}
				seen := nodes.advertise(decoded(t, key, version, in.AppendTo(nil)))
				wantUnmapped := oracle(nodes, in)
				found += len(wantUnmapped)
				header := len(frame) - len(decoded(t, key, version, body(frame, key, version)).AppendTo(nil))
				// Decoded and encoded anew, since kmsg leaves out a tag with an empty array.
				out := decoded(t, key, version, got[header:]).AppendTo(nil)
				if want := in.AppendTo(nil); !bytes.Equal(out, want) || int(codec.Size(got)) != len(got)-codec.SizeLen {
					t.Fatalf("mode %d, %+v\nframe: %x\ngot:   %x\nwant:  %x", mode, in, frame, got, want)
				}
				if !slices.Equal(unmapped, wantUnmapped) || !slices.Equal(observed, seen.observed) {
					t.Fatalf("mode %d, unmapped %v, observed %q\nwant %v and %q", mode, unmapped, observed, wantUnmapped, seen.observed)
				}
			}
			if found == 0 {
				t.Fatal("no response names a node without an address: the test shows nothing")
			}
		})
	}
}

// body is a response frame without its header.
func body(frame []byte, key, version int16) []byte {
	off, err := codec.ResponseBody(frame, codec.EncodingOf(version, addressAPIOf(key).firstFlexible))
	if err != nil {
		panic(err)
	}
	return frame[off:]
}

// The same holds for responses that stream: the padding is all that is new.
func TestUnmappedNodesStreamed(t *testing.T) {
	for mode, oracle := range map[Unmapped]func(fleet, kmsg.Response) []int32{
		UnmappedHide: fleet.hideIn, UnmappedPassthrough: fleet.keepIn,
	} {
		for _, key := range []int16{codec.KeyFetch, codec.KeyShareFetch} {
			f := newFiller(uint64(key))
			rnd := rand.New(rand.NewPCG(3, uint64(mode)))
			for range 100 {
				version := addressAPIOf(key).known
				in := f.response(t, key, version)
				frame := frameOf(in, codec.Flexible)
				nodes := fleet{host: "proxy.example.com", growth: 4096}
				v := NewConversation(&Rules{Addresses: nodes, Unmapped: mode})
				s := v.Stream(key, version)
				got := stream(t, s, frame, 1+rnd.IntN(200))
				if want := len(frame) + s.Growth(); len(got) != want || int(codec.Size(got)) != want-codec.SizeLen {
					t.Fatalf("length %d, announced %d, want %d", len(got), codec.Size(got), want-codec.SizeLen)
				}
				oracle(nodes, in)
				out := decoded(t, key, version, body(got, key, version))
				if !tagLess(reflect.ValueOf(out).Elem().FieldByName("UnknownTags").Addr().Interface().(*kmsg.Tags)) {
					t.Fatalf("no padding in %x", got)
				}
				if got, want := out.AppendTo(nil), in.AppendTo(nil); !bytes.Equal(got, want) {
					t.Fatalf("mode %d: got %x\nwant %x", mode, got, want)
				}
			}
		}
	}
}

// A coordinator that clients cannot reach becomes an error, in the bytes of each form. librdkafka would keep its address.
func TestHiddenCoordinator(t *testing.T) {
	without := NewNodeTable(map[int32]Address{1: {"proxy", 9201}})
	unbound := NewNodeTable(map[int32]Address{1: {"proxy", 9201}, 2: {"proxy", unmappedPort}})
	t.Run("hide", func(t *testing.T) { testHiddenCoordinator(t, &Rules{Addresses: without, Unmapped: UnmappedHide}, 2) })
	t.Run("reject", func(t *testing.T) { testHiddenCoordinator(t, &Rules{Addresses: without}, 2) })
	for _, mode := range []Unmapped{UnmappedReject, UnmappedHide, UnmappedPassthrough} {
		t.Run("not bound, "+mode.String(), func(t *testing.T) { testHiddenCoordinator(t, &Rules{Addresses: unbound, Unmapped: mode}) })
	}
}

func testHiddenCoordinator(t *testing.T, rules *Rules, wantUnmapped ...int32) {
	message := fmt.Sprintf("%x", hiddenCoordinator)
	for _, c := range []struct {
		name, body, want string
		version          int16
	}{
		{"v0", "0000 00000002 0001 62 00002384", "000f ffffffff 0000 ffffffff", 0},
		{"v2", "00000005 0000 0004 4e4f4e45 00000002 0001 62 00002384", "00000005 000f 004b" + message + " ffffffff 0000 ffffffff", 2},
		{"v3", "00000005 0000 05 4e4f4e45 00000002 02 62 00002384 01 07 00", "00000005 000f 4c" + message + " ffffffff 01 ffffffff 01 07 00", 3},
		{
			"v4", "00000005 03 02 67 00000002 02 62 00002384 0000 00 01 07 01 aa 02 68 00000001 02 62 00002384 0000 00 00 00",
			"00000005 03 02 67 ffffffff 01 ffffffff 000f 4c" + message + " 01 07 01 aa 02 68 00000001 06 70726f7879 000023f1 0000 00 00 00", 4,
		},
	} {
		enc := codec.EncodingOf(c.version, findCoordinatorFlexible)
		frame := func(body string) []byte {
			b := append(codec.AppendNoTags([]byte{0, 0, 0, 0, 0, 0, 0, 7}, enc), unhex(t, body)...)
			codec.PutSize(b)
			return b
		}
		v := NewConversation(rules)
		got, unmapped, err := v.Response(codec.KeyFindCoordinator, c.version, frame(c.body))
		if want := frame(c.want); err != nil || !bytes.Equal(got, want) || !slices.Equal(unmapped, wantUnmapped) {
			t.Errorf("%s: %v, unmapped %v\ngot  %x\nwant %x", c.name, err, unmapped, got, want)
		}
	}
}

// Only the coordinator's own new address ends a session, also if the same list of brokers comes again.
func TestOutdatedCoordinator(t *testing.T) {
	brokers := &kmsg.MetadataResponse{Version: 9}
	for id := range int32(3) {
		brokers.Brokers = append(brokers.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: "broker", Port: 9092})
	}
	upTo := func(count int32) *Rules {
		return &Rules{Addresses: PortRange{Host: "proxy", FirstPort: 9200, Count: count}}
	}
	before := upTo(1)
	var scratch Scratch
	for nodeID, want := range []error{nil, outdatedError{}, nil} {
		v := NewConversation(before)
		v.Use(&scratch)
		if _, _, err := v.Response(codec.KeyMetadata, brokers.Version, frameOf(brokers, codec.Flexible)); err != nil {
			t.Fatal(err)
		}
		v.Advertise(upTo(2))
		found := &kmsg.FindCoordinatorResponse{Version: 4, Coordinators: []kmsg.FindCoordinatorResponseCoordinator{
			{NodeID: int32(nodeID), Host: "broker", Port: 9092},
		}}
		if _, _, err := v.Response(codec.KeyFindCoordinator, found.Version, frameOf(found, codec.Flexible)); !errors.Is(err, want) {
			t.Errorf("node %d: got %v, want %v", nodeID, err, want)
		}
	}
}

// Nodes without an address get different ports, all below 20 and without a service.
// Old versions of librdkafka abort if two nodes have the same address.
func TestRefusingPortsDiffer(t *testing.T) {
	for _, first := range []int32{1, 1001, math.MaxInt32 - 10} {
		in := &kmsg.MetadataResponse{Version: 9}
		want := []int32{2, 3, 4, 5, 6, 8, 10, 12, 14, 16, 18}
		for i := range int32(len(want)) {
			in.Brokers = append(in.Brokers, kmsg.MetadataResponseBroker{NodeID: first + i, Host: "broker", Port: 9092})
		}
		v := NewConversation(&Rules{Addresses: PortRange{Host: "proxy", FirstPort: 9200, Count: 1}})
		out, _, err := v.Response(codec.KeyMetadata, in.Version, frameOf(in, codec.Flexible))
		if err != nil {
			t.Fatal(err)
		}
		var ports []int32
		for _, b := range decoded(t, codec.KeyMetadata, in.Version, body(out, codec.KeyMetadata, in.Version)).(*kmsg.MetadataResponse).Brokers {
			ports = append(ports, b.Port)
		}
		slices.Sort(ports)
		if !slices.Equal(ports, want) {
			t.Errorf("the nodes from %d on have the ports %v, want %v", first, ports, want)
		}
	}
}

// A retired broker stays registered, and is fenced. It needs no address, so it must not raise the alert.
func TestFencedBrokerIsNotUnmapped(t *testing.T) {
	in := &kmsg.DescribeClusterResponse{Version: 2, EndpointType: 1, Brokers: []kmsg.DescribeClusterResponseBroker{
		{NodeID: 7, Host: "retired", Port: 9092, IsFenced: true},
		{NodeID: 8, Host: "running", Port: 9092},
		{NodeID: 9, Host: "retired", Port: 9092, IsFenced: true},
	}}
	for _, mode := range []Unmapped{UnmappedReject, UnmappedHide, UnmappedPassthrough} {
		v := NewConversation(&Rules{Addresses: PortRange{Host: "proxy", FirstPort: 9200, Count: 3}, Unmapped: mode})
		_, unmapped, err := v.Response(codec.KeyDescribeCluster, in.Version, frameOf(in, codec.Flexible))
		if err != nil || !slices.Equal(unmapped, []int32{8}) {
			t.Errorf("%s: unmapped %v, %v; want only node 8", mode, unmapped, err)
		}
	}
}

const findCoordinatorFlexible = 3 // FindCoordinatorResponse.json
