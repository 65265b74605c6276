// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package recovery

func hasRoom(string, uint64) bool { return false }
