// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command loadtest is tiergate-loadtest at its earlier path, which scripts still build.
package main

import "tiergate/cmd/internal/loadtest"

// version is set by -ldflags "-X main.version=..." and never changed.
var version string

func main() { loadtest.Main(version) }
