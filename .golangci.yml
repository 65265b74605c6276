# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# golangci-lint v2, pinned in mk/ci.mk. Nothing is on by default: every linter here
# was chosen.
version: "2"

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - depguard    # the directions of imports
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
    # ARCHITECTURE.md says what each folder may import. A package's own tests may also use the rigs and the test kit.
    depguard:
      rules:
        base:
          list-mode: lax
          files: ["!$test", "${config-path}/codec/**"]
          allow: [tiergate/codec]
          deny: [{pkg: tiergate/}]
        internal:
          list-mode: lax
          files: ["!$test", "${config-path}/internal/**"]
          allow: [tiergate/internal/]
          deny: [{pkg: tiergate/}]
        rewrite:
          list-mode: lax
          files: ["!$test", "${config-path}/rewrite/**"]
          allow: [tiergate/codec, tiergate/rewrite]
          deny: [{pkg: tiergate/}]
        cache:
          list-mode: lax
          files: ["!$test", "${config-path}/cache/**"]
          allow: [tiergate/codec, tiergate/cache]
          deny: [{pkg: tiergate/}]
        upstream:
          list-mode: lax
          files: ["!$test", "${config-path}/upstream/**"]
          allow: [tiergate/codec, tiergate/internal/, tiergate/rewrite, tiergate/cache, tiergate/upstream/]
          deny: [{pkg: tiergate/}]
        proxy:
          list-mode: lax
          files: ["!$test", "${config-path}/proxy/**"]
          allow: [tiergate/codec, tiergate/internal/, tiergate/rewrite, tiergate/cache, tiergate/upstream/, tiergate/proxy/]
          deny: [{pkg: tiergate/}]
        config:
          list-mode: lax
          files: ["!$test", "${config-path}/config/**"]
          allow: [tiergate/codec, tiergate/internal/, tiergate/rewrite, tiergate/cache, tiergate/upstream/, tiergate/proxy/identity, tiergate/config]
          deny: [{pkg: tiergate/}]
        tiergate:
          list-mode: lax
          files: ["!$test", "${config-path}/cmd/tiergate/**"]
          deny: [{pkg: tiergate/loadtest}, {pkg: tiergate/test/}]
        loadtest:
          list-mode: lax
          files: ["!$test", "${config-path}/loadtest/**", "${config-path}/cmd/tiergate-loadtest/**"]
          deny: [{pkg: tiergate/cmd/}, {pkg: tiergate/test/}]
        # The rigs do not know the load test's commands.
        rigs:
          list-mode: lax
          files: ["!$test", "${config-path}/loadtest/rig/**"]
          allow: [tiergate/loadtest/rig/, tiergate/loadtest/report]
          deny: [{pkg: tiergate/loadtest/}]
        # Nothing builds on a suite.
        suites:
          list-mode: lax
          files: ["$all", "!${config-path}/test/e2e/**"]
          deny: [{pkg: tiergate/test/e2e}, {pkg: tiergate/test/repo}]
        # A core has no socket, goroutine or clock. Responses and the time are its arguments.
        cores:
          list-mode: lax
          files:
            - "!$test"
            - "${config-path}/{codec,rewrite,cache/tiered,upstream/election,cmd/tiergate/broker/recovery}/**"
          allow: [tiergate/codec, tiergate/rewrite/pendingupload, tiergate/upstream/election, github.com/twmb/franz-go/pkg/kmsg, github.com/twmb/franz-go/pkg/kerr]
          deny:
            - pkg: context
            - pkg: log
            - pkg: math/rand
            - pkg: net
            - pkg: os
            - pkg: runtime
            - pkg: sync
            - pkg: syscall
            - pkg: time
            - pkg: github.com/
            - pkg: golang.org/
            - pkg: tiergate/
        # The packages that serve clients or inspect a cluster do not depend on the broker tools.
        broker-tools:
          list-mode: lax
          files: ["!$test", "${config-path}/cmd/tiergate/{server,inspect,shell,hostacl}/**"]
          deny: [{pkg: tiergate/cmd/tiergate/broker/}]
        # The commands that inspect a cluster build on the server's packages, and not the other way round.
        server:
          list-mode: lax
          files: ["${config-path}/cmd/tiergate/{server,shell,hostacl}/**"]
          deny: [{pkg: tiergate/cmd/tiergate/inspect/}]
        # Both the server and the commands judge certificates.
        servercert:
          list-mode: lax
          files: ["!$test", "${config-path}/cmd/tiergate/servercert/**"]
          deny: [{pkg: tiergate/cmd/}]
        # The oracle must not share a mistake with the proxy.
        oracle:
          list-mode: lax
          files: ["!$test", "${config-path}/upstream/oracle/**"]
          deny: [{pkg: tiergate/rewrite/pendingupload}]
        # The event loops know nothing of Kafka.
        reactor:
          list-mode: lax
          files:
            - "!$test"
            - "${config-path}/proxy/reactor/**"
          deny:
            - pkg: tiergate/
            - pkg: github.com/twmb/
        # Only the event loops use the poller.
        gnet:
          list-mode: lax
          files:
            - "$all"
            - "!${config-path}/proxy/reactor/**"
          deny:
            - pkg: github.com/panjf2000/gnet
    exhaustive:
      default-signifies-exhaustive: false
      ignore-types: ['^github.com/twmb/franz-go', '^reflect\.Kind$', '^regexp/syntax\.Op$'] # other people's lists, of which we treat some
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^time\.Sleep$', msg: "wait for a condition, or give a reason with nolint; in a synctest bubble, use <-time.After"}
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
      - path: ^(loadtest|test)/
        linters: [gosec] # Rigs and test support start programs and write scratch files.

formatters:
  enable:
    - gofumpt
  settings:
    gofumpt:
      module-path: tiergate
