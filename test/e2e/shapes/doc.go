// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package shapes plays every event of a cluster in every shape of network between tiergate and the brokers. The brokers,
// forwarders and routers are simulated, and the tiergate binary is real. `make test-shapes` runs it.
// Many cells run at once against real timeouts, so the table needs a machine that is not overloaded.
//
// table_test.go has the shapes and the events, and what each cell must show. Package forwarders confirms a sample
// of the cells with real brokers and HAProxy.
package shapes
