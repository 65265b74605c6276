# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "targets=$(.ci/release --list | jq --raw-input --compact-output 'split(" ") - ["ci-packages"]')" >>"$GITHUB_OUTPUT"
  # Each step of the release check gets a machine of its own.
  step:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.list.outputs.targets) }}
    env:
      TARGET: ${{ matrix.target }}
      TEST_TIER: release
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The compatibility tests build the last release.
      - uses: ./.github/actions/setup
      # The tests create network namespaces and install packages, so they run as root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run ci-packages "$TARGET"
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs-${{ matrix.target }}
          path: bin/test/*.json
  # This is the one check that a protected branch needs. It always runs, because a skipped check counts as passed.
  ci:
    needs: step
    if: always()
    runs-on: ubuntu-24.04
    env:
      RESULT: ${{ needs.step.result }}
    steps:
      - run: test "$RESULT" = success
