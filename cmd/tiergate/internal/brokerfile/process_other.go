// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package brokerfile

import "errors"

type processes struct{}

func openProcesses() (processes, error) { return processes{}, nil }

func (processes) close() {}

func (processes) enter(int) error { return errors.New("--broker-pid needs Linux") }

func (processes) jaasFile([]string) string { return "" }
