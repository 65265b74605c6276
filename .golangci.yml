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
    # Imports run one way: product <- rigs <- test support <- suites. Inside the rigs, they run
    # launchers <- loadtest/rig <- the load test's commands. A package's own tests may use rigs and test support.
    depguard:
      rules:
        # Every package that is not excluded here belongs to the product.
        product:
          list-mode: lax
          files:
            - "!$test"
            - "!${config-path}/{loadtest,cmd/tiergate-loadtest}/**"
            - "!${config-path}/internal/{lab,testkit,e2e,repocheck}/**"
          deny:
            - pkg: tiergate/loadtest
            - pkg: tiergate/loadtest/rig/
        # Only tests use the test support.
        test-support:
          list-mode: lax
          files:
            - "!$test"
            - "!${config-path}/internal/{testkit,e2e,repocheck}/**"
          deny:
            - pkg: tiergate/test/kit
        # Nothing builds on a suite.
        suites:
          list-mode: lax
          files:
            - "$all"
            - "!${config-path}/test/e2e/**"
          deny:
            - pkg: tiergate/test/e2e
            - pkg: tiergate/test/repo
        # authority and deletion import nothing else of the lab, so the launchers may use them.
        launchers:
          list-mode: lax
          files:
            - "!$test"
            - "${config-path}/loadtest/{kafka,gate,raw,machine,report}/**"
            - "${config-path}/loadtest/rig/{authority,deletion}/**"
          allow: [tiergate/loadtest/rig/authority, tiergate/loadtest/rig/deletion]
          deny:
            - pkg: tiergate/loadtest/rig/
        # The launchers and the lab do not know the load test's commands.
        lab:
          list-mode: lax
          files:
            - "!$test"
            - "${config-path}/loadtest/{kafka,gate,raw,machine,report}/**"
            - "${config-path}/loadtest/rig/**"
          allow:
            - tiergate/loadtest/rig/kafka
            - tiergate/loadtest/rig/gate
            - tiergate/loadtest/rig/raw
            - tiergate/loadtest/rig/machine
            - tiergate/loadtest/report
          deny:
            - pkg: tiergate/loadtest/
            - pkg: tiergate/cmd/
        # A core has no socket, goroutine or clock. Responses and the time are its arguments.
        cores:
          list-mode: lax
          files:
            - "!$test"
            - "${config-path}/{codec,rewrite,cache/tiered,cache/remoterecord,upstream/monitor/upload,cmd/tiergate/broker/recovery}/**"
          allow: [tiergate/codec, tiergate/rewrite/pendingupload, tiergate/cache/remoterecord, github.com/twmb/franz-go/pkg/kmsg]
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
        # Only the application joins the configuration, the proxy and its upstream. loginconfig is part of it.
        libraries:
          list-mode: lax
          files:
            - "!$test"
            - "${config-path}/{proxy,upstream,cache,config,internal}/**"
            - "!${config-path}/internal/{loginconfig,lab,testkit,e2e}/**"
          deny:
            - pkg: tiergate/cmd/
            - pkg: tiergate/config$
            - pkg: tiergate/proxy$
            - pkg: tiergate/upstream$
        # The packages that serve clients do not depend on the broker tools.
        broker-tools:
          list-mode: lax
          files:
            - "!$test"
            - "${config-path}/cmd/tiergate/internal/**"
            - "!${config-path}/cmd/tiergate/broker/**"
          deny:
            - pkg: tiergate/cmd/tiergate/broker/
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
      - path: ^(loadtest|internal/(lab|testkit|e2e|repocheck))/
        linters: [gosec] # Rigs and test support start programs and write scratch files.

formatters:
  enable:
    - gofumpt
  settings:
    gofumpt:
      module-path: tiergate
