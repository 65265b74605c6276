// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package forwarders confirms a sample of the cells of package shapes with real brokers. HAProxy is an SNI router, and a
// forwarder that ends TLS. One broker stops, and then the other.
package forwarders
