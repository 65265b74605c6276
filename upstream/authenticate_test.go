// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/test/kit/bounded"
	"tiergate/test/kit/reserved"
	"tiergate/upstream/login"
	"tiergate/upstream/login/lockout"
)

// refuseLogins makes simulated brokers respond as SaslAuthenticate does to a wrong secret, and counts those responses.
// kfake itself only hangs up.
func refuseLogins(k *kafka, refuses func(node int32, message string) bool) *atomic.Int32 {
	refusals := new(atomic.Int32)
	k.ControlKey(int16(kmsg.SASLHandshake), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		if req.(*kmsg.SASLHandshakeRequest).Mechanism != string(login.OAuthBearer) {
			return nil, nil, false
		}
		return req.ResponseKind(), nil, true // kfake lacks this mechanism
	})
	k.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		if !refuses(k.CurrentNode(), string(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)) {
			return nil, nil, false
		}
		refusals.Add(1)
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
		return resp, nil, true
	})
	return refusals
}

func saslKafka(t *testing.T) *kafka {
	return newKafka(t, kfake.EnableSASL(), kfake.Superuser("PLAIN", "tiergate", "secret"))
}

func clusterWith(t *testing.T, k *kafka, sasl *login.SASL) *Cluster {
	return newTestCluster(t, Options{BootstrapServers: k.ListenAddrs(), SASL: sasl, RequestTimeout: time.Minute}, time.Now)
}

// Many connections begin together, twice, as before and after a reload. The password is sent three times.
func TestWrongPlainPasswordIsPaused(t *testing.T) {
	k := saslKafka(t)
	refusals := refuseLogins(k, func(int32, string) bool { return true })
	for range 2 {
		c := clusterWith(t, k, &login.SASL{Mechanism: login.Plain, Username: "tiergate", Password: password("wrong")})
		var logins sync.WaitGroup
		for i := range 12 {
			logins.Go(func() {
				err := c.CapabilityOf(testContext(t), k.ListenAddrs()[i%3]).Err
				if !errors.Is(err, kerr.SaslAuthenticationFailed) {
					t.Errorf("got %v, want a refusal", err)
				}
			})
		}
		logins.Wait()

		if err := c.BrokerList(testContext(t)); pauseIn(err) == 0 {
			t.Errorf("got %v, want a pause", err)
		}
		if !c.opts.logins.paused() {
			t.Error("the metric shows no pause")
		}
	}
	if got := refusals.Load(); got != 3 {
		t.Errorf("%d refusals, want 3", got)
	}
}

// pauseIn returns the rest of the pause for which a login was withheld, or 0.
func pauseIn(err error) time.Duration {
	if paused, ok := errors.AsType[*lockout.Error](err); ok {
		return time.Until(paused.Until)
	}
	return 0
}

// All brokers refuse a secret that locks no account, as when the user is created after tiergate's start.
func TestOtherMechanismsBackOff(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("new"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, sasl := range []*login.SASL{
		{Mechanism: login.ScramSHA256, Username: "tiergate", Password: password("new")},
		{Mechanism: login.ScramSHA512, Username: "id", Password: password("new"), DelegationToken: true},
		{Mechanism: login.OAuthBearer, TokenFile: token},
	} {
		k := saslKafka(t)
		refuseLogins(k, func(int32, string) bool { return true })
		c := clusterWith(t, k, sasl)
		c.Capabilities(testContext(t))

		var err error
		eventually(t, "a withheld login", func() bool {
			err = c.CapabilityOf(testContext(t), k.ListenAddrs()[0]).Err
			return pauseIn(err) > 0
		})
		if pauseIn(err) > 10*time.Second {
			t.Errorf("%v: got %v, want a short pause", sasl, err)
		}
	}
}

// One broker lacks the user, and has many addresses. tiergate logs in at another broker by itself, which shows that
// the password is right, so the refusals never add up to a long pause.
func TestSecondOpinionPreventsTheLongPause(t *testing.T) {
	k := saslKafka(t)
	var lacksUser atomic.Bool
	var opinions atomic.Int32
	refuseLogins(k, func(node int32, _ string) bool {
		if node != 0 {
			opinions.Add(1)
		}
		return node == 0 && lacksUser.Load()
	})

	sasl := &login.SASL{Mechanism: login.Plain, Username: "tiergate", Password: password("secret")}
	options := Options{BootstrapServers: k.ListenAddrs(), SASL: sasl, RequestTimeout: time.Minute}
	c := newTestCluster(t, options, func() time.Time { return time.Now().Add(time.Minute) }) // skips the wait
	if err := c.BrokerList(testContext(t)); err != nil {
		t.Fatal(err)
	}

	lacksUser.Store(true)
	_, port, _ := net.SplitHostPort(k.ListenAddrs()[0])
	for _, host := range []string{"127.0.0.1", "localhost", "::ffff:127.0.0.1"} {
		address := net.JoinHostPort(host, port)
		before := opinions.Load()
		if err := c.CapabilityOf(testContext(t), address).Err; !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Fatalf("%s: got %v, want a refusal", address, err)
		}
		eventually(t, "a login at another broker", func() bool { return opinions.Load() > before })
	}
	for node, address := range k.ListenAddrs() {
		err := c.CapabilityOf(testContext(t), address).Err
		if (err != nil) != (node == 0) || pauseIn(err) > time.Minute {
			t.Errorf("node %d: %v", node, err)
		}
	}
}

func TestChangedSecretIsTriedAtOnce(t *testing.T) {
	k := saslKafka(t)
	refuseLogins(k, func(_ int32, message string) bool { return strings.HasSuffix(message, "wrong") })
	var secret atomic.Value
	secret.Store("wrong")
	read := func() (string, error) { return secret.Load().(string), nil }
	c := clusterWith(t, k, &login.SASL{Mechanism: login.Plain, Username: "tiergate", Password: read})
	c.Capabilities(testContext(t))
	if !c.opts.logins.paused() {
		t.Fatal("no pause")
	}
	secret.Store("secret")
	if err := c.CapabilityOf(testContext(t), k.ListenAddrs()[0]).Err; err != nil {
		t.Errorf("with the new secret: %v", err)
	}
	eventually(t, "the wish for a new broker list", func() bool { return len(c.nodes.wanted) == 1 && !c.opts.logins.paused() })
}

func TestOneBrokerRefuses(t *testing.T) {
	k := saslKafka(t)
	refuseLogins(k, func(node int32, _ string) bool { return node == 0 })
	sasl := &login.SASL{Mechanism: login.Plain, Username: "tiergate", Password: password("secret")}
	for range 3 {
		c := clusterWith(t, k, sasl)
		for node, address := range k.ListenAddrs() {
			err := c.CapabilityOf(testContext(t), address).Err
			if (err != nil) != (node == 0) {
				t.Errorf("node %d: %v", node, err)
			}
		}
		if err := c.BrokerList(testContext(t)); err != nil { // the request passes over the paused broker
			t.Error(err)
		}
	}
}

func TestHangingUpIsNoRefusal(t *testing.T) {
	k := saslKafka(t)
	c := clusterWith(t, k, &login.SASL{Mechanism: login.Plain, Username: "tiergate", Password: password("wrong")})
	for _, address := range k.ListenAddrs() {
		if err := c.CapabilityOf(testContext(t), address).Err; err == nil || c.opts.logins.paused() {
			t.Errorf("got %v; paused: %v", err, c.opts.logins.paused())
		}
	}
}

// A broker can refuse a token although the client secret is right, for example after the issuer has changed its keys.
func TestRefusedTokenIsNotUsedAgain(t *testing.T) {
	var issued atomic.Int32
	endpoint := reserved.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"token-%d","expires_in":3600}`, issued.Add(1))
	}))
	defer endpoint.Close()
	k := saslKafka(t)
	refuseLogins(k, func(int32, string) bool { return true })
	c := clusterWith(t, k, &login.SASL{Mechanism: login.OAuthBearer, Username: "id", Password: password("s"), TokenEndpoint: endpoint.URL})
	client, err := c.newServiceClient(k.ListenAddrs()...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, broker := range client.SeedBrokers() {
		if _, err := broker.Request(testContext(t), kmsg.NewPtrMetadataRequest()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("got %v, want a refusal", err)
		}
	}
	if got := issued.Load(); got < 2 {
		t.Errorf("%d tokens, want a new one after the first refusal", got)
	}
}

// However often the broker list is requested, a login that fails without a refusal is tried twice, and then pauses.
// A pause lasts at least a second, which gives the limit on a slow machine too.
func TestFailedLoginsArePaused(t *testing.T) {
	var tries atomic.Int32
	endpoint := func(status int) string {
		server := reserved.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" { // Each try has a second request, with the secret in the form.
				tries.Add(1)
			}
			w.WriteHeader(status)
		}))
		bounded.Cleanup(t, server.Close)
		return server.URL
	}
	oauth := func(url string) *login.SASL {
		return &login.SASL{Mechanism: login.OAuthBearer, Username: "id", Password: password("s"), TokenEndpoint: url}
	}
	for want, sasl := range map[string]*login.SASL{
		"status 429":         oauth(endpoint(http.StatusTooManyRequests)),
		"status 403":         oauth(endpoint(http.StatusForbidden)),
		"connection refused": oauth("http://" + refusing(t)),
		"no such file":       {Mechanism: login.Plain, Username: "tiergate", Password: login.SecretFile(filepath.Join(t.TempDir(), "gone"))},
		"during the login":   {Mechanism: login.Plain, Username: "tiergate", Password: password("makes kfake hang up")},
	} {
		k := newKafka(t, kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "tiergate", "secret"))
		var handshakes atomic.Int32
		k.ControlKey(int16(kmsg.SASLHandshake), func(req kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			handshakes.Add(1)
			return req.ResponseKind(), nil, sasl.Mechanism == login.OAuthBearer // kfake lacks this mechanism
		})
		tries.Store(0)
		began := time.Now()
		c := clusterWith(t, k, sasl)
		withheld := 0
		for ctx := testContext(t); withheld < 50; {
			if ctx.Err() != nil {
				t.Fatalf("%s: logins are not paused", want)
			}
			_, err := c.requestBrokerList(ctx)
			paused, ok := errors.AsType[*lockout.Error](err)
			if !ok || !paused.Withheld {
				continue
			}
			withheld++
			if !strings.Contains(err.Error(), want) || paused.Refused || c.opts.logins.paused() {
				t.Fatalf("got %v, want %q, which is no refusal; the metric shows a pause: %t", err, want, c.opts.logins.paused())
			}
		}
		if most := 2 + int32(time.Since(began)/time.Second); handshakes.Load() > most || tries.Load() > most {
			t.Errorf("%s: %d logins and %d tries at the endpoint, want at most %d", want, handshakes.Load(), tries.Load(), most)
		}
	}
}
