// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package identity holds tests only: real brokers that identify users by certificate, and what
// clients and followers get from them through tiergate.
package identity
