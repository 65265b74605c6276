# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: Set up the toolchains
description: Installs what .ci/run expects of a machine. The runner's image has Maven, Rust, gcc and make.
inputs:
  go-version:
    description: A Go version such as "1.26". The default is the Go of releases, RELEASE_GO in the Makefile.
    required: false
runs:
  using: composite
  steps:
    - id: release
      shell: bash
      run: sed -n 's/^RELEASE_GO ?= go/go=/p' Makefile | grep . >>"$GITHUB_OUTPUT"
    - uses: actions/setup-go@v5
      with:
        go-version: ${{ inputs.go-version || steps.release.outputs.go }}
        check-latest: true
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: "17"
    - uses: actions/setup-node@v4
      with:
        node-version: "20"
    - uses: actions/setup-python@v5
      with:
        python-version: "3.11"
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
