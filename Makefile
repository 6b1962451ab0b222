# The targets for people; `make` alone lists them. It must work with GNU Make 3.81, which macOS has.
SHELL := /bin/bash
.DEFAULT_GOAL := help
# With it, `cd` in scripts would print the folder.
unexport CDPATH

TARGET := $(or $(CARGO_TARGET_DIR),target)
export DEBUG_CAIRN := $(TARGET)/debug/cairn
# Every build in the development profile selects the whole workspace: with other features, Cargo would compile again.
export TEST := cargo test --workspace --locked --quiet
# embedded, or tikv for log and state in TiKV.
BACKEND ?= embedded
# Of images and releases: dist, release or debug. Each builds faster and runs slower than the one before.
PROFILE ?= dist
# rustc is faster when its allocator uses huge pages. Where the kernel has none, the allocator would print warnings.
ifneq ($(wildcard /sys/kernel/mm/transparent_hugepage/enabled),)
export MALLOC_CONF ?= thp:always,metadata_thp:always
endif

include .ci/tools.mk .ci/tests.mk .ci/generated.mk packages/release.mk

.PHONY: help demo sample test test-changed test-all suites check fix docs cluster cluster-down e2e bench release

help:
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-13s %s\n", $$1, $$2}' Makefile

demo: program $(if $(filter tikv,$(BACKEND)),tikv-build) ## Shows four validators at work; BACKEND=tikv keeps log and state in TiKV
	@BACKEND=$(BACKEND) e2e/demo.sh "$(DEBUG_CAIRN)"

sample: program ## Runs a ledger with sample data and the explorer, until Ctrl-C
	@examples/sample.sh "$(DEBUG_CAIRN)"

test: $(if $(CRATE),test-crate,test-quick) ## Runs unit tests, the simulation and real processes; CRATE=api [FILTER=] tests one crate

test-changed: ## Runs that, and the suites that the difference from main can affect; BASE= names another branch
	@.ci/suites.py changed $(BASE)
	@echo "make test-changed: all passed"

test-all: ## Runs `make test` and all suites: lints, outages, TiKV, Kubernetes' API, clients, drivers
	@$(MAKE) --no-print-directory needs test test-rest
	@echo "make test-all: all passed"

suites: ## Lists the suites; `make test-NAME` runs one
	@.ci/suites.py list

check: lint licences clippy ## Checks format, lints, types and licences

fix: ## Formats, and applies what clippy can mend by itself
	cargo clippy --workspace $(ALL_TARGETS) --all-features --fix --allow-dirty --allow-staged
	cargo fmt --all

docs: $(MDBOOK) ## Builds the manual as a site with search, in target/docs
	@python3 -B packages/manual.py $(MDBOOK) $(TARGET)/docs

cluster: ## Starts a Kubernetes with a ledger; BACKEND=tikv adds TiKV, CLUSTER=existing uses yours
	@e2e/kubernetes/install.sh up

cluster-down: ## Removes what `make cluster` has started
	@e2e/kubernetes/install.sh down

e2e: ## Runs the scenarios on a real Kubernetes; SCENARIO= names some
	@e2e/kubernetes/e2e.sh

bench: ## Measures the transactions a second of four validators; BENCH= has the flags
	cargo build --release --locked --bin cairn --bin cairn-bench
	$(if $(BENCH),,$(TARGET)/release/cairn-bench --cairn $(TARGET)/release/cairn --library 40000)
	$(if $(BENCH),,e2e/suites/gateway/rate.sh $(TARGET)/release/cairn)
	$(TARGET)/release/cairn-bench --cairn $(TARGET)/release/cairn $(BENCH)

release: release-files ## Builds programs, packages, images, charts, clients and the site into one folder

# An example is named because only then does Cargo select the features of tests, so that `make test` reuses this build.
.PHONY: program
program: compilers
	@test -x "$(DEBUG_CAIRN)" || echo "The first build compiles about 500 crates, in some minutes."
	@cargo build --workspace --locked --bin cairn --example pay

.PHONY: compilers
compilers:
	@command -v cargo >/dev/null || { echo "Rust is missing: https://rustup.rs installs it" >&2; exit 1; }
	@command -v cc >/dev/null || { echo "a C compiler is missing: apt-get install gcc libc6-dev, or xcode-select --install" >&2; exit 1; }
