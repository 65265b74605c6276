// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

// saslLogin is a login in one mechanism and one framing.
type saslLogin struct {
	mechanism string
	// version is that of SaslAuthenticate, or -1 for tokens without a header.
	version int16
	// challenges are the broker's tokens.
	challenges []string
}

// frames returns the client's and the broker's frames, starting with the handshake.
func (l saslLogin) frames() (requests, responses [][]byte) {
	handshake := kmsg.SASLHandshakeRequest{Version: min(l.version+1, 1), Mechanism: l.mechanism}
	requests = append(requests, new(kmsg.RequestFormatter).AppendRequest(nil, &handshake, 1))
	responses = append(responses, response(1, 0, 0, 0, 0, 0, 0))
	for _, challenge := range l.challenges {
		if l.version < 0 {
			requests = append(requests, frameOf([]byte("token")...))
			responses = append(responses, frameOf([]byte(challenge)...))
			continue
		}
		requests = append(requests, request(saslAuthenticateKey, l.version, 2))
		responses = append(responses, responseFrame(2, &kmsg.SASLAuthenticateResponse{Version: l.version, SASLAuthBytes: []byte(challenge)}))
	}
	return requests, responses
}

// before returns node 0 at an address where the login comes first. Like Kafka, it closes at any other request.
func (l saslLogin) before(t *testing.T, n *simulatedNode) codec.Node {
	t.Helper()
	requests, responses := l.frames()
	return nodeAt(0, newBroker(t, func(c *net.TCPConn) {
		for i, want := range requests {
			if got, _ := readFrame(c); !bytes.Equal(got, want) {
				return
			}
			c.Write(responses[i])
		}
		n.serve(c)
	}))
}

func nodeAt(id int32, b *broker) codec.Node {
	at := netip.MustParseAddrPort(b.listener.Addr().String())
	return codec.Node{NodeID: id, Host: at.Addr().String(), Port: int32(at.Port())}
}

// A client that is told that it is logged in may send records with acks=0, which a wrong broker would lose.
func TestDoubtedBrokerIsVerifiedBeforeTheLoginEnds(t *testing.T) {
	scram := []string{"r=abc,s=1,i=4096", "v=signature"}
	for name, login := range map[string]saslLogin{
		"PLAIN":                    {"PLAIN", 0, []string{""}},
		"PLAIN, raw":               {"PLAIN", -1, []string{""}},
		"SCRAM":                    {"SCRAM-SHA-512", 2, scram},
		"SCRAM, raw":               {"SCRAM-SHA-256", -1, scram},
		"OAUTHBEARER":              {"OAUTHBEARER", 1, []string{""}},
		"GSSAPI":                   {"GSSAPI", 2, []string{"\x60reply", "\x05layers", ""}},
		"AWS_MSK_IAM":              {"AWS_MSK_IAM", 1, []string{`{"version":"2020_10_22"}`}},
		"another mechanism, later": {"OTHER", 1, []string{"", "done"}},
	} {
		for outcome, id := range map[string]int32{"right": 0, "wrong": 1} {
			t.Run(name+"/"+outcome, func(t *testing.T) {
				reached, elsewhere := newNodes(t)
				at := login.before(t, reached)
				reached.advertise("ours", codec.Node{NodeID: id, Host: at.Host, Port: at.Port})
				c := upstreamAt(t, elsewhere.Address())
				// Two nodes at one address raise a doubt.
				c.ObserveNodes(at, codec.Node{NodeID: 1, Host: at.Host, Port: at.Port})
				client := connect(t, newServer(t, toNode(c, 0), rewrite.Rules{}))

				requests, responses := login.frames()
				refused := outcome == "wrong" && login.mechanism != "OTHER"
				for i := range requests {
					mustWrite(t, client, requests[i])
					if refused && i == len(requests)-1 {
						if err := ending(t, client); !errors.Is(err, syscall.ECONNRESET) {
							t.Errorf("the login ended with %v, want a reset", err)
						}
						return
					}
					if got := mustRead(t, client); !slices.Equal(got, responses[i]) {
						t.Fatalf("response %d is %x, want %x", i, got, responses[i])
					}
				}
				wantServedBy(t, client, map[string]int{"right": 0, "wrong": ended}[outcome])
				if got := reached.lists.Load(); got != 1 {
					t.Errorf("%d Metadata requests, want 1", got)
				}
			})
		}
	}
}

// After a refusal, a request of tiergate's would make the broker close before the client has its error.
func TestRefusedLoginIsNotHeld(t *testing.T) {
	sasl := saslState{isLast: lastTokenOf("OAUTHBEARER")}
	for _, refusal := range []kmsg.SASLAuthenticateResponse{{ErrorCode: 58}, {SASLAuthBytes: []byte(`{"status":"invalid_token"}`)}} {
		if sasl.completes(exchange{handling: handleAuthenticate}, responseFrame(1, &refusal)) {
			t.Errorf("%+v counts as the end of a login", refusal)
		}
	}
}
