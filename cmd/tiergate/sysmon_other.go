// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package main

// slowSysmon does nothing: only Linux has timer slack.
func slowSysmon() {}
