# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# `make profile` records this file. Without -pgo=off, the go command takes this file by its name,
# and compiles every package once more.
PROFILE   := cmd/tiergate/default.pgo
# `make dist` uses this copy, which git keeps and the go command does not find by itself.
RELEASE_PROFILE := cmd/tiergate/release.pgo

release-check: export GOTOOLCHAIN = $(RELEASE_GO)
release-check: ## what a release must pass; up to 90 minutes
	@[ -z "$$(git status --porcelain)" ] || { echo 'commit your changes first'; exit 1; }
	.ci/release

# A release binary does not depend on the folder that it was built in.
RELEASE = $(GO) build -trimpath -pgo=$(RELEASE_PROFILE) -ldflags '$(LDFLAGS)'

dist: export GOTOOLCHAIN = $(RELEASE_GO)
dist: ## a release in dist/: binaries, .deb, .rpm, SBOMs, checksums
	rm -rf dist
	for t in linux/amd64 linux/arm64 darwin/arm64; do \
	  GOOS=$${t%/*} GOARCH=$${t#*/} $(RELEASE) -o dist/tiergate-$${t%/*}-$${t#*/} ./cmd/tiergate || exit 1; \
	  GOOS=$${t%/*} GOARCH=$${t#*/} $(RELEASE) -o dist/tiergate-loadtest-$${t%/*}-$${t#*/} ./cmd/tiergate-loadtest || exit 1; \
	done
	VERSION='$(VERSION)' deploy/package/dist

manifests: .cache/deploy/installed ## renders deploy/kubernetes from the chart
	IMAGE_ROOT=$(IMAGE_ROOT) $(DEPLOY_PYTHON) deploy/test/test_deploy.py --write

# -trimpath keeps the folders of this machine out of the profile.
profile: export GOFLAGS += -trimpath
profile: build ## records the compiler's profile, which make dist uses
	@# Exit code 2: a bound of the scenario does not hold, which one round does not decide.
	bin/tiergate-loadtest run bench --profile --phase ping-64 --phase list-offsets --phase metadata --phase down-64KiB --phase up-1MiB-16 --phase tls \
	  --target tiergate --rounds 1 --duration 6s --out bin/profile || [ $$? = 2 ]
	@[ $$(ls bin/profile/loadtest-logs/*/*.pprof | wc -l) = 9 ] || { echo 'some profiles are missing: run it again'; exit 1; }
	@# Dots take the place of this folder's name: what is as long keeps the file valid.
	$(GO) tool pprof -proto bin/profile/loadtest-logs/*/*.pprof >bin/profile/all.gz
	gzip -dc bin/profile/all.gz >bin/profile/all
	LC_ALL=C sed "s|$(CURDIR)|$$(printf %s '$(CURDIR)' | tr -c '' .)|g" bin/profile/all | gzip -n >$(PROFILE)
	cp $(PROFILE) $(RELEASE_PROFILE)
