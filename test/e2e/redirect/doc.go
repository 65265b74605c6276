// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package redirect tests cmd/tiergate/broker/redirect with the real kernel, in a network namespace of its own.
// It needs root, iproute2 and nft.
package redirect
