// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package admin

import (
	_ "embed" // alerts.yaml
	"io"
	"net/http"
)

// alertRules is a copy of deploy/monitoring/alerts.yaml, which `make manifests` writes. Go cannot embed a file of another
// module.
//
//go:embed alerts.yaml
var alertRules string

// alerts serves the rules for Prometheus that fit this binary, for those who have nothing but the binary.
func alerts(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/yaml")
	_, _ = io.WriteString(w, alertRules)
}
