# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: Set up the toolchains
description: Installs what .ci/run expects of a machine. The runner's image has Maven, Rust, gcc and make.
runs:
  using: composite
  steps:
    - id: release
      shell: bash
      run: sed -n 's/^RELEASE_GO ?= go/go=/p' Makefile | grep . >>"$GITHUB_OUTPUT"
    - uses: actions/setup-go@v5
      with:
        go-version: ${{ steps.release.outputs.go }}
        check-latest: true
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: "25"
    - uses: actions/setup-node@v4
      with:
        node-version: "26"
    - uses: actions/setup-python@v5
      with:
        python-version-file: .python-version
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
