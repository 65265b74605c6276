# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# golangci-lint v2, pinned in the Makefile. Nothing is on by default: every linter here
# was chosen. imports_test.go has the import rules.
version: "2"

run:
  timeout: 15m

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - errcheck
    - errorlint   # errors.Is and As, and %w
    - exhaustive  # states are switched over whole
    - forbidigo   # what is not done here
    - gosec
    - govet
    - misspell
    - nolintlint  # an exception says which and why
    - revive
    - staticcheck
    - unparam
    - unused
  settings:
    exhaustive:
      default-signifies-exhaustive: false
      ignore-types: ['^github.com/twmb/franz-go', '^reflect\.Kind$'] # other people's lists, of which we treat some
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^time\.Sleep$', msg: "wait for a condition; in a synctest bubble for <-time.After"}
        - {pattern: '^fmt\.Print(f|ln)?$', msg: "log with slog; commands write to the writer they are given"}
        - {pattern: '^log\.', pkg: ^log$, msg: use log/slog}
        - {pattern: '^(print|println)$', msg: use log/slog}
        - {pattern: '^slog\.(Debug|Info|Warn|Error)(Context)?$', msg: use the Logger of the Options}
    gosec:
      excludes:
        - G104 # errcheck's
        - G304 # files named by the operator are what a command opens
        - G703 # the same, found by another analysis
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
          arguments: [{allow-types-before: '*testing.T,*testing.F,testing.TB,*rapid.T'}]
        - name: context-keys-type
        - name: dot-imports
        - name: early-return
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: exported
          arguments: [disableStutteringCheck, disableChecksOnConstants]
        - name: flag-parameter # no boolean parameters
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: var-naming
          arguments: [[API], [], [{skip-package-name-checks: true}]] # ApiVersions is Kafka's word
  exclusions:
    generated: strict
    presets: [std-error-handling] # closing what was only read
    rules:
      - path: _test\.go$
        linters: [errcheck, gosec, unparam]
      - path: _test\.go$
        linters: [revive]
        text: "^(flag-parameter|exported|unused-parameter|redefines-builtin-id|context-as-argument)"
      - path: _test\.go$
        linters: [forbidigo]
        text: fmt\.Print
      - path: ^(codec|rewrite|proxy|cache/tiered)/
        linters: [gosec]
        text: G115 # wire code converts all the time, after the cursors of codec have checked the bounds
      - path: ^(loadtest|internal)/
        linters: [gosec] # starts programs, writes scratch files

formatters:
  enable:
    - gofumpt
  settings:
    gofumpt:
      module-path: tiergate
