# Writes the generated files, which .gitattributes lists.

# Writes the CRDs, and the copy in their chart, from the operator's types.
.PHONY: crds
crds:
	UPDATE_GOLDENFILES=1 $(TEST) --test crds

# Writes the references of the command, the configuration and the errors from their sources.
.PHONY: references
references:
	UPDATE_GOLDENFILES=1 $(TEST) --test docs

# Writes docs/reference/routes, with what a real gateway answers to the examples.
.PHONY: routes
routes: debug-programs
	UPDATE_GOLDENFILES=1 e2e/suites/gateway/run.sh $(DEBUG_CAIRN) test_reference

# Writes docs/reference/metrics.md, dashboards, rules.
.PHONY: dashboards
dashboards:
	UPDATE_GOLDENFILES=1 $(TEST) --test boards --test metrics --test rules --test objects

# Draws the dashboards of docs/guides/monitoring.md anew; some ten minutes, and chromium.
.PHONY: pictures
pictures: debug kubernetes-build
	@e2e/suites/monitoring/pictures.sh $(TARGET)/debug

# Draws the pictures of docs/guides/explorer.md anew; needs chromium.
.PHONY: explorer-pictures
explorer-pictures: debug
	e2e/suites/explorer/run.sh $(DEBUG_CAIRN) docs/images

export WASM := $(TARGET)/wasm32-unknown-unknown/wasm/cairn_verifier_wasm.wasm

# Builds the verifier as a WebAssembly module.
.PHONY: wasm
wasm:
	@.ci/rust-target wasm32-unknown-unknown
	cargo build --profile wasm --target wasm32-unknown-unknown --locked --package cairn-verifier-wasm
	@wc -c $(WASM)

VERIFY_PAGE := node/rules/verifier/js/embed.mjs node/rules/verifier/js/page.html $(WASM)

# Writes docs/verify.html, a page that verifies receipts without a network.
.PHONY: verify-page
verify-page: wasm
	node $(VERIFY_PAGE) docs/verify.html
