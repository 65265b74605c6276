// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lockout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
)

// scripted is a mechanism, and a connection to a broker, with which a login fails at one step.
type scripted struct {
	sink
	step *string
	key  kmsg.Key
}

func (s *scripted) errAt(step string) error {
	if *s.step != step {
		return nil
	}
	return &net.OpError{Op: step, Err: io.EOF}
}

func (*scripted) Name() string { return "SCRAM-SHA-256" }

func (s *scripted) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	return s, nil, s.errAt("secret")
}

func (s *scripted) Challenge([]byte) (bool, []byte, error) { return true, nil, s.errAt("challenge") }

func (s *scripted) Read(b []byte) (int, error) {
	if s.key == kmsg.SASLHandshake {
		resp := kmsg.SASLHandshakeResponse{}
		if *s.step == "handshake" {
			resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		}
		return copy(b, resp.AppendTo([]byte{0, 0, 0, 10, 0, 0, 0, 1})), nil
	}
	if err := s.errAt("hangup"); err != nil {
		return 0, err
	}
	resp := kmsg.SASLAuthenticateResponse{}
	if *s.step == "refusal" {
		resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
	}
	return copy(b, resp.AppendTo([]byte{0, 0, 0, 12, 0, 0, 0, 1})), nil
}

// login takes the steps that kgo takes.
func (s *scripted) login(ctx context.Context, guard *Guard, broker string) error {
	conn := guard.Dialed(s, broker)
	defer conn.Close()
	request := func(key kmsg.Key, failsAt ...string) error {
		s.key = key
		if _, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, key.Request(), 1)); err != nil {
			return err
		}
		conn.Read(make([]byte, 100))
		for _, step := range failsAt {
			if err := s.errAt(step); err != nil {
				return err
			}
		}
		return nil
	}

	if err := request(kmsg.SASLHandshake, "handshake"); err != nil {
		return err
	}
	mechanism, _ := guard.NewMechanism(func() (sasl.Mechanism, error) { return s, nil })
	session, _, err := mechanism.Authenticate(ctx, broker)
	if err != nil {
		return err
	}
	if err := request(kmsg.SASLAuthenticate, "hangup", "refusal"); err != nil {
		return err
	}
	if _, _, err := session.Challenge(nil); err != nil {
		return err
	}
	return request(kmsg.Metadata)
}

// Clients try every broker ten times a second. After 100 s the cause ends.
func TestFailedLoginsAreRepeatedRarely(t *testing.T) {
	for _, step := range []string{"handshake", "secret", "hangup", "refusal", "challenge"} {
		for _, brokers := range []int{1, 2, 3, 50} {
			synctest.Test(t, func(t *testing.T) {
				guard := NewGuard(t.Context(), Mechanism{Fingerprint: newSecret().Reread}, nil, Events{})
				failing := step
				round := func() (failed, withheld int) {
					for i := range brokers {
						err := (&scripted{step: &failing}).login(t.Context(), guard, fmt.Sprint("kafka-", i))
						paused, isPaused := errors.AsType[*Error](err)
						switch {
						case isPaused && (errors.Is(err, io.EOF) || paused.Refused != (step == "refusal")):
							t.Fatalf("%s: %v; refused: %t; kgo must find no error to retry", step, err, paused.Refused)
						case isPaused:
							withheld++
						case err != nil:
							failed++
						}
					}
					<-time.After(100 * time.Millisecond)
					return failed, withheld
				}

				repeated := -brokers
				for range 1000 {
					failed, _ := round()
					repeated += failed
				}
				if repeated > 30 || guard.Paused() && step != "refusal" {
					t.Errorf("%s, %d brokers: repeated %d times; shown as refused: %t", step, brokers, repeated, guard.Paused())
				}

				failing = ""
				for range 100 {
					round()
				}
				if failed, withheld := round(); failed+withheld > 0 {
					t.Errorf("%s, %d brokers: 10 s later, %d logins fail and %d are withheld", step, brokers, failed, withheld)
				}
			})
		}
	}
}

// Brokers that keep failing neither pause one that works, nor turn one broker's refusals into a long pause for all.
func TestFailuresSpareOtherBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secret := newSecret()
		for range 10 {
			for _, broker := range []string{"a", "b", "c"} {
				secret.state().begin(broker)
				secret.failed(broker, io.EOF)
			}
			secret.refused("d", errWrong, Counted)
			if paused := secret.paused("e"); paused != nil {
				t.Fatal(paused)
			}
			<-time.After(time.Minute)
		}
	})
}
