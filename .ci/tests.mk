# `make test`, the lints, and the measurements. The other suites are in suites.toml.

# The suite `sim` runs more seeds.
SIMULATION_SEEDS ?= 10
# `make test` runs what `cargo test` runs, except for two lists. The tests of the suite `tikv` need TiKV's servers.
export TIKV_TESTS := tikv::tests::cluster:: same_run_in_tikv a_key_is_replaced_in_four_round_trips
# Those of the suite `long` try thousands of cases, or large ones.
export LONG_TESTS := \
  a_changed_receipt_proves_no_other_fact \
  a_filter_means_the_same_in_other_spellings \
  a_journal_gives_only_records_that_were_written \
  a_random_table_gives_its_values_or_stops \
  all_agree_while_validators_join_and_leave \
  an_added_row_changes_no_earlier_asset \
  any_sequence_of_events_ends_in_a_settled_cluster \
  every_damaged_file_is_repaired \
  json_is_read_as_by_serde_and_only_signed_transactions_are_admitted \
  no_block_takes_too_many_steps \
  no_changed_byte_of \
  no_fault_of_tikv_or_a_volume \
  no_schedule_loses_doubles_or_reorders \
  random_edits_end_ready \
  registers_hold_under_stale_clients \
  the_largest_block_is_stored_and_read \
  the_requests_after_an_erasure_do_not_follow_the_age_of_the_backup \
  the_simulation_finds_the_planted_bugs_of_a_lost_volume \
  values_that_resemble_keys_and_digits_come_back
# `make test` adds one test of each kind from the program `processes`.
export QUICK_PROCESSES := access::only_clients backups::a_backup_grows bigchaindb::a_network_moves \
  commands::assets_are_created crashes::three_of elections::a_change_that_others everyday::several_people \
  machines::members_found parts:: payments::a_payment_with_a_key released::protocol_4_upgrades restores::a_restore_lists \
  tables::an_import_shows
# The suite `everyday` runs the rest of these, and the suite `outages` all others.
export EVERYDAY_PROCESSES := access:: backups:: bigchaindb:: commands:: crashes::a_killed crashes::three_of elections:: \
  everyday:: joining:: machines::members_found members:: old_machines::an_old_quorum parts:: payments::a_ released:: \
  restores:: tables::

# With this as the path of the servers, a test that starts them and is not listed fails on every machine.
NO_TIKV := CAIRN_TIKV_DEV=add-this-test-to-TIKV_TESTS-in-tests.mk
SKIP_TIKV := $(addprefix --skip ,$(TIKV_TESTS))
SKIP_LONG := $(addprefix --skip ,$(LONG_TESTS))
# macOS allows 256 open files by default, which is too few. A proxy cannot reach the tests' servers.
PREPARE_SHELL = [ "$$(ulimit -n)" != 256 ] || ulimit -Sn 4096; unset {ALL,HTTP,HTTPS}_PROXY {all,http,https}_proxy
# Cargo's --all-targets leaves out the test programs with `test = false`.
ALL_TARGETS := --lib --bins --examples --benches --test '*'

.PHONY: test-quick test-units test-processes test-crate
test-quick: compilers
	@openssl genpkey -algorithm ED25519 >/dev/null 2>&1 || \
	  { echo "the tests make keys with OpenSSL: apt-get install openssl, or brew install openssl" >&2; exit 1; }
	cargo test --workspace --locked --no-run
	@$(PREPARE_SHELL); $(MAKE) --no-print-directory --jobs=2 test-units test-processes
	@echo "make test: all passed"

test-units:
	@$(NO_TIKV) CAIRN_SIM_SEEDS=$(SIMULATION_SEEDS) $(TEST) --no-fail-fast -- $(SKIP_TIKV) $(SKIP_LONG)

test-processes:
	$(TEST) --test processes -- $(QUICK_PROCESSES)
	BASE_PORT=25984 e2e/demo.sh "$(DEBUG_CAIRN)"

PACKAGE = cairn-$(CRATE:cairn-%=%)
TEST_PACKAGE = cargo test --locked --package $(PACKAGE) --package cairn-features --lib
# Cargo reports success when no test matches.
test-crate:
	$(TEST_PACKAGE) --no-run
	@$(TEST_PACKAGE) --quiet -- --list $(SKIP_TIKV) $(FILTER) | grep ': test$$' >/dev/null || \
	  { echo "$(PACKAGE) has no unit test$(if $(FILTER), whose name contains $(FILTER),)" >&2; exit 1; }
	@$(PREPARE_SHELL); $(NO_TIKV) $(TEST_PACKAGE) -- $(SKIP_TIKV) $(FILTER)

# Builds all programs and tests. SKIP_BUILD=1 uses the programs as they are.
.PHONY: debug
debug:
ifndef SKIP_BUILD
	@cargo build --workspace --locked --quiet --bins --tests
endif

# Builds only what images and users need. For the example, see `program`.
DEBUG_PROGRAMS := cargo build --workspace --locked --example pay --bin cairn --bin cairn-operator --bin kubectl-cairn
.PHONY: debug-programs
debug-programs:
ifndef SKIP_BUILD
	@$(DEBUG_PROGRAMS)
endif

# Builds the test programs with `test = false`, so that CI lints them whichever suites it runs.
.PHONY: long-tests
long-tests:
	@$(TEST) --no-run $(addprefix --test ,cluster kubernetes nodes processes tikv_federation tikv_servers)

test-%:
	@.ci/suites.py run $*

.PHONY: test-rest test-rust
test-rest:
	@.ci/suites.py all

# The Rust tests that `make test` leaves out.
test-rust:
	@.ci/suites.py all everyday kubernetes long node-bugs node-seeds outages sim tikv-federation tikv tools

.PHONY: lint clippy
lint:
	cargo fmt --all --check
	@.ci/lint

clippy:
	cargo clippy --workspace $(ALL_TARGETS) --all-features --locked -- -D warnings

.PHONY: licences
licences: $(DENY)
	@cargo fetch --quiet --locked
	$(DENY) --offline check --config .deny.toml licenses bans sources

.PHONY: lint-launcher
lint-launcher: tikv-build
	cd e2e/servers/tikv/launcher && CGO_ENABLED=0 GOWORK=off go vet -mod=readonly -trimpath .
	cd e2e/servers/flux && CGO_ENABLED=0 GOWORK=off go vet -mod=readonly -trimpath -gcflags='all=-N -l' .

.PHONY: scenarios-build
scenarios-build:
ifneq ($(PROFILE),debug)
	@cargo build --workspace --locked --profile $(PROFILE) --bin cairn-scenarios --bin cairn --bin kubectl-cairn
else ifndef SKIP_BUILD
	@$(DEBUG_PROGRAMS) --bin cairn-scenarios
endif

# Runs two scenarios on a cluster of its own that has only IPv6; SCENARIO= names others.
.PHONY: e2e-ipv6
e2e-ipv6:
	@CAIRN_CLUSTER_DIR=/tmp/cairn-cluster-ipv6 CAIRN_CLUSTER_NETWORK=fd99:99 \
	  SCENARIO="$(or $(SCENARIO),install access)" e2e/kubernetes/e2e.sh

# Breaks a real federation under load and holds the alerts of a real Prometheus against it; SPEED=, ONLY=, KEEP=1. As root.
.PHONY: chaos
chaos: debug
	@e2e/suites/monitoring/chaos.py --cairn $(TARGET)/debug/cairn --operator $(TARGET)/debug/cairn-operator \
	  $(if $(ONLY),--only $(ONLY)) $(if $(SPEED),--speed $(SPEED)) $(if $(KEEP),--keep)

# Draws where validators spend their time into target/bench; FLAMES="--workload W3".
.PHONY: flames
flames:
	@e2e/bench/flames.py $(FLAMES)

# Measures what `make bench` is compared with: etcd, PostgreSQL and CometBFT, on this machine; PEERS="--seconds 20 etcd".
.PHONY: peers
peers:
	@e2e/bench/peers/run.sh $(PEERS)

PARSER ?= json
FUZZ_SECONDS ?= 600
CORPUS = $(abspath $(TARGET))/fuzz/corpus/$(PARSER)

# Fuzzes PARSER=json, conditions, frames, blocks, journal, packed, proofs, receipts or filters for FUZZ_SECONDS=600; needs a C++ compiler.
# The parsers have no unsafe code, so no sanitizer is needed, and with it no nightly compiler.
.PHONY: fuzz
fuzz: $(CARGO_FUZZ)
	@cp Cargo.lock node/testkit/fuzz/targets/ && mkdir -p "$(CORPUS)"
	CAIRN_FUZZ_CORPUS="$(CORPUS)" $(CARGO_FUZZ) run --fuzz-dir node/testkit/fuzz/targets --target-dir "$(TARGET)/fuzz" \
	  --dev --sanitizer none $(if $(filter blocks filters journal,$(PARSER)),--features storage) $(PARSER) "$(CORPUS)" \
	  -- -max_total_time=$(FUZZ_SECONDS) -max_len=16384 -timeout=60 -print_final_stats=1
