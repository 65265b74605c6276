// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lockout

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The tests run on the simulated clock of synctest. Those of package upstream have kgo and a simulated cluster.

var errWrong = errors.New("wrong secret")

func longIfWrong(err error) Pauses {
	if errors.Is(err, errWrong) {
		return Long()
	}
	return nil
}

func newSecret() Secret {
	fingerprint := FingerprintOf(rand.Text())
	return Secret{Fingerprint: fingerprint, Reread: func() Fingerprint { return fingerprint }}
}

func TestPausesGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secret := newSecret()
		began := time.Now()
		var tries []time.Duration
		for range 24 * 60 {
			_ = secret.Login(t.Context(), func() error {
				tries = append(tries, time.Since(began))
				return errWrong
			}, longIfWrong)
			<-time.After(time.Minute)
		}
		if got, want := fmt.Sprint(tries), "[0s 5m0s 35m0s 2h35m0s 8h35m0s 14h35m0s 20h35m0s]"; got != want {
			t.Errorf("tries in a day: %s, want %s", got, want)
		}
	})
}

func TestPauseOutlastsManyOtherSecrets(t *testing.T) {
	secret := newSecret()
	secret.state().refused(refusal{issuer, errWrong}, Long())
	for range 2 * maxSecrets {
		newSecret().state().accepted("a")
	}
	if secret.paused(issuer) == nil || len(process.states) > maxSecrets {
		t.Errorf("the pause is %v, and there are %d states", secret.paused(issuer), len(process.states))
	}
}

func TestLoginsThatBeginTogether(t *testing.T) {
	for _, c := range []struct {
		outcome error
		tries   int32
		took    time.Duration
	}{
		{errWrong, 1, time.Second},
		{nil, 8, 2 * time.Second}, // after the first success the others overlap
		{errors.New("no response"), 8, 8 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			secret := newSecret()
			began := time.Now()
			var tries atomic.Int32
			var logins sync.WaitGroup
			login := func() error {
				tries.Add(1)
				<-time.After(time.Second)
				return c.outcome
			}
			for range 8 {
				logins.Go(func() {
					if err := secret.Login(t.Context(), login, longIfWrong); !errors.Is(err, c.outcome) {
						t.Errorf("got %v, want %v", err, c.outcome)
					}
				})
			}
			logins.Wait()
			if tries.Load() != c.tries || time.Since(began) != c.took {
				t.Errorf("%v: %d tries in %v, want %d in %v", c.outcome, tries.Load(), time.Since(began), c.tries, c.took)
			}
		})
	}
}

func TestPausesOfBrokers(t *testing.T) {
	// A step is a wait, the name of a broker that refuses, or a plus sign and the name of one that accepts.
	for name, c := range map[string]struct {
		steps []any
		want  string // the pauses of the brokers a, b and c
	}{
		"one refuses":                   {[]any{"a"}, "[10s 0s 0s]"},
		"one refuses overlapping ones":  {[]any{"a", "a", "a"}, "[10s 0s 0s]"},
		"one keeps refusing":            {[]any{"a", time.Minute, "a", time.Hour, "a"}, "[30m0s 0s 0s]"},
		"it has loaded the user":        {[]any{"a", time.Minute, "+a"}, "[0s 0s 0s]"},
		"another one accepts":           {[]any{"a", time.Minute, "a", time.Hour, "a", "+b"}, "[5m0s 0s 0s]"},
		"two refuse":                    {[]any{"a", "b"}, "[5m0s 5m0s 5m0s]"},
		"all refuse at the same moment": {[]any{"a", "b", "c"}, "[5m0s 5m0s 5m0s]"},
		"a third refuses later":         {[]any{"a", "b", time.Hour, "c"}, "[30m0s 30m0s 30m0s]"},
		"two keep refusing":             {[]any{"a", "b", time.Hour, "a"}, "[30m0s 30m0s 0s]"},
		"a rolling restart":             {[]any{"a", time.Minute, "+a", "b"}, "[0s 10s 0s]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			secret := newSecret()
			for _, step := range c.steps {
				broker, _ := step.(string)
				switch {
				case broker == "":
					<-time.After(step.(time.Duration))
				case broker[0] == '+':
					secret.state().accepted(broker[1:])
				default:
					secret.state().refused(refusal{broker, errWrong}, Long())
				}
			}
			pauses := make([]time.Duration, 3)
			for i, broker := range []string{"a", "b", "c"} {
				if paused := secret.paused(broker); paused != nil {
					pauses[i] = time.Until(paused.Until)
				}
			}
			if got := fmt.Sprint(pauses); got != c.want {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		})
	}
}

// sink is a connection to a broker that never responds.
type sink struct{ net.Conn }

func (sink) Write(b []byte) (int, error) { return len(b), nil }

func TestSilentBrokerDelaysOthersBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guard := NewGuard(t.Context(), Mechanism{Fingerprint: newSecret().Reread}, nil, Events{})
		began := time.Now()
		for _, address := range []string{"silent:1", "next:1"} {
			conn := guard.Dialed(sink{}, address)
			for _, req := range []kmsg.Request{new(kmsg.SASLHandshakeRequest), new(kmsg.SASLAuthenticateRequest)} {
				if _, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 1)); err != nil {
					t.Fatal(err)
				}
			}
		}
		if waited := time.Since(began); waited != maxTurn || guard.Paused() {
			t.Errorf("waited %v, want %v; paused: %v", waited, maxTurn, guard.Paused())
		}
	})
}

func TestGuardReportsTheEndOfAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		resumed := make(chan time.Time, 1)
		guard := NewGuard(ctx, Mechanism{Fingerprint: newSecret().Reread}, nil, Events{Resumed: func() { resumed <- time.Now() }})
		refused := guard.secret().refused("a", errWrong, Short())
		guard.note(refused)
		if !guard.Paused() {
			t.Error("not paused after a refusal")
		}
		if at := <-resumed; !at.Equal(refused.Until) || guard.Paused() {
			t.Errorf("resumed at %v, want %v; paused: %v", at, refused.Until, guard.Paused())
		}
	})
}

// A response can arrive in pieces of any size.
func TestRefusalIn(t *testing.T) {
	for version := range int16(3) {
		resp := kmsg.SASLAuthenticateResponse{Version: version, ErrorCode: kerr.SaslAuthenticationFailed.Code, ErrorMessage: new("no")}
		frame := make([]byte, 8)
		if resp.IsFlexible() {
			frame = append(frame, 0)
		}
		frame = resp.AppendTo(frame)
		frame[3] = byte(len(frame) - 4)
		for n := range len(frame) {
			if err := refusalIn(frame[:n], version); err != nil {
				t.Errorf("version %d, %d bytes of %x: %v", version, n, frame, err)
			}
		}
		if err := refusalIn(frame, version); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("version %d, %x: got %v, want a refusal", version, frame, err)
		}
	}
}
