// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package logdir

func isMountRoot(string) (isRoot, isKnown bool) { return false, false }

// withoutUmask keeps the umask, because only Linux lets a thread have its own.
func withoutUmask(create func() error) error { return create() }
