# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

##@ Long tests

# $(call suites,TIER,NAMES,FLAGS) runs packages of test/e2e, one at a time. The name e2e stands for that package itself.
suites = @$(call tier,$1) TIERGATE_TEST_BINARY=$(CURDIR)/bin/tiergate $(call gotest,standard-verbose) -timeout 5h -p 1 \
	$(patsubst %/e2e/e2e,%/e2e,$(2:%=./test/e2e/%)) $3
BUILT := build test-tools

suite-%: $(BUILT) ## the release tier of one suite, such as suite-prepare; RUN selects tests, and ARGS has their flags
	$(call suites,release,$*,-args $(ARGS))

suite-kafka: export TEST_TIER = kafka
suite-kafka: RUN ?= ^TestKafkaAlone
suite-kafka: $(BUILT) ## how Kafka behaves without tiergate; TEST_KAFKA may name a new version
	$(call suites,kafka,$(notdir $(patsubst %/,%,$(sort $(dir $(shell grep -rl '^func TestKafkaAlone' test/e2e))))))

test-uploads: $(BUILT) ## the monitor's verdicts beside the segment files of every version of Kafka
	$(call suites,night,uploads)

faults: $(BUILT) ## every client while brokers and tiergate fail; writes bin/clients.md
	$(call suites,release,matrix,-run TestFaults -args -doc $(CURDIR)/bin/clients.md)

matrix: $(BUILT) ## every client with every broker version and kind of listener; writes bin/clients.md
	$(call suites,night,matrix,-args -doc $(CURDIR)/bin/clients.md)

PROPERTIES = $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | awk '/pgregory.net\/rapid/ {print $$1}'

seeds: test-tools ## the property tests, the comparison with a native broker, and random faults, with fresh seeds
	@TEST_TIER=night RAPID_SEED=0 RAPID_CHECKS=5000 $(GOTEST) -timeout 1h $$($(PROPERTIES))
	$(GO) test -pgo=off -count 1 -run '^TestRandom(Histories|Leaders)$$' ./upstream/monitor -timeout 1h -args -seeds 2500 -leaders 2500
	@TEST_TIER=night $(GOTEST) -timeout 30m -run '^TestKafka43Long$$/differential' ./test/e2e -args -seed 0
	@TEST_TIER=night $(GOTEST) -timeout 3h -run '^Test(HistoriesWith|SequencesOf)Faults$$' ./test/e2e/replicas -args -seed 0

# Extra rounds would stop as soon as tiergate passes, so the number is fixed. If a client picks the slow broker half
# of the time, the direct one avoids that broker in all 8 rounds in one run of 256.
client-recovery: build ## Java's client, librdkafka and franz-go while brokers move, hang and restart, directly and through tiergate
	bin/tiergate-loadtest client-recovery --tiergate bin/tiergate --rounds 8 --extra-rounds 0

# Full size: 4 GB each way past sleeping readers, 5,000 connections cut, 400 that stall; 10,000
# connections opened during 20 upgrades.
STRESS := -tags stress -count 1 -timeout 60m ./proxy

stress: ## the largest tests at full size, with and without the race detector
	$(GO) test $(STRESS)
	TEST_TIER=night CGO_ENABLED=1 $(GO) test -race -pgo=off $(STRESS)
	TIERGATE_HANDOVERS=20 TIERGATE_CONNECTIONS=10000 $(GO) test -pgo=$(PGO) -count 1 -run UpgradeWithoutOutage ./cmd/tiergate

# A guest is a release of Debian and an architecture. bullseye has Linux 5.10, and bookworm has 6.1.
GUESTS     := bookworm-arm64 bullseye-amd64
DATA_PLANE := ./proxy/... ./codec/... ./rewrite/... ./cache/...

test-guests: ## the tests of the data plane and the demo on ARM64 and on Linux 5.10, under QEMU; needs Debian or Ubuntu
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

soak: build ## 75 minutes with faults on real brokers, and whether operators see each of them
	cd deploy/monitoring && $(call tier,release) $(GO) test -tags soak -count 1 -timeout 2h -v ./soak

abuse: build ## attacks while 50 clients use the proxy, beside HAProxy; writes bin/abuse
	bin/tiergate-loadtest abuse --strict --tiergate bin/tiergate --out bin/abuse

scenario-%: build ## a built-in scenario of the load test, such as scenario-day-of-faults; writes bin/NAME
	bin/tiergate-loadtest run $* --out bin/$*

FUZZTIME ?= 30s
fuzz: ## every fuzz test for FUZZTIME each
	@for p in $$($(GO) list ./...); do \
	  for f in $$($(GO) test -pgo=off -list '^Fuzz' $$p | grep '^Fuzz'); do \
	    echo "$$p $$f"; $(GO) test -pgo=off -run '^$$' -fuzz "^$$f$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x $$p || exit 1; \
	  done; done

##@ Measurements

bench: build ## beside HAProxy, nginx and io.Copy; writes bin/bench
	bin/tiergate-loadtest run bench --out bin/bench

load: build ## maximum and half load on a real broker, beside HAProxy and nginx; writes bin/load
	bin/tiergate-loadtest run maximum-and-half --out bin/load

storm: build ## -6 of 1,000 partitions from 64 clients, beside native brokers; writes bin/storm
	bin/tiergate-loadtest run pending-upload-storm --out bin/storm

tuning: build ## what each part of the scheduler tuning saves, beside a build without it
	for part in follow_need slow_sysmon yield; do \
	  $(GO) build -pgo=$(PGO) -ldflags '$(LDFLAGS) -X tiergate/cmd/tiergate/server/host.without='$$part -o bin/without-$$part ./cmd/tiergate || exit 1; \
	done
	bin/tiergate-loadtest run loadtest/tuning.yaml --out bin/tuning

profile-gain: build ## what the compiler's profile saves for -6, small requests and producers, beside a build without it
	$(GO) build -pgo=$(RELEASE_PROFILE) -ldflags '$(LDFLAGS)' -o bin/with-profile ./cmd/tiergate
	$(GO) build -pgo=off -ldflags '$(LDFLAGS)' -o bin/without-profile ./cmd/tiergate
	bin/tiergate-loadtest run loadtest/profile-gain.yaml --out bin/profile-gain
	bin/tiergate-loadtest run loadtest/profile-gain-frames.yaml --out bin/profile-gain-frames

producer-cost: export TMPDIR = /dev/shm
producer-cost: $(BUILT) ## CPU time for 2, 20 and 200 fast producers, beside HAProxy and a bare relay; BASELINE may name another tiergate binary
	$(call suites,release,buffers,-run TestCPUTimeOfProducers -args -rounds 15 -baseline '$(BASELINE)')

replica-cost: build ## acks=all with tiergate and HAProxy between two brokers; BASELINE may name another tiergate binary
	TIERGATE_TEST_BINARY=$(CURDIR)/bin/tiergate $(GO) test -pgo=off -timeout 5h -run '^$$' -v -bench CostOfTheWay -benchtime 9x ./test/e2e/replicas -args -baseline '$(BASELINE)'

monitor-cost: build ## what a broker with 1,000 partitions and its producer feel of the monitor; fails above its bounds; 12 minutes
	TIERGATE_TEST_BINARY=$(CURDIR)/bin/tiergate $(GO) test -pgo=off -timeout 1h -run '^$$' -v -bench MonitorCost -benchtime 3x ./test/e2e/scale

command-cost: build ## time and memory of each command and page, with 100 to 100,000 partitions; prints a table; 2.5 minutes; ARGS may be -topics=100000
	TIERGATE_TEST_BINARY=$(CURDIR)/bin/tiergate $(GO) test -pgo=off -timeout 1h -run '^$$' -v -bench CommandCost -benchtime 1x ./test/e2e/scale -args $(ARGS)

connection-cost: build ## CPU time of a new connection and of a TLS handshake; 2 minutes; BASELINE may name another tiergate binary
	TIERGATE_TEST_BINARY=$(CURDIR)/bin/tiergate $(GO) test -pgo=off -run '^$$' -bench . -benchtime 11x ./test/e2e/connections -args -baseline '$(BASELINE)'
