# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# $(call suites,TIER,NAMES,FLAGS) runs packages of test/e2e, one at a time. The name e2e stands for that package itself.
suites = @$(call tier,$1) TIERGATE_TEST_BINARY=$(CURDIR)/bin/tiergate $(call gotest,standard-verbose) -timeout 5h -p 1 \
	$(patsubst %/e2e/e2e,%/e2e,$(2:%=./test/e2e/%)) $3
BUILT := build test-tools

# RUN selects tests, and ARGS has their flags.
suite-%: $(BUILT) ## all tests of one suite, such as suite-prepare
	$(call suites,suite,$*,-args $(ARGS))

suite-kafka: export TEST_TIER = kafka
suite-kafka: RUN ?= ^TestKafkaAlone
# This suite shows how Kafka behaves without tiergate. TEST_KAFKA may name a new version.
suite-kafka: $(BUILT)
	$(call suites,kafka,$(notdir $(patsubst %/,%,$(sort $(dir $(shell grep -rl '^func TestKafkaAlone' test/e2e))))))

# This target compares the monitor's verdicts with the segment files of every version of Kafka.
test-uploads: $(BUILT)
	$(call suites,night,uploads)

# This target runs every client while brokers and tiergate fail, and writes bin/clients.md.
faults: $(BUILT)
	$(call suites,suite,matrix,-run TestFaults -args -doc $(CURDIR)/bin/clients.md)

# This target runs every client with every broker version and kind of listener, and writes bin/clients.md.
matrix: $(BUILT)
	$(call suites,night,matrix,-args -doc $(CURDIR)/bin/clients.md)

PROPERTIES = $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | awk '/pgregory.net\/rapid/ {print $$1}'

seeds: test-tools ## property tests and random faults, with fresh seeds
	@TEST_TIER=night RAPID_SEED=0 RAPID_CHECKS=5000 $(GOTEST) -timeout 1h $$($(PROPERTIES))
	$(GO) test -pgo=off -count 1 -run '^TestRandom(Histories|Leaders)$$' ./upstream/monitor -timeout 1h -args -seeds 2500 -leaders 2500
	@TEST_TIER=night $(GOTEST) -timeout 30m -run '^TestKafka43Long$$/differential' ./test/e2e -args -seed 0
	@TEST_TIER=night $(GOTEST) -timeout 3h -run '^Test(HistoriesWith|SequencesOf)Faults$$' ./test/e2e/replicas -args -seed 0

# This target runs real clients while brokers move, hang and restart, directly and through tiergate.
# Extra rounds would stop as soon as tiergate passes, so the number is fixed. If a client picks the slow broker half
# of the time, the direct one avoids that broker in all 8 rounds in one run of 256.
client-recovery: build
	bin/tiergate-loadtest client-recovery --tiergate bin/tiergate --rounds 8 --extra-rounds 0

# The largest tests run at full size, with and without the race detector: 4 GB each way past sleeping readers,
# 5,000 connections cut, 400 that stall, and 10,000 connections opened during 20 upgrades.
STRESS := -tags stress -count 1 -timeout 60m ./proxy

stress:
	$(GO) test $(STRESS)
	TEST_TIER=night CGO_ENABLED=1 $(GO) test -race -pgo=off $(STRESS)
	TIERGATE_HANDOVERS=20 TIERGATE_CONNECTIONS=10000 $(GO) test -pgo=$(PGO) -count 1 -run UpgradeWithoutOutage ./cmd/tiergate

# A guest is a release of Debian and an architecture. bullseye has Linux 5.10, and bookworm has 6.1.
GUESTS     := bookworm-arm64 bullseye-amd64
DATA_PLANE := ./proxy/... ./codec/... ./rewrite/... ./cache/...

# This target runs the tests of the data plane and the demo under QEMU. It needs Debian or Ubuntu.
test-guests:
	@.ci/packages guests
	@.ci/steps $(GUESTS:%=guest-%)

.PRECIOUS: .cache/guest/%/kernel
.cache/guest/%/kernel:
	.ci/guest-kernel $* $(@D)

ON_GUEST = GUEST=$* GOOS=linux GOARCH=$(lastword $(subst -, ,$*))
guest-%: .cache/guest/%/kernel .cache/tools/$(GOTESTSUM)/gotestsum
	$(ON_GUEST) $(GO) build -pgo=$(PGO) -ldflags '$(LDFLAGS)' -o bin/guest/$*/ ./cmd/tiergate ./cmd/tiergate-loadtest
	$(ON_GUEST) .ci/guest bin/guest/$*/tiergate-loadtest demo --tiergate bin/guest/$*/tiergate
	@$(ON_GUEST) $(GOTEST) -exec "'$(CURDIR)/.ci/guest'" -timeout 1h -p 1 $(DATA_PLANE)

soak: build ## 75 minutes of faults on real brokers, and their alerts
	cd deploy/monitoring && $(call tier,suite) $(GO) test -tags soak -count 1 -timeout 2h -v ./soak

abuse: build ## attacks while 50 clients use the proxy, beside HAProxy
	bin/tiergate-loadtest abuse --strict --tiergate bin/tiergate --out bin/abuse

scenario-%: build ## a scenario of the load test, such as scenario-day-of-faults
	$(call scenario,$*)

FUZZTIME ?= 30s
fuzz: ## every fuzz test for FUZZTIME each
	@for p in $$($(GO) list ./...); do \
	  for f in $$($(GO) test -pgo=off -list '^Fuzz' $$p | grep '^Fuzz'); do \
	    echo "$$p $$f"; $(GO) test -pgo=off -run '^$$' -fuzz "^$$f$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x $$p || exit 1; \
	  done; done

# Each measurement is a variable measure.NAME with its commands.
measure-%: $(BUILT) ## a measurement, such as measure-bench; see CONTRIBUTING.md
	$(or $(measure.$*),$(error the measurements are: $(sort $(patsubst measure.%,%,$(filter measure.%,$(.VARIABLES))))))

# The manual shows these names.
bench load storm: %: measure-%
command-cost connection-cost monitor-cost producer-cost replica-cost: %-cost: measure-%

# $(call scenario,SCENARIO[,DIRECTORY]) writes a report below bin.
scenario = bin/tiergate-loadtest run $1 --out bin/$(or $2,$*)
# $(call benchmark,SUITE,BENCHMARK,ROUNDS) prints its results.
benchmark = TIERGATE_TEST_BINARY=$(CURDIR)/bin/tiergate $(GO) test -pgo=off -timeout 5h -run '^$$' -v -bench $2 -benchtime $3x ./test/e2e/$1

measure.bench      = $(call scenario,bench)
measure.load       = $(call scenario,maximum-and-half)
measure.storm      = $(call scenario,pending-upload-storm)
measure.command    = $(call benchmark,scale,CommandCost,1) -args $(ARGS)
measure.connection = $(call benchmark,connections,.,11) -args -baseline '$(BASELINE)'
measure.monitor    = $(call benchmark,scale,MonitorCost,3)
measure.replica    = $(call benchmark,replicas,CostOfTheWay,9) -args -baseline '$(BASELINE)'
measure.producer   = $(call suites,suite,buffers,-run TestCPUTimeOfProducers -args -rounds 15 -baseline '$(BASELINE)')
measure-producer: export TMPDIR = /dev/shm

define measure.tuning
for part in follow_need slow_sysmon yield; do \
  $(GO) build -pgo=$(PGO) -ldflags '$(LDFLAGS) -X tiergate/cmd/tiergate/server/host.without='$$part -o bin/without-$$part ./cmd/tiergate || exit 1; \
done
$(call scenario,loadtest/tuning.yaml)
endef

define measure.profile-gain
$(GO) build -pgo=$(RELEASE_PROFILE) -ldflags '$(LDFLAGS)' -o bin/with-profile ./cmd/tiergate
$(GO) build -pgo=off -ldflags '$(LDFLAGS)' -o bin/without-profile ./cmd/tiergate
$(call scenario,loadtest/profile-gain.yaml)
$(call scenario,loadtest/profile-gain-frames.yaml,profile-gain-frames)
endef
