// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

// Five clients request a token, and then one with a new secret does. oauth2 sends each failing request twice.
func TestTokenEndpointRefusals(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		want   int32
	}{
		{http.StatusUnauthorized, "invalid_client", 2},
		{http.StatusUnauthorized, "", 2},
		{http.StatusBadRequest, "invalid_scope", 2},
		{http.StatusBadRequest, "temporarily_unavailable", 10},
		{http.StatusNotFound, "", 10},
		{http.StatusTooManyRequests, "slow_down", 10},
		{http.StatusServiceUnavailable, "invalid_client", 10},
	} {
		var requests atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(c.status)
			fmt.Fprintf(w, `{"error":%q}`, c.code)
		}))
		t.Cleanup(server.Close)
		login := func(secret string) {
			mechanism, err := (&SASL{Mechanism: OAuthBearer, Username: "id", Password: fixed(secret), TokenEndpoint: server.URL}).Authenticator()
			if err != nil {
				t.Fatal(err)
			}
			if _, _, err := mechanism.Authenticate(t.Context(), "broker:1"); err == nil {
				t.Errorf("%+v: a token", c)
			}
		}
		for range 5 {
			login("wrong")
		}
		if got := requests.Swap(0); got != c.want {
			t.Errorf("%+v: %d requests", c, got)
		}
		login("changed")
		if requests.Load() == 0 {
			t.Errorf("%+v: the changed secret was not tried", c)
		}
	}
}
