# gregor: build, test, measure. `make help` lists the targets.
GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null)
LDFLAGS := -s -w $(if $(VERSION),-X main.releaseVersion=$(VERSION))
FUZZTIME ?= 30s

# Tools of `make check`; the first run downloads them.
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
DEADCODE    := golang.org/x/tools/cmd/deadcode@v0.54.0
TEMPL       := github.com/a-h/templ/cmd/templ@v0.3.1118
APIDIFF     := golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5
# Packages and functions that exist for tests: the file system in memory with its faults, the
# generator's primitives, one replica without a node around it. Everything else that only a test
# calls is a function that the server lost, or never had.
FOR_TESTS := ^(storage/vfs/|protocol/schema/|controller/raftio/simulated_replica.go|broker/node/cluster/operator.go)|func: (HandlerFunc.Handle|(Cluster|Network).(Firewall|BreakDials)|Reached|driver.turn|EndTxnMarker.(Type|AppendTo))$$

export CGO_ENABLED = 0
# These tags leave out parts of Google's SDK that gregor does not use (decision 11). Another -tags replaces them.
TAGS := disable_grpc_modules,grpcnotrace
SYNCTESTS := -tags $(TAGS),synctests
COMMON_GOFLAGS := -tags=$(TAGS) $(shell $(GO) env GOFLAGS)

# The targets for development have the same flags, so they share their compiled packages.
export GOFLAGS := '-toolexec="$(CURDIR)/cmd/toolexec"' $(COMMON_GOFLAGS)
# The others must not inherit that script, for example from `make test-all`.
build image packages bench pgo deploy-test: export GOFLAGS := $(COMMON_GOFLAGS) -toolexec=

# Under CI, a test fails if it is skipped for a reason that .ci/skips does not list.
GOTEST  = $(if $(CI),$(GO) run ./tests/rig/gotest,$(GO) test) -vet=off
PROGRAM := '$(CURDIR)/.cache/gregor'
# ONLY and SKIP are regular expressions that select cases.
SELECT  = $(if $(ONLY),-run '$(ONLY)') $(if $(SKIP),-skip '$(SKIP)')

.PHONY: help build program run install image deploy-test test stress test-costly seeds recipes test-all race race-nodes race-faults race-packages docs templates record-data check check-api check-templates cross tools browser interop conformance ktls upstream chaos faults virtual sim faults-mutants scale scale-nodes scale-tests lint-python lint-deploy packages bench pgo fuzz soak clean

help: ## list the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 16

# The profile is not named default.pgo, because `go test` would then compile all packages a second time.
build: ## bin/gregor as in a release: one static binary, optimized with a profile
	$(GO) build -trimpath -pgo=cmd/gregor/cpu.pgo -ldflags '$(LDFLAGS)' -o bin/gregor ./cmd/gregor

program:
	@test -x $(PROGRAM) || echo 'Building gregor. The first build takes a few minutes on two cores; later ones take seconds.'
	@GOGC=400 $(GO) build -ldflags '$(LDFLAGS)' -o $(PROGRAM) ./cmd/gregor

run: program ## a development node on localhost:9092, data in ./gregor-data
	@$(PROGRAM)

install: ## put the program of `make run` into Go's bin folder, or into GOBIN
	@$(GO) install -ldflags '$(LDFLAGS)' ./cmd/gregor
	@echo "Installed $$($(GO) list -f '{{.Target}}' ./cmd/gregor)"

image: ## the container image localhost/gregor:dev, with podman or Docker; TAG= and ARCH=amd64|arm64 change it
	GO='$(GO)' GO_LDFLAGS='$(LDFLAGS)' deploy/image/build

# These tests build another program, repeat many seeds, or have thousands of topics. A share of .ci/shares runs them.
COSTLY := Test(AProgramInAnotherModule|Version|BrokenDisksAreFound|ARingKeepsItsLeader|Case2And4Blackout|DecisionsOfTheAuthorizer)
QUICK   = GREGOR_TEST_BINARY=$(PROGRAM) $(GOTEST) -short -skip '^$(COSTLY)$$' -timeout 40m
# `go test` would compile the packages without tests too, which `make check` does.
TESTED  = $(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}'
# `make test` and `make stress` have the same environment and flags for each kind of package.
TEST_PLAIN   = GOGC=400 $(QUICK) -p 3 -parallel 8
TEST_VIRTUAL = GOGC=400 $(QUICK) $(SYNCTESTS)
TEST_PROCESS = $(QUICK) -p 2 -parallel 6

# The random tests repeat their first cases (-short); `make seeds` runs all, and `make soak` tries new ones. The slowest
# packages begin first, and more packages and tests run than there are cores, because many wait. `make check` runs vet.
# tests/process has real timeouts, so it runs last, with few tests at a time.
test stress test-costly seeds: export RAPID_SEED ?= 1
test: program ## the tests that need nothing but Go
	$(TEST_PLAIN) ./tests/faults/cores/... ./tests/twin $$($(TESTED) ./... | grep -vE '/tests/(integration|faults/nodes|process)')
	$(TEST_VIRTUAL) ./tests/integration ./tests/faults/nodes
	$(TEST_PROCESS) ./tests/process/...

stress: GOTEST = GO='$(GO)' tests/rig/stress/run '$(or $(COUNT),10)' $$package -vet=off $(if $(ONLY),-run '$(ONLY)')
stress: program ## repeat PACKAGE (./tests/integration) COUNT (10) times as in `make test`, half of them beside two busy processes; ONLY= selects tests
	@packages=$$($(TESTED) $(or $(PACKAGE),./tests/integration)) && test -n "$$packages" || { echo 'PACKAGE names no package with tests'; exit 1; }; \
	  status=0; for package in $$packages; do \
	    case $$package in \
	      */tests/integration | */tests/faults/nodes) $(TEST_VIRTUAL) ;; \
	      */tests/process/*) $(TEST_PROCESS) ;; \
	      *) $(TEST_PLAIN) ;; \
	    esac || status=1; \
	  done; exit $$status

test-costly: program ## the few tests that `make test` leaves out for their CPU time
	GREGOR_TEST_BINARY=$(PROGRAM) $(GOTEST) -p 2 -timeout 40m -run '^$(COSTLY)$$' \
	  $(sort $(dir $(shell grep -rlE --include='*_test.go' --exclude-dir='.?*' '^func $(COSTLY)\>' .)))

RANDOM_TESTS = $(sort $(dir $(shell grep -rlE --include='*_test.go' --exclude-dir='.?*' 'testing\.Short|testseed\.Count|net/rapid"' .)))
seeds: program ## the random tests with all their cases, of which `make test` runs the first
	GOGC=400 GREGOR_TEST_BINARY=$(PROGRAM) $(GOTEST) -skip '^$(COSTLY)$$' -timeout 40m $(filter-out ./tests/integration/ ./tests/process/guide/,$(RANDOM_TESTS))
	GOGC=400 $(GOTEST) $(SYNCTESTS) -run '^TestCommittedRecordsSurviveRemovedFiles$$' ./tests/integration

recipes: program ## the guide's recipes on a secured cluster with all features, of which `make test` runs one page
	GREGOR_TEST_BINARY=$(PROGRAM) $(GOTEST) -timeout 40m -run '^TestRecipesOnTheReferenceCluster$$' ./tests/process/guide

test-all: ## all steps of .ci/shares, of which .ci/run takes only a part; it needs hours
	CI='$(CI)' SHARE=all .ci/run

# Every package of the server that starts goroutines.
CONCURRENT = $(sort $(dir $(shell grep -rlE --include='*.go' --exclude='*_test.go' '^\s*go [[:alpha:]]|\.Go\>' ./*/ | grep -vE '^\./(cmd|tests)/')))
RACE       = GOGC=400 $(GOTEST) -race -short -p 3 -parallel 4 -timeout 40m
race-nodes race-faults race-packages: export CGO_ENABLED = 1
race-nodes race-faults race-packages: export RAPID_SEED ?= 1
race-nodes race-faults race-packages: export GORACE ?= atexit_sleep_ms=0
NEEDS_CC = cc=$$($(GO) env CC); command -v $${cc%% *} >/dev/null || { echo "the race detector needs a C compiler, and $$cc is missing: install gcc, or set CC"; exit 1; }
race: race-nodes race-faults race-packages ## the race detector on whole nodes and on the packages with goroutines; ALL=1 on everything but the simulations

race-nodes:
	@$(NEEDS_CC)
	$(RACE) . ./tests/process/library

race-faults:
	@$(NEEDS_CC)
	$(RACE) ./tests/faults/nodes

race-packages:
	@$(NEEDS_CC)
	$(RACE) $(if $(ALL),$$($(GO) list ./... | grep -v /tests/faults/cores),$(CONCURRENT))
	$(RACE) -run '^Test(Metrics|LagInSeconds|Throughput|SumsByTopic|AgeOfTheSnapshot|FreedMemoryIsNotRead)' ./tests/integration

docs: ## write docs/reference/{configuration,metrics,commands}.md, and add what is new to the lists in tests/process/promises/testdata
	$(GO) test -vet=off -p 1 ./protocol/configs ./broker/registry/rest ./cmd/gregor ./tools/scripts ./tests/process/promises -run '^TestPromised' -rewrite

templates: ## format the console's *.templ files, and write their *_templ.go files
	$(GO) run $(TEMPL) fmt -log-level warn tools/console
	$(GO) run $(TEMPL) generate -log-level warn -include-version=false -path tools/console

record-data: ## at a release: add data folders of this source tree to tests/process/promises, as NAME=v1.2
	@test -n '$(NAME)' || { echo 'name the release: make record-data NAME=v1.2'; exit 1; }
	$(GO) test -vet=off -count 1 ./tests/process/promises -run '^TestRecord$$' -record '$(NAME)'

check: export GOGC = 400
check: export GOMEMLIMIT = 4GiB
check: check-api check-templates ## formatting, vet, staticcheck, the Go API, the console's templates, and functions that nothing calls
	@files="$$(gofmt -l *.go gregortest testdata internal cmd tools protocol storage controller groupcoord sharegroup broker tests)"; test -z "$$files" || { echo "$$files"; echo 'run gofmt -w on the files above'; exit 1; }
	$(GO) vet ./...
	$(GO) run $(STATICCHECK) ./...
	$(GO) run $(STATICCHECK) -tags synctests ./internal/bubble
	@dead="$$($(GO) run $(DEADCODE) -test ./...)" || exit 1; \
	  server="$$($(GO) run $(DEADCODE) -filter gregorbroker/gregor ./cmd/gregor ./testdata/entries)" || exit 1; \
	  dead="$$dead$$(echo "$$server" | grep -vE '$(FOR_TESTS)')"; \
	  test -z "$$dead" || { echo "$$dead"; echo 'only tests call these functions, or nothing does: call them, or remove them'; exit 1; }

check-api: ## the root package and gregortest have exactly the API of testdata/promised
	@changes="$$(for package in . gregortest; do $(GO) run $(APIDIFF) ./testdata/promised/$$package ./$$package || exit 1; done)" || exit 1; \
	  test -z "$$changes" || { echo "$$changes"; echo 'the Go API may only grow: undo incompatible changes, and add compatible ones to testdata/promised'; exit 1; }

check-templates: ## the console's *_templ.go files are those of its *.templ files
	@sums() { find tools/console -name '*templ*' -type f | sort | xargs cksum; }; before="$$(sums)"; \
	  $(MAKE) -s templates || exit 1; \
	  test "$$before" = "$$(sums)" || { echo 'make templates has changed files: commit them'; exit 1; }

lint-python: ## ruff for the Python programs of `make scale`, `make faults-processes`, `make bench` and tests/interop, and mypy for those with type hints
	python3 -m venv .cache/lint
	.cache/lint/bin/pip install -q -c tests/process/clients/python/requirements.txt ruff==0.17.8 mypy==2.5.0 confluent-kafka
	.cache/lint/bin/ruff check --no-cache tests/scale tests/faults/processes/python tests/interop/python tests/bench
	.cache/lint/bin/mypy --strict --cache-dir .cache/mypy tests/faults/processes/python tests/interop/python tests/bench

lint-deploy: ## shellcheck, helm, promtool, systemd-analyze and goreleaser check the files of deploy/
	tests/deploy/lint.sh

packages: ## deb, rpm and archives in .cache/dist, with goreleaser; TARGETS=linux_amd64 builds for one system
	deploy/packages/build

# Nothing runs the result, so the compiler need not optimize it.
cross: COMPILE = GOGC=400 $(GO) build -gcflags='all=-N -l -dwarf=false' ./...
cross: ## compile for macOS, Windows and Linux on ARM; run it after a change of code for one system
	GOOS=darwin GOARCH=arm64 $(COMPILE)
	GOOS=windows GOARCH=amd64 $(COMPILE)
	GOOS=linux GOARCH=arm64 $(COMPILE)

tools: ## download the Go modules and the tools of `make check`
	$(GO) mod download
	GOBIN=$(CURDIR)/.cache/bin $(GO) install $(STATICCHECK)
	GOBIN=$(CURDIR)/.cache/bin $(GO) install $(DEADCODE)
	GOBIN=$(CURDIR)/.cache/bin $(GO) install $(APIDIFF)
	GOBIN=$(CURDIR)/.cache/bin $(GO) install $(TEMPL)

browser: program ## Chromium uses the console; needs Node.js, and saves screenshots in .cache/screenshots
	GREGOR_TEST_BINARY=$(PROGRAM) tests/browser/run

interop: export RAPID_SEED ?= $(CI:%=1)
interop: program ## real clients and Apache Kafka, through the package registries; ONLY=^tls/ runs some cases, SKIP= leaves some out
	$(GO) run ./tests/interop -binary $(PROGRAM) $(SELECT)

conformance: program ## Apache Kafka's own integration tests; ONLY=Class#method runs some, SKIP=Class leaves some out
	$(GO) run ./tests/conformance -binary $(PROGRAM) $(SELECT)

deploy-test: ## run what is in deploy/, as root on Debian; ONLY='image compose' runs some parts of tests/deploy
	tests/deploy/run

ktls: ## the tests of kernel TLS, in a virtual machine with a kernel that has it
	tests/process/ktls/run

upstream: ## what another release of Apache Kafka changes that gregor does not have yet; RELEASE=4.5.0 names it
	$(GO) run ./tests/twin/upstream $(RELEASE)

faults-processes: program ## six nodes and real clients while faults strike them, for DURATION (5m); ONLY= and SKIP= select faults; SERVER=apache strikes Apache Kafka
	$(GO) run ./tests/faults/processes -binary $(PROGRAM) $(SELECT) $(if $(SERVER),-against $(SERVER)) $(if $(DURATION),-duration $(DURATION)) $(if $(SEED),-seed $(SEED))

faults-nodes: ## new seeds of the fault test for DURATION (5m), or SEEDS=1-100; JOBS run at a time; VIRTUAL=0 uses real time, sockets and disks
	@mkdir -p .cache && $(GO) test $(if $(filter 0,$(VIRTUAL)),,$(SYNCTESTS)) -c -o .cache/faults.test ./tests/faults/nodes
	@GOGC=400 .cache/faults.test -test.run '^TestFaults$$' -test.v $(if $(SEEDS),-seeds $(SEEDS)) $(if $(DURATION)$(SEEDS),$(if $(DURATION),-duration $(DURATION)),-duration 5m) $(if $(JOBS),-jobs $(JOBS))

virtual: ## the Go library's tests of virtual time
	$(GOTEST) $(SYNCTESTS) -run '^TestVirtual' ./tests/process/library

faults-cores: ## the simulations with ten times the seeds of `make test`, and with known bugs that they must find
	GREGOR_TEST_MUTANTS=1 $(GO) test -vet=off -v ./tests/faults/cores/quorum ./tests/faults/cores/replication -run '^Test(MutantsAreFound|(Quorum|Replication)SurvivesFaults)$$' -seeds 0

faults-mutants: ## put known faults back into the server, and show which check of the fault test finds each; JOBS run at a time
	GOGC=400 $(GO) test -vet=off $(SYNCTESTS) -v -timeout 2h -parallel $(or $(JOBS),2) ./tests/faults/nodes -run '^TestMutantsAreFound$$' -mutants -patience 20s

scale: scale-nodes scale-tests ## three nodes with 15,000 PARTITIONS through restarts and kills, then the slow tests of sizes

scale-nodes: program
	$(GO) run ./tests/scale -binary $(PROGRAM) $(if $(PARTITIONS),-partitions $(PARTITIONS))

SCALE = GREGOR_TEST_SCALE=1 GREGOR_TEST_BINARY=$(PROGRAM) $(GOTEST) -p 1 -timeout 40m -run '^TestScale' $(SELECT)
scale-tests: program
	$(SCALE) $(filter-out ./tests/integration/,$(sort $(dir $(shell grep -rl --include='*_test.go' --exclude-dir='.?*' '^func TestScale' .))))
	$(SCALE) $(SYNCTESTS) ./tests/integration

bench: build ## Apache Kafka and gregor in turn; writes docs/reference/benchmarks.md (BENCH=-resume continues a run)
	$(GO) run ./tests/bench $(BENCH)

pgo: build ## at a release: record cmd/gregor/cpu.pgo again, the profile with which the compiler optimizes the program
	rm -rf .cache/pgo
	$(GO) run ./tests/bench -servers gregor -rounds 1 -profile .cache/pgo -only produce,codecs,fan-out,small-batches,replicated-produce,replicated-flush
	$(GO) tool pprof -proto -output cmd/gregor/cpu.pgo .cache/pgo/*-cpu.pprof

# A target's name is its folder and its function. Each package is linked once for all of its targets.
fuzz: ## every fuzz target for FUZZTIME (30s, or 1000x) each; ONLY=^storage/segment/FuzzReader runs some, SKIP= leaves some out
	@targets=$$(grep -ro --include='*_test.go' --exclude-dir='.?*' '^func Fuzz[[:alnum:]_]*' . | sed 's|^\./||; s|[^/]*:func ||' | LC_ALL=C sort | \
	  grep -E '$(or $(ONLY),.)' | grep -vE '$(or $(SKIP),^$$)') || { echo 'ONLY and SKIP select no fuzz target'; exit 1; }; \
	  linked=; for target in $$targets; do \
	    echo "== $$target"; folder=./$$(dirname $$target); \
	    [ $$folder = "$$linked" ] || GOGC=400 $(GO) test -vet=off -c -fuzz . -ldflags=-w -o .cache/fuzz.test $$folder || exit 1; \
	    linked=$$folder; \
	    (cd $$folder && '$(CURDIR)/.cache/fuzz.test' -test.run '^$$' -test.fuzz "^$${target##*/}\$$" -test.fuzztime $(FUZZTIME) \
	      -test.fuzzminimizetime 100x -test.fuzzcachedir '$(CURDIR)'/.cache/fuzz/$$folder) || { tail -n +1 $$folder/testdata/fuzz/$${target##*/}/*; exit 1; }; \
	  done

soak: ## the simulation over new seeds, for DURATION (10m) or SEEDS, after the seed in tests/faults/cores/soak/last_seed.txt; then 1,500 seeds of replication, 40,000 recoveries of a log, and new cases of the random tests
	$(GO) run ./tests/faults/cores/soak $(if $(SEEDS),-seeds $(SEEDS)) $(if $(DURATION),-duration $(DURATION),$(if $(SEEDS),,-duration 10m))
	$(GO) test ./tests/faults/cores/replication -run TestReplicationSurvivesFaults -seeds 1500 -timeout 60m
	$(GO) test ./storage/partlog -run TestCrash -seeds 10000 -timeout 60m
	$(GOTEST) $(SYNCTESTS) ./tests/integration -run TestCommittedRecordsSurviveRemovedFiles -seeds 3000 -timeout 60m
	RAPID_CHECKS=2000 $(GO) test -count 1 -timeout 60m ./protocol/... ./controller/... ./groupcoord/... ./broker/... ./tests/process/crash

clean: ## what builds and test runs left in this folder
	rm -rf bin .cache tests/conformance/target
