# `make verify` never modifies source files; `make fix` does.
.PHONY: help build dist serve test quick advisories lint verify fix docs release-check arm64 cpu-models soak standards tasks programs twins rules session-twins power-loss faults session-faults failover partitions maintenance upgrades bench container agents applies api-judges fuzz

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

advisories: ## Check the dependencies for security advisories
	scripts/advisories

lint: ## Lint JavaScript, Python and the workflows; the first run installs the tools, which needs micromamba
	.ci/lint/run

verify: ## Run the format check, the lints, the Rust tests and the documentation tests, without modifying any file
	cargo fmt --all --check
	$(MAKE) lint
	cargo clippy --locked --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --locked --no-deps --workspace
	scripts/test --suite repository,rust,guarantees,manual

fix: ## Format the Rust code and apply clippy's fixes
	cargo fmt --all
	cargo clippy --locked --workspace --all-targets --fix --allow-dirty --allow-staged

docs: ## Regenerate the reference pages in docs/, and the list of suites
	WRITE_DOCS=1 cargo test --locked --lib -- documentation::
	tests/suites/check.py --write

agents: ## Give an agent ten small coding tasks; MODEL=… names the model (default: a scripted one), PROGRAM=… an existing binary
	[ "$(PROGRAM)" ] || cargo build --locked --release --bin mcp-v8
	python3 -m tests.product.agents.coding_tasks "$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}" $(MODEL)

release-check: ## Build and test the release binary and image from scratch, and run the emulated tests; needs root; PARTS='build load' selects parts
	.ci/release-check $(PARTS)

arm64: ## Cross-build for aarch64 and test under emulation; needs root; PARTS='rules twins' selects parts
	tests/deploy/emulated/run aarch64 $(PARTS)

cpu-models: ## Move twin programs between this CPU and an emulated Haswell; needs root
	tests/deploy/emulated/run x86_64 $(PARTS)

soak: ## Run the long versions of the CI tests overnight: mixed load, failovers, partitions, maintenance, upgrades, power loss, faults, twin tests
	bench/soak --seconds 600
	bench/ratios/endurance.py $${CARGO_TARGET_DIR:-target}/release/mcp-v8
	bench/fleet $${CARGO_TARGET_DIR:-target}/release/mcp-v8 --hold 3600
	SOAK=1 cargo test --locked --test it
	scripts/test --suite inspect
	SOAK=1 PROGRAM=$${CARGO_TARGET_DIR:-target}/release/mcp-v8 scripts/test --suite python
	$(MAKE) failover
	$(MAKE) partitions
	$(MAKE) maintenance
	$(MAKE) upgrades
	$(MAKE) power-loss
	$(MAKE) faults
	$(MAKE) session-faults
	$(MAKE) tasks
	$(MAKE) programs
	$(MAKE) applies
	$(MAKE) api-judges
	$(MAKE) session-twins
	$(MAKE) twins

twins: ## Compare restored sessions with uninterrupted twins: a 500 MB heap, 2,000 random programs of 200 runs, one of 5,000; 2.5 hours on two cores; TWINS_SEED=N sets the seed
	TWINS_HEAP_MB=500 cargo test --locked --lib -- twins_stay_equal_with_large_heaps --nocapture
	TWINS_PROGRAMS=1 TWINS_RUNS=5000 cargo test --locked --lib -- twins_stay_equal_wherever --nocapture
	TWINS_PROGRAMS=$${TWINS_PROGRAMS:-2000} TWINS_RUNS=$${TWINS_RUNS:-200} \
		cargo test --locked --lib -- twins_stay_equal_wherever --nocapture

fuzz: ## Fuzz the node's parsers; needs libFuzzer; FUZZ_SECONDS=N sets the duration, TARGETS='imports packs' selects targets
	fuzz/run $${FUZZ_SECONDS:-60} $(TARGETS)

rules: ## Remove the line that implements each process image rule, and check that its test fails
	tests/rules/run

failover: ## Kill the leader 50 times while a client writes every 10 ms
	bench/failover --kills 50 --gap-ms-max 1500

partitions: ## Inject partitions, freezes and crashes (tests/faults/nemesis) on 3 and 5 nodes, seeds 1 to 30; needs root; SEEDS='4 9' sets the seeds, PROGRAM=… tests an existing binary
	[ "$(PROGRAM)" ] || cargo build --locked --release --bin mcp-v8
	tests/faults/partitions "$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}"

maintenance: ## Drain, replace, restore and damage nodes under load (tests/faults/nemesis), 20 seeds of two minutes; needs root; SEEDS='4 9' sets the seeds, OPTIONS=… adds options, PROGRAM=… tests an existing binary
	[ "$(PROGRAM)" ] || cargo build --locked --release --bin mcp-v8
	NODES=$${NODES:-3} SEEDS=$${SEEDS:-$$(seq 20)} \
		tests/faults/partitions "$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}" --operator --seconds 120 --time-scale 4 $(OPTIONS)

upgrades: ## Run a rolling upgrade under load from each release, and from 0.6.0 with the operator; needs root and zstd; PROGRAM=… tests an existing binary
	[ "$(PROGRAM)" ] || cargo build --locked --release --bin mcp-v8
	PROGRAM="$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}" scripts/test --suite upgrade
	old=$$(mktemp) && trap 'rm -f "$$old"' EXIT && ../shared/formats/released.py 6 mcp-v8 "$$old" && \
		python3 -m tests.faults.nemesis "$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}" --operator --upgrade-from "$$old" \
			--once --operations drain,crash,empty --time-scale 4

session-twins: ## Run 10,000 random programs in sessions that move between three nodes; SESSION_TWINS_SEED=N sets the seed
	SESSION_TWINS=$${SESSION_TWINS:-10000} cargo test --locked --test it -- sessions::twins --nocapture

power-loss: ## Simulate 2,000 power losses; POWER_LOSS_SEED=N sets the seed
	POWER_LOSS_CRASHES=$${POWER_LOSS_CRASHES:-2000} POWER_LOSS_SEED=$${POWER_LOSS_SEED:-1000} \
		cargo test --locked --package mcp-v8 --package cluster --test it -- power_loss:: --nocapture

programs: ## Run random durable programs while killing workers, nodes and leaders 2,000 times; PROGRAM_SEED=N sets the seed
	SOAK=1 PROGRAM_KILLS=$${PROGRAM_KILLS:-2000} PROGRAM_SEED=$${PROGRAM_SEED:-1000} \
		cargo test --locked --package mcp-v8 --package cluster --test it -- tasks::programs::twins --nocapture

tasks: ## Run 100 rounds of 24 tasks while three nodes are killed, frozen and partitioned; TASKS_SEED=N sets the seed
	TASKS_ROUNDS=$${TASKS_ROUNDS:-100} TASKS_SEED=$${TASKS_SEED:-1000} \
		cargo test --locked --package mcp-v8 --package cluster --test it -- tasks::cluster::every_task --nocapture

applies: ## Compare 2,000 rounds of random edits, applies, undos and kills with git; PROGRAM=… tests an existing binary
	[ "$(PROGRAM)" ] || cargo build --locked --release --bin mcp-v8
	python3 -m tests.product.projects.random_histories "$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}" --rounds 2000

api-judges: ## Generate and use a client from the OpenAPI document, and count the MCP tool list's tokens; PROGRAM=… tests an existing binary
	[ "$(PROGRAM)" ] || cargo build --locked --release --bin mcp-v8
	PROGRAM="$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}" scripts/test --suite openapi

session-faults: ## Run a session 1,000 times under each kind of node fault
	SESSION_COUNT=$${SESSION_COUNT:-1000} cargo test --locked --test it -- sessions::cluster --nocapture

faults: ## Run each three-node fault test ten times; FAULTS_ROUNDS=N sets the rounds of the tests that repeat
	for round in 1 2 3 4 5 6 7 8 9 10; do \
		FAULTS_ROUNDS=$${FAULTS_ROUNDS:-3} \
			cargo test --locked --package mcp-v8 --package cluster --test it -- cluster::faults || exit 1; \
	done

standards: ## Run the web platform tests and compare with Node; AREAS='fetch URL' selects areas, PROGRAM=… tests an existing binary
	[ "$(PROGRAM)" ] || cargo build --locked --release --bin mcp-v8
	tests/standards/run --program "$${PROGRAM:-$${CARGO_TARGET_DIR:-target}/release/mcp-v8}" $(AREAS)

bench: ## Measure the headline ratios against other systems, and against the binary in BASELINE=…; PARTS='zod programs' selects parts
	bench/ratios/run.py $(PARTS)

container: ## Build the image and the packages, and test them
	scripts/test --suite containers,installers
