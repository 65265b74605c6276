// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"tiergate/config"
)

func TestAlertRulesAreServed(t *testing.T) {
	want, err := os.ReadFile("../../../../deploy/monitoring/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	get := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:9644/alerts.yaml", nil)
	if got := wantStatus(t, http.StatusOK, routesOf(t, config.Admin{}), get); got.Body.String() != string(want) {
		t.Error("the admin port does not serve deploy/monitoring/alerts.yaml: run `make manifests`")
	}
}
