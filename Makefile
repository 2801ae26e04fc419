# `make verify` never modifies source files; `make fix` does. The long tests are suites: see `scripts/test --list`.
.PHONY: help build dist serve test quick advisories lint verify fix docs site release-check bench agents fuzz

help: ## List the targets
	@sed -nE 's/^([a-z0-9-]+):.*## (.*)/  make \1|\2/p' $(MAKEFILE_LIST) | column -t -s '|'

build: ## Build the release binary, target/release/mcp-v8
	cargo build --locked --release

ARCHITECTURES = x86_64 aarch64

dist: ## Build the archives, Debian packages, Python wheels and npm packages in dist/; ARCHITECTURES=… selects them, PROGRAM=… packages an existing binary
ifdef PROGRAM
	packaging/pack "$(PROGRAM)"
else
	for architecture in $(ARCHITECTURES); do \
		program=$$(packaging/build $$architecture) && packaging/pack "$$program" || exit 1; \
	done
endif

serve: ## Build a debug binary and serve on http://127.0.0.1:8080
	scripts/serve

test: ## Run the first tier of the Rust tests of the node and the worker
	scripts/test

quick: ## Run the single-node tests of the HTTP and MCP handlers
	scripts/test --quick

advisories: ## Check the dependencies for security advisories, and the age of V8 and of the time zones
	scripts/advisories

lint: ## Lint JavaScript, Python and the workflows; the first run installs the tools, which needs micromamba
	.ci/lint/run

verify: ## Run the format check, the lints, the Rust tests and the documentation tests, without modifying any file
	cargo fmt --all --check
	$(MAKE) lint
	cargo clippy --locked --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --locked --no-deps --workspace
	scripts/test --suite repository,rust,guarantees,manual,reference,site

fix: ## Format the Rust code and apply clippy's fixes
	cargo fmt --all
	cargo clippy --locked --workspace --all-targets --fix --allow-dirty --allow-staged

docs: ## Regenerate the reference pages in docs/, and the list of suites
	WRITE_DOCS=1 cargo test --locked --lib -- documentation::
	scripts/test --suite reference -- --write
	tests/suites/check.py --write

site: ## Build the manual as a site with search, in target/site/html; SITE_FLAGS=--help lists the options
	python=$$(python3 tests/suites/environment.py site) && "$$python" packaging/site/build.py "$${CARGO_TARGET_DIR:-target}/site" $(SITE_FLAGS)

agents: ## Give an agent ten small coding tasks; MODEL=… names the model (default: a scripted one), PROGRAM=… an existing binary
	[ "$(PROGRAM)" ] || cargo build --locked --release --bin mcp-v8
	python3 -m tests.product.agents.coding_tasks "$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}" $(MODEL)

release-check: ## Build and test the release binary and image from scratch, and run the emulated tests; needs root; PARTS='build load' selects parts
	.ci/release-check $(PARTS)

fuzz: ## Fuzz the node's parsers; needs libFuzzer; FUZZ_SECONDS=N sets the duration, TARGETS='imports packs' selects targets
	fuzz/run $${FUZZ_SECONDS:-60} $(TARGETS)

bench: ## Measure the headline ratios against other systems, and against the binary in BASELINE=…; PARTS='zod programs' selects parts
	bench/ratios/run.py $(PARTS)
