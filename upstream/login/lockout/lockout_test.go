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
	"github.com/twmb/franz-go/pkg/sasl"
)

// The tests run on the simulated clock of synctest. Those of package upstream have kgo and a simulated cluster.

var errWrong = errors.New("wrong secret")

func countedIfWrong(err error) (Failure, error) {
	if errors.Is(err, errWrong) {
		return Counted, err
	}
	return Unavailable, err
}

func newSecret() Secret {
	fingerprint := FingerprintOf(rand.Text())
	return Secret{Fingerprint: fingerprint, Reread: func() Fingerprint { return fingerprint }}
}

func TestPausesGrow(t *testing.T) {
	for _, c := range []struct {
		failure Failure
		step    time.Duration
		want    string
	}{
		{failure: Counted, step: time.Minute, want: "[0s 5m0s 35m0s 2h35m0s 8h35m0s 14h35m0s 20h35m0s]"},
		{failure: Uncounted, step: time.Second, want: "[0s 1s 3s 7s 15s 25s 35s]"},
		{failure: Unavailable, step: time.Second, want: "[0s 1s 2s 4s 8s 16s 26s]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			secret := newSecret()
			began := time.Now()
			var tries []time.Duration
			for len(tries) < 7 {
				_ = secret.Login(t.Context(), func() (Failure, error) {
					tries = append(tries, time.Since(began))
					return c.failure, errWrong
				})
				<-time.After(c.step)
			}
			if got := fmt.Sprint(tries); got != c.want {
				t.Errorf("failure %d: tries at %s, want %s", c.failure, got, c.want)
			}
		})
	}
}

// Every broker refuses a right secret for a time. However long that lasts, all are tried again within 10 s.
func TestRefusalsThatLockNothing(t *testing.T) {
	for name, c := range map[string]struct {
		mechanism Mechanism
		message   string
	}{
		"the SCRAM user does not exist yet": {
			message: "Authentication failed during authentication due to invalid credentials",
		},
		"the directory is down": {
			mechanism: Mechanism{Lockable: true},
			message:   "Authentication failed: credentials for user could not be verified",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			secret := newSecret()
			cause := errors.New(c.message)
			for round := range 100 {
				for _, broker := range []string{"a", "b", "c", "d"} {
					if paused := secret.paused(broker); paused != nil {
						t.Fatalf("%s, round %d: %v", name, round, paused)
					}
					refused := secret.refused(broker, cause, c.mechanism.failureOf(cause))
					if _, ok := refused.SecondOpinionAt(); ok || refused.Repeated != (round > 0) {
						t.Fatalf("%s, round %d: second opinion %t, repeated %t", name, round, ok, refused.Repeated)
					}
				}
				<-time.After(10 * time.Second)
			}
		})
	}
}

// At the time of a second opinion, only brokers that have not refused may be tried, also after a long pause.
func TestTimeOfASecondOpinion(t *testing.T) {
	for _, refusers := range [][]string{{"a"}, {"a", "b", "c"}} {
		synctest.Test(t, func(t *testing.T) {
			secret := newSecret()
			var last *Error
			for _, broker := range refusers {
				last = secret.refused(broker, errWrong, Counted)
			}
			at, ok := last.SecondOpinionAt()
			<-time.After(time.Until(at))
			if !ok || secret.paused("a") == nil || secret.paused("d") != nil {
				t.Errorf("%v: wanted %t; a: %v; d: %v", refusers, ok, secret.paused("a"), secret.paused("d"))
			}
		})
	}
}

func TestPauseOutlastsManyOtherSecrets(t *testing.T) {
	secret := newSecret()
	secret.state().refused(refusal{issuer, errWrong}, Counted)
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
		{errors.New("no response"), 2, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			secret := newSecret()
			began := time.Now()
			var tries atomic.Int32
			var logins sync.WaitGroup
			login := func() (Failure, error) {
				tries.Add(1)
				<-time.After(time.Second)
				return countedIfWrong(c.outcome)
			}
			for range 8 {
				logins.Go(func() {
					if err := secret.Login(t.Context(), login); !errors.Is(err, c.outcome) {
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
		"one refuses":            {steps: []any{"a"}, want: "[15s 0s 0s]"},
		"overlapping logins":     {steps: []any{"a", "a", "a"}, want: "[15s 0s 0s]"},
		"one keeps refusing":     {steps: []any{"a", time.Minute, "a", time.Minute, "a"}, want: "[5m5s 0s 0s]"},
		"and then another one":   {steps: []any{"a", time.Hour, "a", time.Hour, "a", "b"}, want: "[5m5s 5m5s 5m0s]"},
		"it has loaded the user": {steps: []any{"a", time.Minute, "+a"}, want: "[0s 0s 0s]"},
		"another one accepts":    {steps: []any{"a", time.Minute, "a", time.Minute, "a", "+b"}, want: "[15s 0s 0s]"},
		"one has two addresses":  {steps: []any{"a", "b"}, want: "[15s 15s 0s]"},
		"and keeps refusing":     {steps: []any{"a", "b", "+c", time.Minute, "a", "b"}, want: "[15s 15s 0s]"},
		"three refuse":           {steps: []any{"a", "b", "d"}, want: "[25s 25s 20s]"},
		"more refuse together":   {steps: []any{"a", "b", "d", "e", "f"}, want: "[25s 25s 20s]"},
		"a fourth refuses later": {steps: []any{"a", "b", "d", time.Hour, "e"}, want: "[5m5s 5m5s 5m0s]"},
		"and then a fifth":       {steps: []any{"a", "b", "d", time.Hour, "e", time.Hour, "f"}, want: "[30m5s 30m5s 30m0s]"},
		"two keep refusing":      {steps: []any{"a", "b", time.Minute, "a"}, want: "[5m5s 5m5s 5m0s]"},
		"a rolling restart":      {steps: []any{"a", time.Minute, "+a", "b"}, want: "[0s 15s 0s]"},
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
					secret.state().refused(refusal{broker, errWrong}, Counted)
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

// Clients try every broker once a second. The time decides when the long pause begins, and not the number of brokers.
func TestStrikesCountByTime(t *testing.T) {
	for _, brokers := range []int{1, 2, 3, 50} {
		for validAfter, longestWait := range map[time.Duration]time.Duration{
			6 * time.Second: 25 * time.Second, grace: 30 * time.Second, time.Minute: 6 * time.Minute,
		} {
			synctest.Test(t, func(t *testing.T) {
				secret := newSecret()
				began := time.Now()
				failures := 0
				for ; ; <-time.After(time.Second) {
					for i := range brokers {
						broker := fmt.Sprint("kafka-", i)
						switch waited := time.Since(began); {
						case secret.paused(broker) != nil:
						case waited < validAfter:
							secret.refused(broker, errWrong, Counted)
							failures++
						default:
							if waited > longestWait || failures > 4 { // Directories often lock at the fifth failure.
								t.Errorf("%d brokers, valid after %v: a login after %v and %d failures", brokers, validAfter, waited, failures)
							}
							return
						}
					}
				}
			})
		}
	}
}

// token is a mechanism that gets its token at the first login.
type token struct{ get func() }

func (token) Name() string { return "OAUTHBEARER" }

func (t token) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	t.get()
	return nil, nil, nil
}

// The brokers refuse every token for ten minutes, and each login is that of a new client.
func TestRefusedTokensAreRenewedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secret := FingerprintOf("old")
		guard := NewGuard(t.Context(), Mechanism{Fingerprint: func() Fingerprint { return secret }, Metered: true}, nil, Events{})
		began := time.Now()
		var issued []time.Duration
		build := func() (sasl.Mechanism, error) {
			return token{sync.OnceFunc(func() { issued = append(issued, time.Since(began)) })}, nil
		}
		for ; time.Since(began) < 10*time.Minute; <-time.After(time.Second) {
			if time.Since(began) == 8*time.Minute {
				secret = FingerprintOf("new")
			}
			mechanism, _ := guard.NewMechanism(build)
			mechanism.Authenticate(t.Context(), "a")
			guard.brokerRefusals.Add(1)
		}
		if got, want := fmt.Sprint(issued), "[0s 1s 3m1s 6m1s 8m0s]"; got != want {
			t.Errorf("tokens at %s, want %s", got, want)
		}
	})
}

// sink is a connection to a broker that never responds.
type sink struct{ net.Conn }

func (sink) Write(b []byte) (int, error) { return len(b), nil }
func (sink) Close() error                { return nil }

func TestSilentBrokerDelaysOthersBriefly(t *testing.T) {
	for lockable, want := range map[bool]time.Duration{true: maxTurn, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			guard := NewGuard(t.Context(), Mechanism{Fingerprint: newSecret().Reread, Lockable: lockable}, nil, Events{})
			began := time.Now()
			for _, address := range []string{"silent:1", "next:1"} {
				conn := guard.Dialed(sink{}, address)
				for _, req := range []kmsg.Request{new(kmsg.SASLHandshakeRequest), new(kmsg.SASLAuthenticateRequest)} {
					if _, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 1)); err != nil {
						t.Fatal(err)
					}
				}
			}
			if waited := time.Since(began); waited != want || guard.Paused() {
				t.Errorf("waited %v, want %v; paused: %v", waited, want, guard.Paused())
			}
		})
	}
}

// kgo takes a request to the next broker after a net.OpError. That must end when no broker is left.
func TestRequestsPassOverAPausedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guard := NewGuard(t.Context(), Mechanism{Fingerprint: newSecret().Reread}, []string{"a", "b"}, Events{})
		send := func(conn net.Conn, key kmsg.Key) error {
			_, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, key.Request(), 1))
			return err
		}
		check := func(when string, want, withoutDial bool) {
			synctest.Wait()
			err := send(guard.Dialed(sink{}, "a"), kmsg.SASLHandshake)
			if _, got := errors.AsType[*net.OpError](err); got != want || !errors.Is(err, errWrong) {
				t.Errorf("%s: %v; passes over: %t, want %t", when, err, got, want)
			}
			if err := guard.PassOver("a"); (err != nil) != withoutDial {
				t.Errorf("%s: before the dial: %v; want it passed over: %t", when, err, withoutDial)
			}
		}

		guard.secret().refused("a", errWrong, Uncounted)
		check("one bootstrap server is left", true, false)
		guard.secret().refused("b", errWrong, Uncounted)
		check("none is left", false, false)

		other := guard.Dialed(sink{}, "c")
		for _, key := range []kmsg.Key{kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.Metadata} {
			send(other, key)
		}
		check("another broker is connected", true, true)
		other.Close()
		check("its connection has ended", false, false)
	})
}

func TestGuardReportsTheEndOfAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		resumed := make(chan time.Time, 1)
		guard := NewGuard(ctx, Mechanism{Fingerprint: newSecret().Reread}, nil, Events{Resumed: func() { resumed <- time.Now() }})
		refused := guard.secret().refused("a", errWrong, Uncounted)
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
			if err := errorIn(frame[:n], kmsg.SASLAuthenticate, version); err != nil {
				t.Errorf("version %d, %d bytes of %x: %v", version, n, frame, err)
			}
		}
		if err := errorIn(frame, kmsg.SASLAuthenticate, version); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("version %d, %x: got %v, want a refusal", version, frame, err)
		}
	}
}
