// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package brokerfile

import "errors"

func processOf(int) (process, error) { return process{}, errors.ErrUnsupported }

func startedWith(string) []process { return nil }

func inContainer(string) int { return 0 }

func enter(int) (process, error) { return process{}, errors.New("--broker-pid needs Linux") }

// LockHolder cannot tell which process has locked the log directories, because that needs Linux.
func LockHolder([]string) (pid int, err error) { return 0, errors.ErrUnsupported }
