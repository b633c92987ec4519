# The entry points; `make help` lists them. CI calls the same targets.
NUMBER  := $(shell sed -n 's/^const Number = "\(.*\)"/\1/p' internal/base/release/release.go)
VERSION ?= $(shell git describe --tags --dirty --match 'v$(NUMBER).*' 2>/dev/null || echo $(NUMBER))
COMMIT  := $(addprefix +,$(shell git describe --always --abbrev=8 --dirty=.dirty --exclude '*' 2>/dev/null))
BUILD    = go build -ldflags "-s -w -X main.version=$(VERSION:v%=%)$(COMMIT)"

# One way to compile everything: binaries, tests and clones in other folders share what is compiled already.
export CGO_ENABLED ?= 0
# The linker would discard the debug information, and make lint runs vet.
export GOFLAGS := -gcflags=all=-dwarf=false -vet=off $(shell go env GOFLAGS 2>/dev/null) -trimpath
# Fewer garbage collections shorten compilers, linters and tests. The daemons of labs keep Go's defaults.
lint test test-gate test-all test-short check-gate check-e2e: export GOGC ?= 400
lint test test-gate test-all test-short check-gate check-e2e: export GOMEMLIMIT ?= 2GiB
# A build must fit a server with 750 MiB free: two compilers run at once, and /tmp may be in memory, as on Debian 13.
build: export GOMEMLIMIT ?= 300MiB
build: export GOTMPDIR ?= $(or $(TMPDIR),/var/tmp)
# These install what the tests need, so a test that lacks a program fails instead of being skipped.
test test-gate test-all check-gate check-e2e: export MINISWARM_TEST_STRICT = 1

.DEFAULT_GOAL := build
.NOTPARALLEL:
SUITES = test test-gate test-all test-short test-vms apps oracle sim chaos soak lint bench check-gate check-e2e
.PHONY: $(SUITES) build install uninstall packages site release-check check-fixtures check-readme fuzz stress demo vuln clean help

build: ## Build the static binary, bin/miniswarm
	$(BUILD) -o bin/miniswarm ./cmd/miniswarm

PREFIX ?= /usr/local
# It builds only if there is no binary: sudo often does not find the go command.
install: $(if $(wildcard bin/miniswarm),,build) ## Install the binary, systemd units, completions and man pages under PREFIX
	install -D -m 755 bin/miniswarm "$(DESTDIR)$(PREFIX)/bin/miniswarm"
	umask 022 && bin/miniswarm __files "$(DESTDIR)$(PREFIX)" "$(PREFIX)"

uninstall: ## Remove the installed files, but keep the state directory
	cd "$(DESTDIR)$(PREFIX)" && rm -f bin/miniswarm share/man/man1/miniswarm*.1 \
		lib/systemd/system/miniswarm.service lib/systemd/system/miniswarm.socket \
		lib/systemd/system/miniswarm-backup.service lib/systemd/system/miniswarm-backup.timer \
		share/bash-completion/completions/miniswarm share/zsh/site-functions/_miniswarm \
		share/fish/vendor_completions.d/miniswarm.fish

ARCHS ?= amd64 arm64
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || echo 0)
CLIENTS ?= darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
packages: build ## Build .deb, .rpm and tarballs for ARCHS, and archives for CLIENTS, in out/packages
	for arch in $(ARCHS); do GOOS=linux GOARCH=$$arch $(BUILD) -buildvcs=false -o out/$$arch/miniswarm ./cmd/miniswarm || exit; done
	for c in $(CLIENTS); do GOOS=$${c%/*} GOARCH=$${c#*/} $(BUILD) -buildvcs=false -o out/$$c/miniswarm ./cmd/miniswarm || exit; done
	rm -rf out/packages
	go -C packaging run . -version $(VERSION)$(COMMIT) -time $(SOURCE_DATE_EPOCH) $(foreach a,$(ARCHS) $(CLIENTS),$(a)=../out/$(a)/miniswarm)

site: ## Build the sandbox, lessons and manual as a static site in out/site (SOURCE=URL for links to code)
	-scripts/setup.sh site
	rm -rf out/site
	go -C packaging run ./site $(if $(SOURCE),-source $(SOURCE))

test: setup-test ## Run the unit tests, samples of the slow tests, and a smoke test on three engines (needs root; installs dependencies)
test-gate: setup-test-gate ## Run the rest of CI: the slow variants, test/e2e/gate.txt, comparisons with swarmkit and Docker Compose, browser tests and the race detector (needs root; installs dependencies)
test-all: setup-test-all ## Run all end-to-end tests, browser tests, the race detector, more seeds and a Docker Swarm comparison (needs root and micromamba; installs dependencies)
test-short: ## Run the tests that need neither root nor Docker
test-vms: setup-vms ## Test the .deb on three virtual machines with firewalls, a power cut and an upgrade (needs root; installs dependencies)
apps: setup-test-gate ## Run the lifecycle tests of examples/apps, or of APP=name; PUBLIC_IMAGES=1 uses the public images (needs root and micromamba)
oracle: setup-test-all ## Compare with Docker Swarm, Docker Compose and swarmkit's scheduler (needs root; installs dependencies)
sim: ## Run the simulator with SEEDS=n seeds, or trace one SEED=n (TIMES=n repeats it, LOGS=1 adds daemon logs, MEMBERS=1 changes managers)
chaos: setup-test-gate ## Play random events on three real engines: SEEDS=n new seeds, or from SEED=n on, with EVENTS=n each; SCRIPT=file replays (needs root; installs dependencies)
soak: ## Run all randomized tests with new seeds, then the fuzz tests (SEED=n repeats the seeds of a run; needs root)
lint: setup-lint ## Run gofmt, vet (also for macOS and Windows), staticcheck, shellcheck, tsc and the vulnerability check
bench: setup-bench ## Run the benchmarks of docs/explanation/benchmarks.md and of the packages (needs root; installs dependencies)
check-gate check-e2e: setup-test-all
$(SUITES):
	scripts/suites.sh $@

setup-%:
	scripts/setup.sh $*

release-check: ## Run all that a release must pass, or continue on the same commit (needs root and micromamba; installs dependencies)
	@scripts/release-check.sh

check-fixtures: setup-lint setup-test-all setup-vms setup-fresh-machine
	ALL_STAND_INS=1 scripts/stand-ins.sh
	@$(MAKE) --no-print-directory $(OLD_PACKAGE)

check-readme:
	scripts/fresh-machine.sh

# The release from which the virtual machines upgrade, packaged by its own Makefile.
export OLD_PACKAGE = /var/lib/miniswarm-releases/d2f4ce09.deb
/var/lib/miniswarm-releases/%.deb:
	work=$$(mktemp -d) && trap 'rm -rf "$$work"' EXIT && git archive $* | tar -x -C "$$work" && \
		$(MAKE) -C "$$work" packages ARCHS=amd64 CLIENTS= COMMIT=+$* SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct $*) && \
		install -D -m 644 "$$work"/out/packages/*.deb $@

fuzz: ## Run each fuzz test for FUZZTIME
	scripts/fuzz.sh $(or $(FUZZTIME),30s)

stress: ## Run the tests changed since commit SINCE, COUNT times each, under CPU load
	scripts/stress.sh $(or $(SINCE),HEAD) $(or $(COUNT),20)

demo: setup-demo ## Run the demo on a local three-node cluster (needs root; installs dependencies)
	@$(MAKE) --no-print-directory build GOGC=$(or $(GOGC),400) GOMEMLIMIT=$(or $(GOMEMLIMIT),2GiB)
	go build -o bin/miniswarm-demo ./examples/prime/demo
	bin/miniswarm-demo

vuln: ## Fail on advisories missing from packaging/miniswarm.openvex.json (VULN=-required also fails without the database)
	go -C packaging run ./vuln $(VULN)

clean: ## Remove build output
	rm -rf bin out

help: ## Show this list
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | expand -t 14
