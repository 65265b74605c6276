# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: Packages
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The version comes from git describe.
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26" # go.mod names the oldest patch release, which lacks security fixes.
          check-latest: true
      - run: make dist
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist/
