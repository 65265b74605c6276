# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# `make` alone lists the everyday targets. The others are in mk/, and `make help-all` adds the long tests and releases.

export GO ?= go
# Without cgo the binary is static, and builds and tests share what they compile.
export CGO_ENABLED ?= 0
VERSION   ?= $(shell deploy/package/describe)
# Releases are built with this Go, which the go command downloads. RELEASE_GO=local takes the installed one.
RELEASE_GO ?= go1.27.5
# An archive may have been unpacked inside another project's repository.
COMMIT    := $(shell [ ! -e .git ] || git rev-parse HEAD 2>/dev/null)
LDFLAGS   := -s -w -X main.version=$(VERSION) -X tiergate/internal/program.commit=$(COMMIT)
# Builds have no profile for the compiler, so that they share one compilation. To use one, set PGO to its file.
PGO       ?= off
# `make lint` checks the types of all code for these platforms too.
PLATFORMS := linux/arm64 darwin/arm64
# Where `make install` puts the files. DESTDIR is put in front of it.
PREFIX    ?= /usr/local

# Plain `go test` leaves out the tests that need brokers. Under make they run, or fail for what is missing.
export TIERGATE_TEST_BROKERS := 1
# The property tests draw the same cases in every run. `make seeds` draws new ones.
export RAPID_SEED ?= 1

# Each test names its tier: quick, ci, release or suite. $(call tier,T) selects the tier T, unless TEST_TIER names another.
tier = TEST_TIER=$(or $(TEST_TIER),$1)

HELP = awk -F':.*\#\# ' '/^[a-z%-]+:.*\#\# /{sub(/%/, "NAME", $$1); printf "make %-14s %s\n", $$1, $$2}'

help:
	@$(HELP) Makefile

build: ## static binaries: bin/tiergate and bin/tiergate-loadtest
	$(GO) build -pgo=$(PGO) -ldflags '$(LDFLAGS)' -o bin/ ./cmd/tiergate ./cmd/tiergate-loadtest

demo: build ## -6 through the proxy, on a simulated cluster; needs Go only
	@bin/tiergate-loadtest demo --tiergate bin/tiergate

# The quick tests leave room for others beside them. The slow ones of a later tier need both cores.
BESIDE := --beside=real-main,test-repo
# Go's cache of results does not notice a variable that is read before the tests begin, as these are.
test: export REUSE_RESULTS = $(if $(CI)$(TEST_TIER)$(filter-out 1,$(RAPID_SEED))$(RAPID_CHECKS),,1)
test: test-tools ## the quick tests of what has changed; needs JDK 25 and Maven
	@$(call tier,quick) .ci/steps $(if $(TEST_TIER),real-main test-repo,$(BESIDE)) unit vet

unit: test-tools ## the tests that need Go only, including the slow ones
	@$(call tier,ci) $(GO_ONLY) $(LONGEST) ./loadtest/load $$($(UNIT))

lint: ## the linters, and the tests of imports, docs and licences
	@.ci/steps lint-go lint-repository lint-scripts

check: ## what a change must pass: the same as CI; 30 minutes
	.ci/run

# Not every shell expands the ~ in PREFIX=~/x, and the quotes in the recipes keep it too.
expand_home = $(if $(filter ~ ~/%,$(firstword $1)),$(HOME)$(patsubst ~%,%,$1),$(if $(filter ~%,$(firstword $1)),$(error write $1 as an absolute path),$1))
INTO = $(call expand_home,$(DESTDIR))$(call expand_home,$(PREFIX))

INSTALLED := bin/tiergate bin/tiergate-loadtest share/man/man1/tiergate.1 share/bash-completion/completions/tiergate \
	share/zsh/site-functions/_tiergate share/fish/vendor_completions.d/tiergate.fish

install: build ## binaries, manual page and completions into PREFIX
	bin/tiergate man >bin/tiergate.1
	for shell in bash zsh fish; do bin/tiergate completion $$shell >bin/tiergate.$$shell || exit 1; done
	umask 022 && mkdir -p $(foreach folder,$(sort $(dir $(INSTALLED))),"$(INTO)/$(folder)")
	install -m 755 bin/tiergate bin/tiergate-loadtest "$(INTO)/bin"
	install -m 644 bin/tiergate.1 "$(INTO)/share/man/man1"
	install -m 644 bin/tiergate.bash "$(INTO)/share/bash-completion/completions/tiergate"
	install -m 644 bin/tiergate.zsh "$(INTO)/share/zsh/site-functions/_tiergate"
	install -m 644 bin/tiergate.fish "$(INTO)/share/fish/vendor_completions.d"

uninstall: ## removes what install put into PREFIX
	rm -f $(foreach file,$(INSTALLED),"$(INTO)/$(file)")

clean: ## removes bin and dist
	rm -rf bin dist

help-all: ## also lists long tests, measurements and releases
	@$(HELP) $(MAKEFILE_LIST)

include mk/ci.mk mk/long.mk mk/release.mk

# Only the targets below .cache are files.
.PHONY: $(shell sed -n '/: export /!s/^\([a-z][a-z -]*\):.*/\1/p' $(MAKEFILE_LIST))
