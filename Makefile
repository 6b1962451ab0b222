# `make` alone lists the targets for people.
SHELL := /bin/bash
.DEFAULT_GOAL := help

# How many seeds the simulation runs.
SIMULATION_SEEDS ?= 100
# Tools that are not part of the project are kept outside the tree.
TOOLS ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/cairn-tools
CARGO_DENY_VERSION := 0.19.0
DENY := $(TOOLS)/cargo-deny-$(CARGO_DENY_VERSION)/bin/cargo-deny
TARGET := $(or $(CARGO_TARGET_DIR),target)
# Runs a command that builds a tool; a second make waits for the first, instead of building it too.
once = mkdir -p "$(TOOLS)" && flock "$(TOOLS)/$@.lock"

# Every build in the development profile uses CARGO and the features of the whole workspace with its tests: with
# another compiler wrapper or other features, Cargo would compile again. The wrapper lints, where clippy has the
# project's version; the new lints of a later one must not stop a build.
RUST_MINOR := $(shell sed -n 's/^rust-version = "1\.\([0-9]*\).*/\1/p' Cargo.toml)
CLIPPY := $(or $(RUSTC_WORKSPACE_WRAPPER),$(if $(filter 0.1.$(RUST_MINOR),$(shell clippy-driver --version 2>/dev/null)),$(CURDIR)/.ci/clippy))
LINTED := $(if $(CLIPPY),RUSTC_WORKSPACE_WRAPPER="$(CLIPPY)")
CARGO := $(LINTED) cargo
TEST := $(CARGO) test --workspace --locked --quiet
# The same for the programs with long outages, of which CAIRN_SHARE can choose a part.
LONG_TEST := $(LINTED) .ci/share cargo test --workspace --locked --quiet

.PHONY: help
help: ## Lists what there is
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | awk -F':.*## ' '{printf "  make %-12s %s\n", $$1, $$2}'

# BACKEND=tikv: log and state in TiKV, with PD and three stores of the demo's own.
BACKEND ?= embedded

# In the development profile, which compiles in less time than release and is fast enough here. The small example is
# named because Cargo selects the features of tests only if it builds a test or an example.
.PHONY: demo
demo: $(if $(filter tikv,$(BACKEND)),tikv-build) ## Shows a federation of four validators; BACKEND=tikv keeps log and state in TiKV
	@echo "building cairn ..."
	@$(CARGO) build --workspace --locked --quiet --bin cairn --example costs
	@BACKEND=$(BACKEND) e2e/demo.sh $(TARGET)/debug/cairn

.PHONY: test-alerts
test-alerts: # what the rules mean, by promtool: every alert fires when it should, and not when it should not
	@promtool=$$(e2e/suites/monitoring/prometheus.sh promtool) || { \
	  echo "SKIPPED, not tested: the meaning of alerts, because there is no promtool" >&2; test "$$CI" != true; exit; }; \
	cd dashboards/rules && "$$promtool" check rules cairn-validators.yaml cairn-operator.yaml one-cluster/rules.yaml && \
	"$$promtool" test rules tests.yaml tests-hourly.yaml one-cluster/tests.yaml

.PHONY: test-costs
test-costs: # instructions and allocations of a transaction in the ledger's rules, against what is written down
	@e2e/bench/costs.py || { test $$? = 75 -a "$$CI" != true && echo "SKIPPED, not tested: what a transaction costs" >&2; }

.PHONY: chaos
chaos: debug ## Breaks a real federation under load and holds the alerts of a real Prometheus against it; SPEED=, ONLY=, KEEP=1. As root
	@e2e/suites/monitoring/chaos.py --cairn $(TARGET)/debug/cairn --operator $(TARGET)/debug/cairn-operator \
	  $(if $(ONLY),--only $(ONLY)) $(if $(SPEED),--speed $(SPEED)) $(if $(KEEP),--keep)

.PHONY: tikv-build
tikv-build: # PD and stores that speak TiKV's protocol, for tests and development; some minutes, once
	@$(once) sh -c 'e2e/servers/tikv/build.sh >/dev/null && ln -sfn "$$(e2e/servers/tikv/build.sh --where)" "$(TOOLS)/tikv"'

.PHONY: s3-build
s3-build: # an S3 server for tests; some minutes, once
	@$(once) e2e/suites/backup/server.sh >/dev/null

.PHONY: released-build
released-build: # the released program, for the scenario that upgrades it; 75 means that the clone lacks its commit
	@e2e/servers/released.sh >/dev/null || test $$? = 75

.PHONY: tikv
tikv: tikv-build ## Starts a PD and three stores of unistore, the stand-in for TiKV, on 127.0.0.1:23790, until Ctrl-C
	@"$(TOOLS)/tikv/cairn-tikv-dev" up target/tikv --base-port 23790

.PHONY: kubernetes-build
kubernetes-build: # etcd, kube-apiserver, kube-controller-manager, kubectl, helm for tests; without micromamba some minutes, once
	@$(once) e2e/kubernetes/build.sh >/dev/null

.PHONY: crds
crds: ## Writes the CRDs, and the copy in their chart, from the operator's types
	UPDATE_GOLDENFILES=1 $(TEST) --test crds

.PHONY: references
references: ## Writes the references of the command, the configuration and the errors from their sources
	UPDATE_GOLDENFILES=1 $(TEST) --test docs

.PHONY: dashboards
dashboards: ## Writes what is generated for those who watch: docs/reference/metrics.md, dashboards, rules
	UPDATE_GOLDENFILES=1 $(TEST) --test boards --test metrics --test rules --test objects

MDBOOK_VERSION := 0.5.2
MDBOOK := $(TOOLS)/mdbook-$(MDBOOK_VERSION)/bin/mdbook

.PHONY: docs
docs: $(MDBOOK) ## Builds the manual as a site with search, in target/docs, and checks its links
	@python3 -B packages/manual.py $(MDBOOK) $(TARGET)/docs

$(MDBOOK):
	@mkdir -p "$(TOOLS)" && flock "$(TOOLS)/mdbook.lock" sh -c 'test -x $@ || e2e/servers/prebuilt.sh $(@D) mdbook=$(MDBOOK_VERSION) mdbook || \
	  cargo install --quiet --debug --locked mdbook --version $(MDBOOK_VERSION) --root $(TOOLS)/mdbook-$(MDBOOK_VERSION)'

REGISTRY ?= ghcr.io/cairndb
# release, or debug: which takes less time to make, and more to run.
PROFILE ?= release
IMAGES := $(TARGET)/images

.PHONY: images
images: $(if $(filter debug,$(PROFILE)),debug) ## Builds the images of validator and operator as OCI archives with their SBOMs, without Docker
	@images/build.py --registry $(REGISTRY) --out $(IMAGES) $(if $(filter debug,$(PROFILE)),--built $(TARGET)/debug)

.PHONY: test-images
test-images: # what the images promise, and that the Dockerfile says the same
	@images/test.py

PACKAGES := $(TARGET)/packages

.PHONY: deb
deb: ## Builds a Debian package with the command and a systemd unit
	@cargo build --release --locked --package cairn-node --bin cairn
	@packages/deb.sh $(TARGET)/release/cairn $(PACKAGES)

.PHONY: krew
krew: ## Builds `kubectl cairn` as an archive with a manifest for krew
	@cargo build --release --locked --package cairn-node --package cairn-operator --bin cairn --bin kubectl-cairn
	@packages/krew.sh $(TARGET)/release $(PACKAGES)

.PHONY: test-deb
test-deb: debug # the Debian package holds a program that runs, and a unit that systemd accepts
	@DPKG_DEB_COMPRESSOR_TYPE=none packages/test.sh $(TARGET)/debug/cairn

VERSION := $(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
# A release of debug programs has another folder, so that tests never replace a real one.
RELEASE_FOLDER := $(TARGET)/release-$(VERSION)$(if $(filter debug,$(PROFILE)),-debug)

# The versions are compared first, because the rest takes long.
.PHONY: release release-folder
release: ## Builds programs, packages, images, charts, clients and the site into one folder; TAG=v1.2.3 must be the version
	@packages/version.py $(TAG) >/dev/null
	@$(MAKE) --no-print-directory --silent $(if $(filter debug,$(PROFILE)),debug) kubernetes-build $(MDBOOK)
	@packages/release.sh $(RELEASE_FOLDER) $(MDBOOK) $(if $(filter debug,$(PROFILE)),$(TARGET)/debug)

release-folder:
	@echo $(RELEASE_FOLDER)

# The tutorials use the default ports, so the suites that follow them take turns.
TUTORIAL_PORTS := mkdir -p "$(TOOLS)" && flock --close "$(TOOLS)/tutorials.lock"

.PHONY: test-release
test-release: $(if $(RELEASE),,debug) ## Installs from the release in the folder RELEASE, and follows the first tutorials; by default builds one of debug programs
	@$(if $(RELEASE),,$(MAKE) --no-print-directory release PROFILE=debug SKIP_BUILD=1)
	@$(TUTORIAL_PORTS) env RELEASE=$(or $(RELEASE),$(TARGET)/release-$(VERSION)-debug) python3 -B packages/test_release.py

.PHONY: test-cargo-install
test-cargo-install: # the guide's `cargo install --git`, from the last commit; it compiles everything, so it is in no suite
	@packages/cargo-install.sh

.PHONY: publish
publish: # pushes the images of the folder RELEASE, and makes a draft release of TAG on GitHub
	packages/publish.sh $(or $(RELEASE),$(RELEASE_FOLDER)) $(or $(TAG),v$(VERSION))

ACTIONLINT_VERSION := 1.7.12
ACTIONLINT := $(TOOLS)/actionlint-$(ACTIONLINT_VERSION)/actionlint

.PHONY: test-workflows
test-workflows: $(ACTIONLINT) # actionlint accepts the workflows for GitHub, and the targets that they call exist
	@$(ACTIONLINT)
	@sed -n 's/^[^#]*\bmake \([a-z][a-z0-9-]*\).*/\1/p' .github/workflows/* | while read -r target; do \
	  grep -q "^$$target:" Makefile || { echo "a workflow calls make $$target, which does not exist" >&2; exit 1; }; done

$(ACTIONLINT):
	@e2e/servers/prebuilt.sh $(@D) actionlint=$(ACTIONLINT_VERSION) actionlint || \
	  GOBIN=$(@D) go install github.com/rhysd/actionlint/cmd/actionlint@v$(ACTIONLINT_VERSION)

.PHONY: cluster
cluster: ## Starts a Kubernetes of three nodes with a federation of four on it; BACKEND=tikv adds TiKV and Prometheus, CLUSTER=existing uses the current one
	@e2e/kubernetes/install.sh up

.PHONY: cluster-down
cluster-down: ## Ends it, and leaves nothing behind
	@e2e/kubernetes/install.sh down

.PHONY: e2e
e2e: ## Runs the scenarios on that, or on a cluster of its own; SCENARIO=, TIMES=, AT_ONCE=, REPORT=, KEEP=1, CLUSTER=existing, RELEASE=
	@e2e/kubernetes/e2e.sh

.PHONY: e2e-ipv6
e2e-ipv6: ## Runs two of them on a cluster of its own that has only IPv6; SCENARIO= names others
	@CAIRN_CLUSTER_DIR=/tmp/cairn-cluster-ipv6 CAIRN_CLUSTER_NETWORK=fd99:99 \
	  SCENARIO="$(or $(SCENARIO),install access)" e2e/kubernetes/e2e.sh

.PHONY: test-cluster
test-cluster: # the cluster leaves nothing behind, whatever was killed before it was ended
	@e2e/kubernetes/build.sh --nodes >/dev/null
	@e2e/kubernetes/leaves-nothing.sh

.PHONY: scenarios-build
scenarios-build: $(if $(filter debug,$(PROFILE)),debug)
	@$(if $(filter debug,$(PROFILE)),,cargo build --workspace --locked --release --bin cairn-scenarios --bin cairn --bin kubectl-cairn)

# `make test` runs every Rust test but those that the next three lists leave to `make test-rust`.
# Test programs that need servers.
TIKV_PROGRAMS := tikv_servers cluster
SERVER_PROGRAMS := kubernetes tikv_federation $(TIKV_PROGRAMS)
# Tests in other programs that need TiKV's servers.
TIKV_TESTS := tikv::tests::cluster:: same_run_in_tikv
# Of the program `processes`, `make test` runs only these. The others have long outages.
QUICK_PROCESSES := access:: backups:: bigchaindb:: commands:: crashes::a_killed crashes::three_of elections:: \
  everyday:: joining:: machines:: members:: payments:: released:: restores:: tables::

PROGRAMS = $(or $(shell cargo metadata --no-deps --format-version 1 | grep -o '"kind":\["test"\][^{}]*' | \
  sed 's/.*"name":"\([^"]*\)".*/\1/'),$(error cargo metadata names no test program))
UNITS = --lib --bins $(addprefix --test ,$(sort $(filter-out processes nodes planted $(SERVER_PROGRAMS),$(PROGRAMS))))
# With this as the path of the servers, a test that starts them and is not listed fails on every machine.
NO_TIKV := CAIRN_TIKV_DEV=add-this-test-to-TIKV_TESTS-in-the-Makefile
SKIP_TIKV := $(addprefix --skip ,$(TIKV_TESTS))
TWO_AT_ONCE := --no-print-directory --jobs=2 --output-sync=target
THREE_AT_ONCE := --no-print-directory --jobs=3 --output-sync=target

.PHONY: test test-units test-processes
test: ## Format, lints, unit and golden tests, the simulation, real processes, the demo; CRATE=api [FILTER=] runs one crate's unit tests
ifdef CRATE
	$(NO_TIKV) $(CARGO) test --locked --package cairn-$(CRATE) --package cairn-features --lib -- $(SKIP_TIKV) $(FILTER)
else
	cargo fmt --all --check
	@.ci/lint
	@$(if $(CLIPPY),,echo "SKIPPED, not linted: Rust files, because there is no clippy of Rust 1.$(RUST_MINOR)" >&2)
	@echo "building the tests ..."
	@$(TEST) --no-run $(UNITS) --test processes --test nodes --examples
	@$(MAKE) $(TWO_AT_ONCE) test-units test-processes
	@echo "make test: all passed"
endif

test-units:
	@$(NO_TIKV) CAIRN_SIM_SEEDS=$(SIMULATION_SEEDS) $(TEST) --no-fail-fast $(UNITS) -- $(SKIP_TIKV)

test-processes:
	$(TEST) --test processes -- $(QUICK_PROCESSES)
	BASE_PORT=25984 e2e/demo.sh $(TARGET)/debug/cairn
	$(TEST) --test nodes -- --skip bugs::

.PHONY: test-all
test-all: ## That and everything else: TiKV, Kubernetes' API, Prometheus, the official drivers, WebAssembly
	@$(MAKE) --no-print-directory needs test test-rest
	@echo "make test-all: all passed"

.PHONY: needs
needs: # names the programs that are missing; INSTALL=1 installs Debian's packages of them, as root
	@.ci/needs $(if $(INSTALL),--install)

# Each has ports of its own: three run at a time, since some wait and others compile. The longest first.
SUITES := test-sinks test-spec test-release test-installs test-openapi test-planted test-dashboards test-wasm test-explorer test-launcher test-costs test-alerts test-demo-tikv test-driver test-driver-python test-examples test-tutorials test-clients test-backup docs test-deb test-workflows

.PHONY: test-rest
test-rest: licences test-images test-nodes test-rust # all tests that `make test` leaves out
	@$(MAKE) $(THREE_AT_ONCE) $(SUITES)

RUST_SUITES := test-kubernetes test-node-bugs test-outages test-tikv-federation test-tikv

.PHONY: list-suites
list-suites: # what continuous integration chooses from, beside the scenarios
	@echo licences test-images test-cluster $(RUST_SUITES) $(SUITES)

# Two at a time: a third starves them on two cores. Those with TiKV are last: its servers can be built meanwhile.
.PHONY: test-rust $(RUST_SUITES)
test-rust: debug kubernetes-build # the Rust tests that `make test` leaves out
	@$(MAKE) $(TWO_AT_ONCE) $(RUST_SUITES)

test-kubernetes:
	$(LONG_TEST) --test kubernetes --

test-outages:
	$(LONG_TEST) --test processes -- $(addprefix --skip ,$(QUICK_PROCESSES))

# The recipes make tikv-build: while a prerequisite is being made, make starts other targets out of order.
test-tikv-federation:
	@$(MAKE) --no-print-directory tikv-build
	$(LONG_TEST) --test tikv_federation --

test-tikv:
	@$(MAKE) --no-print-directory tikv-build
	@$(TEST) --no-fail-fast $(UNITS) -- $(TIKV_TESTS)
	$(LONG_TEST) --no-fail-fast $(addprefix --test ,$(TIKV_PROGRAMS)) --

# The oldest and the newest version that the docs promise.
KUBERNETES_VERSIONS ?= 1.33.13 1.37.3

.PHONY: test-kubernetes-versions
test-kubernetes-versions: debug ## Tests the operator against the API servers of KUBERNETES_VERSIONS; builds each once
	@for version in $(KUBERNETES_VERSIONS); do \
	  programs=$$(e2e/kubernetes/version.sh $$version) && echo "Kubernetes $$version" && \
	  CAIRN_KUBERNETES_PROGRAMS=$$programs $(TEST) --test kubernetes -- --skip crashes:: --skip scale:: || exit; \
	done

.PHONY: test-dashboards
test-dashboards: debug kubernetes-build # what the dashboards ask is answered by a Prometheus that read a federation and operators in use
	@$(LINTED) e2e/suites/monitoring/run.sh $(TARGET)/debug

.PHONY: pictures
pictures: debug kubernetes-build ## Draws the dashboards of docs/guides/monitoring.md anew; some ten minutes, and chromium
	@$(LINTED) e2e/suites/monitoring/pictures.sh $(TARGET)/debug

.PHONY: lint-launcher
lint-launcher: tikv-build
	cd e2e/servers/tikv/launcher && CGO_ENABLED=0 GOWORK=off go vet -mod=readonly -trimpath .

.PHONY: test-launcher
test-launcher: lint-launcher # the launcher of unistore, its pure parts
	cd e2e/servers/tikv/launcher && CGO_ENABLED=0 GOWORK=off go test -mod=readonly -trimpath \
	  -ldflags "-checklinkname=0 -X google.golang.org/protobuf/reflect/protoregistry.conflictPolicy=ignore" .

# SEEDS=0..2000 runs those, however long it takes.
NODE_SECONDS ?= 300
.PHONY: test-nodes
test-nodes: ## Simulates whole nodes with random features and faults for five minutes; SEEDS=0..2000
	$(if $(SEEDS),CAIRN_NODE_SEEDS=$(SEEDS),CAIRN_NODE_SEEDS=3..2000 CAIRN_NODE_SECONDS=$(NODE_SECONDS)) \
	  $(TEST) --test nodes -- every_seed --nocapture

.PHONY: test-json-schema
test-json-schema: # the official tests of JSON Schema in the folder SUITE, which is not part of this repository; in no suite
	CAIRN_JSON_SCHEMA_SUITE="$(abspath $(or $(SUITE),$(error SUITE must be tests/draft2020-12 of a clone of JSON-Schema-Test-Suite)))" \
	  $(CARGO) test --locked --quiet --package cairn-client --package cairn-features --lib -- --ignored --nocapture official_suite

.PHONY: test-node-bugs
test-node-bugs: # bugs planted in whole nodes: their simulation must find each
	$(LONG_TEST) --test nodes -- bugs::

.PHONY: test-planted
test-planted: # rules broken on purpose: the simulation must notice each
	$(TEST) --features cairn-node/planted-bugs --test planted --test forgeries planted

# Programs and tests at once: programs alone would be built with fewer features of what both use, and so again.
# SKIP_BUILD=1 uses the programs as they are.
.PHONY: debug
debug:
	@$(if $(SKIP_BUILD),,$(CARGO) build --workspace --locked --bins --tests --quiet)

.PHONY: test-driver
test-driver: debug # the official BigchainDB driver from npm against a running federation
	e2e/suites/driver/run.sh target/debug/cairn

.PHONY: test-explorer
test-explorer: debug # the explorer in a real Chromium
	e2e/suites/explorer/run.sh target/debug/cairn

.PHONY: explorer-pictures
explorer-pictures: debug ## Draws the pictures of docs/guides/explorer.md anew; needs chromium
	e2e/suites/explorer/run.sh target/debug/cairn docs/images

.PHONY: test-driver-python
test-driver-python: debug # the official BigchainDB driver from PyPI; ends with 75 where it cannot be installed
	e2e/suites/driver-python/run.sh target/debug/cairn

.PHONY: test-examples
test-examples: debug # the applications in examples/; ends with 75 where their packages cannot be installed
	e2e/suites/examples/run.sh target/debug/cairn

.PHONY: test-tutorials
test-tutorials: debug # the tutorials that need no cluster, as written, with the output that they show
	python3 -B e2e/suites/tutorials/test_page.py
	$(TUTORIAL_PORTS) e2e/suites/tutorials/run.py --cairn $(TARGET)/debug/cairn

.PHONY: test-clients
test-clients: debug # the libraries for Python and TypeScript, built and installed into empty projects
	clients/python/test.sh target/debug/cairn
	clients/typescript/test.sh target/debug/cairn

.PHONY: test-spec
test-spec: debug s3-build tikv-build # the same scenarios through all four clients, on each kind of ledger
	CAIRN_TIKV_DEV="$(TOOLS)/tikv/cairn-tikv-dev" clients/spec/test.sh target/debug/cairn

.PHONY: test-installs
test-installs: debug # the libraries from a git URL, with the programs of the last release
	clients/installs.sh target/debug/cairn

.PHONY: test-sinks
test-sinks: debug # the sinks and the outbox with real PostgreSQL, PgBouncer and NATS
	e2e/suites/sinks/run.sh target/debug/cairn

.PHONY: test-backup
test-backup: debug s3-build # backups in a real S3 server; ends with 75 where it cannot be installed
	e2e/suites/backup/run.sh target/debug/cairn
	python3 -B e2e/suites/backup/history.py "$$(realpath target/debug/cairn)" 30184

.PHONY: test-upgrade
test-upgrade: debug tikv-build # a federation of commit 89aec61a, or of the program RELEASED, upgrades under writes; in no suite
	released=$(or $(RELEASED),$$(e2e/servers/released.sh 89aec61a)) && venv=$$(clients/python/tests/environment.sh) && \
	  CAIRN_TIKV_DEV="$(TOOLS)/tikv/cairn-tikv-dev" PYTHONPATH=clients/python/src:clients/spec:e2e/suites/backup \
	  "$$venv/bin/python" -uB e2e/suites/upgrade.py "$$released" target/debug/cairn

.PHONY: test-openapi
test-openapi: debug # API v2 does what its OpenAPI document says, asked properly and improperly
	e2e/suites/openapi/run.sh target/debug/cairn

.PHONY: test-demo-tikv
test-demo-tikv: debug tikv-build # the same story on TiKV, and a store that is killed
	BACKEND=tikv BASE_PORT=22984 e2e/demo.sh target/debug/cairn

# The verifier for browsers and Node. `Error 3`: the target is missing and cannot be had.
WASM_TARGET := wasm32-unknown-unknown
WASM := target/$(WASM_TARGET)/wasm/cairn_verifier_wasm.wasm

.PHONY: wasm
wasm: ## Builds the verifier as a WebAssembly module
	@test -d "$$(rustc --print target-libdir --target $(WASM_TARGET))" || rustup target add $(WASM_TARGET) || \
	  { echo "the Rust target $(WASM_TARGET) is not installed and rustup cannot fetch it: install it, then try again" >&2; exit 3; }
	cargo build --profile wasm --target $(WASM_TARGET) --locked --package cairn-verifier-wasm
	@wc -c $(WASM)

VERIFY_PAGE := node/rules/verifier/js/embed.mjs node/rules/verifier/js/page.html $(WASM)

.PHONY: verify-page
verify-page: wasm ## Writes docs/verify.html, a page that verifies receipts without a network
	node $(VERIFY_PAGE) docs/verify.html

.PHONY: test-wasm
test-wasm: debug # the module in Node: the vectors, and a receipt of a running federation
	@if test -d "$$(rustc --print target-libdir --target $(WASM_TARGET))" || rustup target add $(WASM_TARGET); \
	  then $(MAKE) --no-print-directory wasm && e2e/suites/receipts/run.sh target/debug/cairn $(WASM) docs/verify.html; \
	  else echo "SKIPPED, not tested: the verifier as WebAssembly, because rustup cannot fetch $(WASM_TARGET) here" >&2; fi

.PHONY: check
check: licences ## Format, lints, types, licences: changes no file
	cargo fmt --all --check
	@.ci/lint
	cargo clippy --workspace --all-targets --all-features --locked -- -D warnings

.PHONY: licences
licences: $(DENY)
	@cargo fetch --quiet --locked
	$(DENY) --offline check --config .deny.toml licenses bans sources

.PHONY: fix
fix: ## Formats, and applies what clippy can mend by itself
	cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	cargo fmt --all

.PHONY: bench
bench: ## Measures committed transactions per second with four validators on this machine
	cargo build --release --locked --bin cairn --bin cairn-bench
	target/release/cairn-bench --cairn target/release/cairn $(BENCH)

.PHONY: flames
flames: # Draws where validators spend their time into target/bench; FLAMES="--workload W3"
	@e2e/bench/flames.py $(FLAMES)

.PHONY: peers
peers: ## Measures what that is compared with: etcd, PostgreSQL and CometBFT, on this machine; PEERS="--seconds 20 etcd"
	@e2e/bench/peers/run.sh $(PEERS)

$(DENY):
	@echo "installing cargo-deny $(CARGO_DENY_VERSION) into $(TOOLS) (once; without micromamba some minutes) ..."
	@e2e/servers/prebuilt.sh $(@D) cargo-deny=$(CARGO_DENY_VERSION) cargo-deny || \
	  cargo install --quiet --debug --locked cargo-deny --version $(CARGO_DENY_VERSION) --root $(TOOLS)/cargo-deny-$(CARGO_DENY_VERSION)

CARGO_FUZZ_VERSION := 0.13.2
CARGO_FUZZ := $(TOOLS)/cargo-fuzz-$(CARGO_FUZZ_VERSION)/bin/cargo-fuzz
PARSER ?= json
FUZZ_SECONDS ?= 600
CORPUS = $(abspath $(TARGET))/fuzz/corpus/$(PARSER)

# The parsers have no unsafe code, so no sanitizer is needed, and with it no nightly compiler.
.PHONY: fuzz
fuzz: $(CARGO_FUZZ) ## Fuzzes PARSER=json, conditions, frames, blocks, journal, packed, proofs, receipts or filters for FUZZ_SECONDS=600; needs a C++ compiler
	@cp Cargo.lock node/testkit/fuzz/targets/ && mkdir -p "$(CORPUS)"
	CAIRN_FUZZ_CORPUS="$(CORPUS)" $(CARGO_FUZZ) run --fuzz-dir node/testkit/fuzz/targets --target-dir "$(TARGET)/fuzz" \
	  --dev --sanitizer none $(if $(filter blocks filters journal,$(PARSER)),--features storage) $(PARSER) "$(CORPUS)" \
	  -- -max_total_time=$(FUZZ_SECONDS) -max_len=16384 -timeout=60 -print_final_stats=1

$(CARGO_FUZZ):
	cargo install --quiet --debug --locked cargo-fuzz --version $(CARGO_FUZZ_VERSION) --root $(TOOLS)/cargo-fuzz-$(CARGO_FUZZ_VERSION)
