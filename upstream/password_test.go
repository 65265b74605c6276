// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/test/kit/fixture"
	"tiergate/test/kit/reserved"
	"tiergate/upstream/login"
)

// The service client has a token, so only a request to the endpoint shows whether a new client secret works.
func TestCheckOfAClientSecret(t *testing.T) {
	var valid, inFile atomic.Pointer[string]
	valid.Store(new("first"))
	inFile.Store(new("first"))
	endpoint := reserved.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if _, secret, _ := r.BasicAuth(); secret != *valid.Load() {
			w.WriteHeader(http.StatusUnauthorized)
			_, _ = io.WriteString(w, `{"error": "invalid_client"}`)
			return
		}
		_, _ = io.WriteString(w, `{"access_token": "token", "expires_in": 3600}`)
	}))
	defer endpoint.Close()
	k := newKafka(t)
	for _, key := range []kmsg.Key{kmsg.SASLHandshake, kmsg.SASLAuthenticate} {
		k.ControlKey(int16(key), func(req kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			return req.ResponseKind(), nil, true
		})
	}
	read := func() (string, error) { return *inFile.Load(), nil }
	c := clusterWith(t, k, &login.SASL{Mechanism: login.OAuthBearer, Username: "id", TokenEndpoint: endpoint.URL, Password: read})
	if err := c.BrokerList(testContext(t)); err != nil {
		t.Fatal(err)
	}

	inFile.Store(new("wrong"))
	if err := c.CheckPassword(testContext(t)); !isRefusal(err) {
		t.Errorf("a wrong secret: got %v, want a refusal", err)
	}
	valid.Store(new("second"))
	inFile.Store(new("second"))
	if err := c.CheckPassword(testContext(t)); err != nil || c.Password.Keep() {
		t.Errorf("a rotated secret: got %v, want it in use", err)
	}
}

// After a failed reload, a password that the brokers have refused must not stand in for the file's.
func TestRefusedPasswordIsNotKept(t *testing.T) {
	var inFile atomic.Pointer[string]
	inFile.Store(new("secret"))
	var revoked atomic.Bool
	k := saslKafka(t)
	refuseLogins(k, func(int32, string) bool { return revoked.Load() })
	read := func() (string, error) { return *inFile.Load(), nil }
	c := clusterWith(t, k, &login.SASL{Mechanism: login.Plain, Username: "tiergate", Password: read})
	if err := c.BrokerList(testContext(t)); err != nil {
		t.Fatal(err)
	}

	revoked.Store(true)
	if err := c.CapabilityOf(testContext(t), k.ListenAddrs()[0]).Err; !isRefusal(err) {
		t.Fatalf("got %v, want a refusal", err)
	}
	fixture.Await(t, "the password is given up", func() bool {
		accepted, _, _ := c.Password.changed()
		return accepted == ""
	})

	inFile.Store(new("second"))
	if c.Password.Keep() {
		t.Error("the refused password is kept")
	}
}
