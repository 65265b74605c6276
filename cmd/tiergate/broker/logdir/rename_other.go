// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package logdir

func (d *Dir) rename(from, to string) error { return d.renameIfAbsent(from, to) }
