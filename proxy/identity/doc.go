// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package identity passes the names of a client's certificate on to brokers.
//
// tiergate terminates TLS and does not have the client's key. So it connects to the broker with
// another certificate with the same names: one that the operator supplies, or one that it issues.
// One connection takes three steps:
//
//  1. Forwarder.Guard: the handshake with the client fails unless its certificate is verified, also
//     by the rules of a broker, and its names are allowed.
//  2. Forwarder.Certificate, only after that handshake: before its end, the client has not proved
//     that it has the key.
//  3. Present: the handshake with the broker uses that certificate and no other.
//
// docs/security.md says what the issuer's key can do.
package identity
