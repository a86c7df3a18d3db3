# `make help` lists the main targets. docs/internals/testing.md and building.md describe the others.
GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null)
LDFLAGS := -s -w $(if $(VERSION),-X main.releaseVersion=$(VERSION))
# These tags leave out unused parts of Google's SDK. A second -tags replaces the first.
TAGS    := disable_grpc_modules,grpcnotrace
VIRTUAL := -tags $(TAGS),synctests
export GOFLAGS := -tags=$(TAGS) $(shell $(GO) env GOFLAGS)
export GO

# With fewer garbage collections, the compiler needs much less CPU.
COMPILE = GOGC=off GOMEMLIMIT=1GiB $(GO)
SELECT  = $(if $(ONLY),-run '$(ONLY)') $(if $(SKIP),-skip '$(SKIP)')
# Under CI, a test fails if it is skipped for a reason that .ci/skips does not list.
GOTEST  = $(if $(CI),$(GO) run ./tests/rig/gotest,$(GO) test) -vet=off -timeout 40m
SHORT  ?= -short
TESTED  = $(abspath $(or $(GREGOR_TEST_BINARY),.cache/gregor))
TEST    = RAPID_SEED=$${RAPID_SEED-1} GREGOR_TEST_BINARY='$(TESTED)' $(GOTEST) $(SHORT) $(SELECT)
BUBBLED = ./tests/integration ./tests/faults/nodes
SCALED  = ./groupcoord ./storage/remote ./tools/console ./tests/process/commands ./tests/process/system
ON_DISK = $(patsubst %,./storage/%,vfs segment partlog compact logdir check objects) ./controller/raftio
SERVER  = $(patsubst %,./%/...,broker controller groupcoord internal node protocol schemas sharegroup storage)

help:
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-18s%s\n", $$1, $$2 }' Makefile
	@echo 'See docs/internals/testing.md and building.md for the other targets.'

run: program ## a development node on localhost:9092
	@.cache/gregor
program:
	@test -x .cache/gregor || echo 'Building gregor. The first build takes a few minutes.'
	@$(COMPILE) build -ldflags '$(LDFLAGS)' -o .cache/gregor ./cmd/gregor
install: ## install that binary in Go's bin directory
	$(COMPILE) install -ldflags '$(LDFLAGS)' ./cmd/gregor
build: ## bin/gregor as in a release: static, with PGO
	CGO_ENABLED=0 $(COMPILE) build -trimpath -pgo=cmd/gregor/cpu.pgo -ldflags '$(LDFLAGS)' -o bin/gregor ./cmd/gregor
# The tests with other software use bin/gregor. BUILD=quick-build saves them a second compilation of everything.
BUILD ?= build
quick-build: program
	mkdir -p bin && cp -f .cache/gregor bin/gregor
image:
	GO_LDFLAGS='$(LDFLAGS)' deploy/image/build
packages:
	deploy/packages/build
local-testkits: quick-build
	deploy/packages/testkits .cache/testkits 0.0.0 "$$($(GO) env GOHOSTOS)_$$($(GO) env GOHOSTARCH)=bin/gregor"
release:
	deploy/release '$(VERSION)'
	tests/deploy/release '$(VERSION)'
clean:
	rm -rf bin .cache tests/conformance/target

test: test-packages test-smoke ## the packages' tests, and a short pass over the binary
test-clusters: test-virtual test-process ## the other tests that need only Go
test-packages: program
	GOGC=400 $(TEST) -p 3 -parallel 8 $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | \
	  grep -vE '/tests/(integration|faults/nodes|process)')
test-smoke: $(if $(GREGOR_TEST_BINARY),,program)
	$(TEST) -count 1 ./tests/process/smoke
test-virtual: program
	GOGC=400 $(TEST) $(VIRTUAL) $(BUBBLED)
	GOGC=400 $(TEST) $(VIRTUAL) -run '^TestVirtual' ./tests/process/library
test-process: program
	$(TEST) -p 2 -parallel 6 $$($(GO) list ./tests/process/... | grep -v /smoke)
test-disks: program
	for disk in apfs ntfs; do GOGC=400 $(TEST) $(ON_DISK) \
	  -ldflags "-X github.com/gregorbroker/gregor/storage/vfs.defaultRules=$$disk" || exit; done
	for disk in 1 2; do GOGC=400 $(TEST) $(VIRTUAL) -run '^TestFaults$$' ./tests/faults/nodes -seeds 1-4 -jobs 2 \
	  -sizes memory=1,steps=3,hold=15,laziness=100,file-system=$$disk || exit; done
subjectTests = $(shell sed -n 's/^func \(Test[A-Za-z0-9_]*\).*/\1/p' tests/integration/$(SUBJECT)*_test.go | paste -sd '|' -)
test-subject race-subject: ONLY = ^($(or $(subjectTests),$(error no test file in tests/integration begins with $(SUBJECT))))$$
test-subject: ## the integration tests in the files that begin with SUBJECT
	@RAPID_SEED=$${RAPID_SEED-1} GOGC=400 $(GOTEST) $(SHORT) $(SELECT) $(VIRTUAL) ./tests/integration
test-all: ## all suites; takes hours, and resumes after an interruption
	CI='$(CI)' .ci/run all
stress: PACKAGE ?= ./tests/integration
stress: GOTEST = tests/rig/stress/run '$(or $(COUNT),10)' '$(PACKAGE)' -vet=off -timeout 60m
stress: program ## repeat PACKAGE COUNT times, also under load
	$(TEST) $(if $(filter $(BUBBLED:=%),$(PACKAGE)),$(VIRTUAL),-parallel 6)

check: ## gofmt, vet, staticcheck, the Go API, templates, dead code
	tests/lint/go
lint:
	tests/deploy/lint.sh
	tests/lint/python
	tests/lint/apps
	tests/lint/testkits
cross:
	tests/lint/go cross

RACE = GOGC=400 GORACE=atexit_sleep_ms=0 $(TEST) -race -p 3 -parallel 4
race:
	CI='$(CI)' .ci/run race
race-subject: program
	@$(RACE) $(VIRTUAL) ./tests/integration
race-nodes: program
	$(RACE) . ./tests/process/library
race-faults: program
	$(RACE) ./tests/faults/nodes
race-packages: program
	$(RACE) $(SERVER) ./tools/transfer/...
	$(RACE) -run '^Test(Metrics|LagInSeconds|Throughput|SumsByTopic|AgeOfTheSnapshot|FreedMemory)' ./tests/integration

interop: $(BUILD)
	$(GO) run ./tests/interop $(SELECT)
conformance: $(BUILD)
	$(GO) run ./tests/conformance $(SELECT)
browser: $(BUILD)
	GREGOR_TEST_BINARY='$(CURDIR)/bin/gregor' tests/browser/run
testkits: $(BUILD)
	testkits/test
deploy-test:
	tests/deploy/run
ktls:
	tests/process/ktls/run

WINDOWS = GOOS=windows GOARCH=amd64 CGO_ENABLED=0
WINE    = RAPID_SEED=$${RAPID_SEED-1} $(WINDOWS) GOGC=400 $(GO) test -exec '$(CURDIR)/tests/process/windows/wine' \
  -vet=off -timeout 20m -count 1 $(SHORT) $(SELECT)
windows: windows-program windows-storage windows-library
windows-program: wine
	$(WINDOWS) $(COMPILE) build -ldflags '$(LDFLAGS)' -o .cache/gregor.exe ./cmd/gregor
	GREGOR_TEST_BINARY='Z:$(CURDIR)/.cache/gregor.exe' $(WINE) -parallel 3 ./tests/process/windows
windows-storage: wine
	$(WINE) ./storage/...
windows-library: wine
	$(WINE) ./internal/neterr ./gregortest ./tests/process/library
wine:
	tests/process/windows/install-wine

option = $(if $2,-$1 $2)
simulate-quorum simulate-replication:
	GOGC=400 $(GOTEST) -run SurvivesFaults ./tests/faults/cores/$(@:simulate-%=%) -seeds 0
simulate-log:
	GOGC=400 $(GOTEST) ./storage/partlog ./storage/compact ./storage/producers
simulate-coordinators:
	GOGC=400 $(GOTEST) ./groupcoord/... ./sharegroup/...
faults-cores: simulate-quorum simulate-replication faults-core-mutants
faults-core-mutants:
	GREGOR_TEST_MUTANTS=1 $(GOTEST) -run MutantsAreFound ./tests/faults/cores/quorum ./tests/faults/cores/replication -v -seeds 0
faults-nodes:
	GOGC=400 $(GO) test $(VIRTUAL) -timeout 0 -run '^TestFaults$$' ./tests/faults/nodes -v $(call option,jobs,$(JOBS)) \
	  $(or $(call option,seeds,$(SEEDS)),-duration $(or $(DURATION),5m))
faults-mutants:
	GOGC=400 $(GOTEST) $(VIRTUAL) -run MutantsAreFound ./tests/faults/nodes -v -mutants -patience 20s
faults-processes: $(BUILD)
	$(GO) run ./tests/faults/processes $(SELECT) $(call option,duration,$(DURATION)) $(call option,seed,$(SEED))
soak:
	tests/faults/cores/soak/run
fuzz:
	tests/rig/fuzz/run

scale: scale-nodes scale-tests
scale-nodes: $(BUILD)
	$(GO) run ./tests/scale $(call option,partitions,$(PARTITIONS))
scale-tests: ONLY ?= ^TestScale
scale-tests: SHORT =
scale-tests: program
	GREGOR_TEST_SCALE=1 $(TEST) -p 1 $(SCALED)
	GREGOR_TEST_SCALE=1 $(TEST) $(VIRTUAL) $(BUBBLED)
bench: build
	$(GO) run ./tests/bench $(BENCH)

docs: ## generate the reference pages and the list of JSON fields
	$(GO) test -vet=off -p 1 ./protocol/configs ./broker/registry/rest ./cmd/gregor ./tests/arch ./tests/process/promises -run '^TestReferenceOf' -rewrite
templates:
	tests/lint/go templates
pgo: build
	tests/bench/record-profile
record-data:
	$(GO) test ./tests/process/promises -run '^TestRecord$$' -record '$(or $(NAME),$(error name the release, as NAME=v1.2))'

.NOTPARALLEL:
.PHONY: $(shell sed -n 's/^\([a-z][a-z -]*\):.*/\1/p' Makefile)
