# What one does with this repository. `make help` lists it.

TARGET := $(or $(CARGO_TARGET_DIR),target)
VENV := $(TARGET)/venv
PYTHON := $(VENV)/bin/python
CONSOLE := crates/edge/console
# What `make up` hands to `quorate up`, and `make integration` to pytest.
ARGS :=
PYTEST_ARGS :=
BENCH_ARGS :=
# What `make build` compiles.
BUILT = --package quorate
# The program that goes into packages: that of the profile dist, unless QUORATE_BIN names another.
PACKED = $(or $(QUORATE_BIN),$(TARGET)/dist/quorate)
PACKAGES := $(TARGET)/packages
# How long `make unit` lets each fuzzer go on.
QUORATE_FUZZ_SECONDS ?= 10
export QUORATE_FUZZ_SECONDS

.PHONY: help up build packed deb archive image test test-all quick install lint tidy tidy-rust tidy-scripts applications previous roots engine-roots prefixes clippy unit simulate simulate-volume simulate-aurora simulate-global integration driven released soak soak-aurora soak-region growth differential judge bench-all bench bench-backups bench-disasters bench-multi-az bench-dynamodb bench-elasticache bench-aurora bench-aurora-parts bench-serverless bench-security bench-testing flame clean

help: ## Show this list.
	@awk -F ':.*## ' '/^[a-z%-]+:.*## / { printf "make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

up: ## Install what is missing, build, run a region in the foreground (ARGS="--region eu-west-1").
	@scripts/install up
	cargo build --release --package quorate
	@exec $(TARGET)/release/quorate up $(ARGS)

build: ## Build the program as the tests run it.
	cargo build $(BUILT)

packed:
	@scripts/install pack
	$(if $(QUORATE_BIN),,cargo build --profile dist --locked --package quorate)

deb: packed ## The Debian package and its debug symbols, in target/packages.
	@scripts/deb $(PACKED) $(PACKAGES)

archive: packed ## The archive for other Linuxes and its debug symbols, in target/packages.
	@scripts/archive $(PACKED) $(PACKAGES)

image: packed ## The container image, from the Debian package, with buildah, podman or docker.
	@package=$$(scripts/deb $(PACKED) $(PACKAGES)) && scripts/image "$$package"

# Clippy's driver compiles as the compiler does and lints meanwhile, so that nothing is read a second time for its lints.
LINTED = RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings

# Roots and Python's packages wait for downloads, so they are made beside the build.
test: ## Install what is missing, then run every check, and the tests but for tests/long.txt.
	@scripts/stage install $(MAKE) --no-print-directory install
	@scripts/stage tidy $(MAKE) --no-print-directory tidy-rust
	@scripts/stage scripts-and-roots $(MAKE) --no-print-directory tidy-scripts engine-roots & beside=$$!; \
		$(LINTED) scripts/stage build $(MAKE) --no-print-directory build BUILT='--workspace --all-targets'; built=$$?; \
		wait $$beside && exit $$built
	@$(LINTED) scripts/stage unit scripts/in-memory $(MAKE) --no-print-directory unit
	@scripts/stage integration $(MAKE) --no-print-directory driven

test-all: install applications previous roots prefixes ## The same with the long tests: before a release, and after changes to failover or storage.
	@QUORATE_LONG=1 $(MAKE) --no-print-directory test

install:
	@scripts/install test

lint: tidy clippy ## Formatting, clippy with warnings denied, ruff, mypy, eslint, tsc, shellcheck, the repository's own rules.

# Applications that some tests build: it takes minutes, which their time limits do not allow for.
applications:
	cargo build --quiet --locked --manifest-path examples/caches/Cargo.toml --target-dir $(TARGET)/examples
	cargo build --quiet --locked --manifest-path tests/rust-sdk/Cargo.toml --target-dir $(TARGET)/rust-sdk

previous: ## Build the last release, which tests/test_upgrade.py upgrades from.
	@scripts/previous $(TARGET)/previous

# A Debian for the long tests of package and image.
roots: engine-roots
	@scripts/debian-root $(TARGET)/debian-root

# Engines of another release of Debian, which some tests add to regions: tests themselves reach no network.
engine-roots:
	@scripts/engine-root $(TARGET)/engine-roots/trixie trixie \
		postgresql-17,mariadb-server,mariadb-backup,redis-server,valkey-server,memcached
	@scripts/engine-root $(TARGET)/engine-roots/sid sid mysql-server-core,mysql-client-core
	@scripts/engine-root $(TARGET)/engine-roots/sid-postgres sid postgresql-18

# Engines, extensions and a Kubernetes that only the long tests run.
prefixes:
	@scripts/engine-prefix $(TARGET)/engine-roots/mysql-8.0 mysql-server=8.0 mysql-client=8.0
	@scripts/engine-prefix $(TARGET)/engine-roots/mysql-8.4 mysql-server=8.4 mysql-client=8.4
	@scripts/engine-prefix $(TARGET)/engine-roots/valkey-9.1 valkey-server=9.1
	@scripts/engine-prefix $(TARGET)/engine-roots/redis-8.8 redis-server=8.8
	@scripts/engine-prefix $(TARGET)/engine-roots/kubernetes kubernetes=1.34 etcd
	@scripts/engine-root $(TARGET)/engine-roots/extensions-18 sid \
		$$(printf 'postgresql-18-%s,' cron hypopg partman pgaudit pgvector repack)postgresql-18

clippy:
	cargo clippy --workspace --all-targets -- -D warnings

tidy: tidy-rust tidy-scripts

tidy-rust:
	cargo fmt --all --check
	cargo fmt --manifest-path tests/rust-sdk/Cargo.toml --check
	cargo fmt --manifest-path examples/caches/Cargo.toml --check
	cargo xtask tidy

tidy-scripts: $(VENV)/ready $(CONSOLE)/node_modules/ready
	$(VENV)/bin/ruff check --quiet
	$(VENV)/bin/ruff format --check --quiet
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy examples/*.py examples/testing bench/backups bench/disasters.py bench/testing.py
	MYPYPATH=tests $(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy --follow-imports silent --untyped-calls-exclude harness bench/serverless.py bench/security.py
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy --follow-imports silent --untyped-calls-exclude slow_disk bench/at_work
	npm --prefix $(CONSOLE) run --silent check
	$(VENV)/bin/shellcheck $$(grep -rlE '^(#!/bin/sh|# shellcheck shell=)' .ci scripts packaging bench/all)

unit: ## The tests of the crates.
	@scripts/unit

quick: $(VENV)/ready ## What the present change most likely breaks, in two minutes (BASE=REVISION: all changes since).
	@MAKEFLAGS= QUORATE_BIN=$(abspath $(TARGET))/debug/quorate scripts/quick $(PYTHON) $(BASE)

test-%: ## The tests of one crate: `make test-rds`, `make test-control`.
	@if cargo nextest --version >/dev/null 2>&1; then cargo nextest run --package quorate-$*; \
	else cargo test --quiet --package quorate-$*; fi

# The replicas' simulator is built for speed: it runs a process for each seed.
simulate: ## Replicas in simulated time, by seed (SEEDS=1000 FROM=1; SEED=7 for one of them, with its story).
ifdef SEED
	SEED=$(SEED) STORY=1 cargo test --profile dist --package quorate-replica-simulator one_seed -- --nocapture
else
	SEEDS=$(or $(SEEDS),1000) FROM=$(or $(FROM),1) cargo test --profile dist --package quorate-replica-simulator \
		every_promise -- --nocapture
endif

simulate-volume: ## The volume's protocol in simulated time, by seed (SEEDS=10000 FROM=1; SEED=7 for one of them, with its story).
ifdef SEED
	SEED=$(SEED) cargo test --profile dist --package quorate-volume-simulator one_seed -- --nocapture
else
	SEEDS=$(or $(SEEDS),10000) FROM=$(or $(FROM),1) cargo test --profile dist --package quorate-volume-simulator \
		every_promise -- --nocapture
endif

simulate-aurora: ## Aurora's controller and members in simulated time, by seed (SEEDS=1000 FROM=1).
	SEEDS=$(or $(SEEDS),1000) FROM=$(or $(FROM),1) cargo test --package quorate-aurora every_promise -- --nocapture

simulate-global: ## Global tables of both modes in simulated time, by seed (SEEDS=10000 FROM=1).
	SEEDS=$(or $(SEEDS),10000) FROM=$(or $(FROM),1) cargo test --profile dist --package quorate-global-simulator \
		every_promise -- --nocapture

integration: build roots $(VENV)/ready ## The real program, driven from outside (PYTEST_ARGS="tests/test_region.py -k zone").
	@$(MAKE) --no-print-directory driven

driven:
	MAKEFLAGS= QUORATE_BIN=$(abspath $(TARGET))/debug/quorate scripts/in-memory scripts/integration $(PYTHON) $(PYTEST_ARGS)

released: build roots $(VENV)/ready ## The releases' own tests, against this program (RELEASES=8e51fdd PYTEST_ARGS="tests/test_instances.py").
	CARGO_TARGET_DIR=$(abspath $(TARGET)) QUORATE_BIN=$(abspath $(TARGET))/debug/quorate \
		scripts/in-memory scripts/released $(abspath $(PYTHON)) $(PYTEST_ARGS)

soak: ## Kill all nodes at random moments, twenty times: nothing acknowledged is lost.
	QUORATE_SOAK_ROUNDS=20 $(MAKE) integration PYTEST_ARGS="-k all_nodes_killed_at_random_moments"

soak-aurora: ## Kill all nodes at random moments and start four of six, then three; cut the power: twenty times with each engine (ROUNDS=20).
	QUORATE_AURORA_ROUNDS=$(or $(ROUNDS),20) $(MAKE) integration PYTEST_ARGS="-s -k 'rounds_of_killing_all_nodes or rounds_of_power_cuts'"

soak-region: install $(VENV)/ready ## Break hosts, disks, links and engines of a region with everything in it, two at a time (FAULTS=1000 SEED=7; as root).
	cargo build --profile dist --package quorate
	QUORATE_SOAK_FAULTS=$(or $(FAULTS),1000) QUORATE_SOAK_SEED=$(or $(SEED),$$(date +%s)) \
		QUORATE_BIN=$(abspath $(TARGET))/dist/quorate $(PYTHON) -m pytest -s tests/test_soak_region.py

growth: ## Let a table grow to a million items under load while it splits: nothing is lost or repeated.
	QUORATE_GROWTH_ITEMS=1000000 $(MAKE) integration PYTEST_ARGS="-s -k table_grows_while_it_splits"

differential: build $(VENV)/ready ## Compare DynamoDB's answers with another implementation's (PEER=PATH ARGS="--seed 7").
	QUORATE_BIN=$(abspath $(TARGET))/debug/quorate $(PYTHON) tests/differential/compare_servers.py --peer $(PEER) $(ARGS)

judge: build roots prefixes $(VENV)/ready ## Play SQL on each engine and compare all copies, for hours (ENGINE=mariadb SEEDS=200 FROM=1; SQL=FOLDER).
	QUORATE_BIN=$(abspath $(TARGET))/debug/quorate PYTHONPATH=tests scripts/in-memory $(PYTHON) -m judge \
		$(if $(ENGINE),--engine $(ENGINE)) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(FROM),--from $(FROM)) \
		$(if $(ROUND),--round $(ROUND)) $(if $(EVERY),--every $(EVERY)) \
		$(if $(SHRINK),--shrink $(SHRINK)) $(if $(WITHOUT),--without $(WITHOUT)) \
		$(if $(KNOWN),--known) $(if $(REFUSALS),--refusals) $(if $(SQL),--sql '$(SQL)')

# Only the checks of the console's files need these. Building Quorate does not.
$(CONSOLE)/node_modules/ready: $(CONSOLE)/package-lock.json
	npm --prefix $(CONSOLE) ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

$(VENV)/ready: tests/requirements.txt
	python3 -m venv $(VENV)
	$(PYTHON) -m pip install --quiet --disable-pip-version-check --requirement tests/requirements.txt
	@touch $@

bench-all: install roots $(VENV)/ready ## The figures of docs/benchmarks.md, in one run (as root).
	cargo build --release --package quorate --bin quorate --example dynamodb_load
	bench/all $(PYTHON) $(abspath $(TARGET))/release

bench: install $(VENV)/ready ## PostgreSQL's failovers and throughput, and an idle region (BENCH_ARGS="--only failover").
	cargo build --profile dist --package quorate
	$(PYTHON) bench/bench.py --quorate $(TARGET)/dist/quorate $(BENCH_ARGS)

bench-multi-az: install roots $(VENV)/ready ## How long writers of Multi-AZ instances and clusters wait (BENCH_ARGS="--engines mysql --runs 3").
	cargo build --profile dist --package quorate
	$(PYTHON) bench/multi_az.py --quorate $(TARGET)/dist/quorate $(BENCH_ARGS)

bench-backups: install roots $(VENV)/ready ## Backups and restores of 5 GB beside pgBackRest and mariadb-backup (BENCH_ARGS="--engines postgres --gb 1"; as root).
	cargo build --profile dist --package quorate
	PYTHONPATH=tests:bench $(PYTHON) -m backups --quorate $(TARGET)/dist/quorate $(BENCH_ARGS)

bench-disasters: install $(VENV)/ready ## A region of 5 GB back from its archive, and lag across regions (BENCH_ARGS="--only lag").
	cargo build --profile dist --package quorate
	QUORATE_BIN=$(TARGET)/dist/quorate PYTHONPATH=tests $(PYTHON) bench/disasters.py $(BENCH_ARGS)

bench-dynamodb: install $(VENV)/ready ## DynamoDB's figures (BENCH_ARGS="--dynoxide PATH --only ratios").
	cargo build --profile dist --package quorate --bin quorate --example dynamodb_load
	$(PYTHON) bench/dynamodb.py --quorate $(TARGET)/dist/quorate \
		--load $(TARGET)/dist/examples/dynamodb_load $(BENCH_ARGS)

bench-elasticache: install $(VENV)/ready ## ElastiCache's figures (BENCH_ARGS="--only failover --failovers 3").
	cargo build --profile dist --package quorate
	$(PYTHON) bench/elasticache.py --quorate $(TARGET)/dist/quorate $(BENCH_ARGS)

bench-aurora: install roots $(VENV)/ready ## Aurora beside a Multi-AZ instance, with 750 MB and under load (BENCH_ARGS="--engine mariadb --mb 2000").
	cargo build --profile dist --package quorate
	QUORATE_BIN=$(abspath $(TARGET))/dist/quorate PYTHONPATH=tests:bench $(PYTHON) -m at_work $(BENCH_ARGS)

bench-aurora-parts: install $(VENV)/ready ## Short runs of Aurora's parts (BENCH_ARGS="--only failover --failovers 3").
	cargo build --profile dist --package quorate
	$(PYTHON) bench/aurora.py --quorate $(TARGET)/dist/quorate $(BENCH_ARGS)

bench-serverless: install $(VENV)/ready ## The time to wake a paused cluster, and the cost of a hundred (BENCH_ARGS="--clusters 0 --mb 20000").
	cargo build --profile dist --package quorate
	QUORATE_BIN=$(abspath $(TARGET))/dist/quorate PYTHONPATH=tests $(PYTHON) bench/serverless.py $(BENCH_ARGS)

bench-security: install $(VENV)/ready ## The cost of sealing and of policies (BENCH_ARGS="--before PROGRAM").
	cargo build --profile dist --package quorate --bin quorate --example dynamodb_load
	QUORATE_BIN=$(abspath $(TARGET))/dist/quorate PYTHONPATH=tests $(PYTHON) bench/security.py \
		--load $(TARGET)/dist/examples/dynamodb_load $(BENCH_ARGS)

bench-testing: install $(VENV)/ready ## The start, a table, an instance and a reset in the mode for tests.
	cargo build --profile dist --package quorate
	$(PYTHON) bench/testing.py $(TARGET)/dist/quorate

flame: install $(VENV)/ready ## A flame graph of one DynamoDB operation, into docs (BENCH_ARGS="--op put").
	cargo build --profile dist --package quorate --bin quorate --example dynamodb_load
	$(PYTHON) bench/flame.py --quorate $(TARGET)/dist/quorate \
		--load $(TARGET)/dist/examples/dynamodb_load $(BENCH_ARGS)

clean: ## Remove what was built. Regions' data is not touched.
	cargo clean
	rm -rf $(VENV)
