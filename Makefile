# What one does with this repository. `make help` lists it.

TARGET := $(or $(CARGO_TARGET_DIR),target)
VENV := $(TARGET)/venv
PYTHON := $(VENV)/bin/python
CONSOLE := crates/edge/console
# What `make up` hands to `quorate up`, and `make integration` to pytest.
ARGS :=
PYTEST_ARGS :=
# The program that goes into packages: that of the profile dist, unless QUORATE_BIN names another.
PACKED = $(or $(QUORATE_BIN),$(TARGET)/dist/quorate)
PACKAGES := $(TARGET)/packages
# The processors that `make release` builds for.
PROCESSORS := x86_64 aarch64
# How long `make unit` lets each fuzzer go on.
QUORATE_FUZZ_SECONDS ?= 10
export QUORATE_FUZZ_SECONDS
# Stages and tests log their times here, for `make costs`.
export QUORATE_RESULTS := $(abspath $(TARGET))/results.tsv
UNDER_TEST = MAKEFLAGS= QUORATE_BIN=$(abspath $(TARGET))/debug/quorate
CHECKS = $(UNDER_TEST) PYTHONPATH=tests scripts/in-memory $(PYTHON) -m checks $(if $(LIST),--list)
# Clippy's driver compiles as the compiler does and lints meanwhile, so that nothing is read a second time for its lints.
LINTED = RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings

.PHONY: help up build packed deb archive image wheel release try-release clean test share test-all costs quick lint unit integration released \
	models previous landing build-tests always rotating staged-share install applications installed roots engine-roots prefixes \
	kernel clippy tidy tidy-rust tidy-scripts tidy-models

help:
	@awk -F ':.*## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z%-]+:.*## / { printf "  make %-19s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ Run and package

up: ## Install what is missing, build, run a region in the foreground (ARGS="--region eu-west-1").
	@scripts/install up
	cargo build --release --package quorate
	@exec $(TARGET)/release/quorate up $(ARGS)

build: landing ## Build the program as the tests run it.
	cargo build --package quorate

packed:
	@scripts/install pack
	$(if $(QUORATE_BIN),,cargo build --profile dist --locked --package quorate)

deb: packed ## The Debian package and its debug symbols, in target/packages.
	@scripts/deb $(PACKED) $(PACKAGES)

archive: packed ## The archive for other Linuxes and its debug symbols, in target/packages.
	@scripts/archive $(PACKED) $(PACKAGES)

image: packed ## The container image, from the Debian package, with buildah, podman or docker.
	@package=$$(scripts/deb $(PACKED) $(PACKAGES)) && scripts/image "$$package"

wheel: packed ## The Python wheel with the program and a pytest fixture, in target/packages.
	@scripts/wheel $(PACKED) $(PACKAGES)

release: ## All four from the tag that is checked out, with checksums and licences, in target/releases (PROCESSORS=x86_64).
	@scripts/release $(TARGET) $(PROCESSORS)

try-release: build roots $(VENV)/ready ## Install each file of that release outside the checkout, and run the README's steps with it.
	$(UNDER_TEST) QUORATE_RELEASE=$(abspath $(TARGET))/releases/$$(sed -n 's/^version = "\(.*\)"$$/\1/p' Cargo.toml) \
		scripts/in-memory $(PYTHON) -m pytest tests -k readmes_steps

clean: ## Remove what was built. Regions' data is not touched.
	cargo clean
	rm -rf $(VENV)

##@ Check

# Roots and Python's packages wait for downloads, so they are made beside the build.
test: ## Install what is missing, then run lints, unit tests, simulators, and a test of each promise.
	@scripts/stage install
	@scripts/stage tidy-rust
	@(scripts/stage tidy-scripts && scripts/stage engine-roots) & beside=$$!; \
		$(LINTED) scripts/stage build-tests; built=$$?; \
		wait $$beside && exit $$built
	@$(LINTED) scripts/in-memory scripts/stage unit
	@scripts/stage tidy-models
	@scripts/stage always

share: install build $(VENV)/ready ## The other tests that CI runs for this landing (LANDING=7: for another; LIST=1: only name them).
	@$(MAKE) --no-print-directory staged-share

test-all: install build roots prefixes $(VENV)/ready ## Every integration test on every engine, for hours (PART=1: an hour of them).
	@$(CHECKS) all $(if $(PART),--part $(PART))

costs: $(VENV)/ready ## Rewrite tests/costs.tsv from the runs so far, and show the time of each share.
	@$(CHECKS) costs

quick: landing $(VENV)/ready ## What the present change most likely breaks, in two minutes (BASE=REVISION: all changes since).
	@$(UNDER_TEST) scripts/quick $(PYTHON) $(BASE)

lint: tidy clippy ## Formatting, clippy with warnings denied, ruff, mypy, eslint, tsc, shellcheck, the repository's own rules.

unit: ## The tests of the crates.
	@QUORATE_VOLUME_FS_PATH="$(abspath $(TARGET))/engine-roots/mysql-8.4/bin:$$PATH" scripts/unit

test-%: ## The tests of one crate: `make test-rds`, `make test-control`.
	@if cargo nextest --version >/dev/null 2>&1; then cargo nextest run --package quorate-$*; \
	else cargo test --quiet --package quorate-$*; fi

integration: build roots $(VENV)/ready ## The real program, driven from outside (PYTEST_ARGS="tests/test_region.py -k zone").
	$(UNDER_TEST) scripts/in-memory $(PYTHON) -m pytest $(if $(findstring tests/,$(PYTEST_ARGS)),,tests) $(PYTEST_ARGS)

released: build roots $(VENV)/ready ## The releases' own tests, against this program (RELEASES=8e51fdd PYTEST_ARGS="tests/test_instances.py").
	CARGO_TARGET_DIR=$(abspath $(TARGET)) QUORATE_BIN=$(abspath $(TARGET))/debug/quorate \
		scripts/in-memory scripts/released $(abspath $(PYTHON)) $(PYTEST_ARGS)

MODELS = cargo xtask models $(VENV)/lib/python*/site-packages/botocore/data

models: $(VENV)/ready ## Write each service's model.rs from botocore's models.
	$(MODELS)

previous: ## Build the last release, which tests/test_upgrade.py upgrades from.
	@scripts/previous $(TARGET)/previous

# The stages of the checks, and what they need.

landing:
	@scripts/landing

build-tests:
	cargo build --workspace --all-targets

# See tests/harness/pace.py.
always rotating: export QUORATE_CALM_WRITERS = 1

always:
	@$(CHECKS) always

rotating:
	@$(CHECKS) share $(if $(LANDING),--landing $(LANDING)) $(if $(LAST_START),--last-start $(LAST_START))

staged-share:
	@scripts/stage roots
	@scripts/stage prefixes
	@scripts/stage rotating

install:
	@scripts/install test

# Applications that some tests build: it takes minutes, which their time limits do not allow for.
applications:
	cargo build --quiet --locked --manifest-path examples/caches/Cargo.toml --target-dir $(TARGET)/examples
	cargo build --quiet --locked --manifest-path tests/rust-sdk/Cargo.toml --target-dir $(TARGET)/rust-sdk

installed:
	@scripts/installed $(abspath $(TARGET))/installed

# A Debian for the tests of package and image.
roots: engine-roots
	@scripts/debian-root $(TARGET)/debian-root

# Engines that this Debian lacks, which some tests add to regions: tests themselves reach no network.
engine-roots:
	@scripts/engine-root $(TARGET)/engine-roots/trixie trixie \
		postgresql-17,mariadb-server,mariadb-backup,redis-server,valkey-server,memcached
	@scripts/engine-root $(TARGET)/engine-roots/sid sid mysql-server-core,mysql-client-core
	@scripts/engine-root $(TARGET)/engine-roots/sid-postgres sid postgresql-18
	@scripts/engine-prefix $(TARGET)/engine-roots/mysql-8.4 mysql-server=8.4 mysql-client=8.4

# Engines, extensions, a Kubernetes and a linter that only rotating tests run.
prefixes: engine-roots
	@scripts/engine-prefix $(TARGET)/engine-roots/mysql-8.0 mysql-server=8.0 mysql-client=8.0
	@scripts/engine-prefix $(TARGET)/engine-roots/valkey-9.1 valkey-server=9.1
	@scripts/engine-prefix $(TARGET)/engine-roots/redis-8.8 redis-server=8.8
	@scripts/engine-prefix $(TARGET)/engine-roots/kubernetes kubernetes=1.34 etcd
	@scripts/engine-prefix $(TARGET)/engine-roots/actionlint actionlint
	@scripts/engine-root $(TARGET)/engine-roots/extensions-18 sid \
		$$(printf 'postgresql-18-%s,' cron hypopg partman pgaudit pgvector repack)postgresql-18

# The kernel that tests boot under QEMU. It is only unpacked.
kernel:
	@[ "$$(uname -m)" != x86_64 ] || scripts/engine-root $(TARGET)/kernel trixie linux-image-amd64,busybox-static

clippy:
	cargo clippy --workspace --all-targets -- -D warnings

tidy: tidy-rust tidy-scripts tidy-models

tidy-models: $(VENV)/ready
	$(MODELS) --check

tidy-rust: landing
	cargo fmt --all --check
	cargo fmt --manifest-path tests/rust-sdk/Cargo.toml --check
	cargo fmt --manifest-path examples/caches/Cargo.toml --check
	cargo xtask tidy

tidy-scripts: $(VENV)/ready $(CONSOLE)/node_modules/ready
	$(VENV)/bin/ruff check --quiet
	$(VENV)/bin/ruff format --check --quiet
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy examples/*.py examples/testing packaging/python bench/backups bench/disasters.py bench/testing.py
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy tests/checks scripts/*.py crates/services/cloudformation/src/sam.py
	MYPYPATH=tests $(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy --follow-imports silent --untyped-calls-exclude harness bench/blue_green.py bench/global_database.py bench/insights.py bench/proxy.py bench/serverless.py bench/security.py bench/instructions.py
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy --follow-imports silent --untyped-calls-exclude slow_disk bench/at_work
	npm --prefix $(CONSOLE) run --silent check
	$(VENV)/bin/shellcheck $$(grep -rlE '^(#!/bin/sh|# shellcheck shell=)' .ci scripts packaging bench/all tests/guest) scripts/timed

# Only the checks of the console's files need these. Building Quorate does not.
$(CONSOLE)/node_modules/ready: $(CONSOLE)/package-lock.json
	npm --prefix $(CONSOLE) ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

# Made anew when the list changes, so that a package that left the list is gone.
$(VENV)/ready: tests/requirements.txt
	cmp -s $< $@ || { python3 -m venv --clear $(VENV) && $(PYTHON) -m pip install --quiet --disable-pip-version-check --requirement $<; }
	@cp $< $@

include tests/soak.mk bench/bench.mk
