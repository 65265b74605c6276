// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package clientrecovery checks that real clients behind tiergate are not stuck when real brokers move or hang.
// It asserts no pause: `make client-recovery` compares the pauses with those of direct clients.
package clientrecovery
