# What one does with this repository. `make help` lists it.

TARGET := $(or $(CARGO_TARGET_DIR),target)
VENV := $(TARGET)/venv
PYTHON := $(VENV)/bin/python
# `make test` has a small environment of its own, so it cannot come to need a package of the large one.
SMOKE_VENV := $(TARGET)/venv-smoke
CONSOLE := crates/edge/console
# What `make up` hands to `quorate up`, and `make integration` to pytest.
ARGS :=
PYTEST_ARGS :=
# The program that goes into packages: that of the profile dist, unless QUORATE_BIN names another.
PACKED = $(or $(QUORATE_BIN),$(TARGET)/dist/quorate)
PACKAGES := $(TARGET)/packages
# The processors that `make release` builds for.
PROCESSORS := x86_64 aarch64
# How long `make share` runs tests.
MINUTES := 30
# Stages and tests log their times and outcomes here.
export QUORATE_HISTORY ?= $(abspath $(TARGET))/history.tsv
# Cargo unifies the features of the packages that a command selects. Every debug build selects these, so all share their crates.
export ONE_BUILD := --package quorate --features quorate/test-build
UNDER_TEST = MAKEFLAGS= QUORATE_BIN=$(abspath $(TARGET))/debug/quorate
CHECKS_PYTHON = $(PYTHON)
CHECKS = $(UNDER_TEST) PYTHONPATH=tests scripts/in-memory $(CHECKS_PYTHON) -m checks $(if $(LIST),--list)

.PHONY: help help-all up test check build quick lint integration share clean packed deb archive image wheel release try-release \
	test-all costs unit released models previous install-test install build-tests smoke-python unit-smoke smoke always rotating \
	applications installed roots prefixes debian-root machines containers kubernetes balancers promtool valgrind kernel \
	clippy tidy tidy-rust tidy-scripts tidy-models

TARGETS = awk -F ':.*\#\# ' '/^\#\#@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z%-]+:.*\#\# / { printf "  make %-19s %s\n", $$1, $$2 }'

help:
	@sed '/^help-all:/q' Makefile | $(TARGETS)

##@ Every day

up: ## Install what is missing, build, run a region in the foreground (ARGS="--region eu-west-1").
	@scripts/install up
	cargo build --release --package quorate
	@exec $(TARGET)/release/quorate up $(ARGS)

test: ## Does Quorate work on this machine? The Rust tests, and a killed zone for each service.
	@scripts/stages --summary "make test" install-test smoke-python build-tests unit-smoke smoke

check: ## Before you send a change, after `make test`: lints, the slow Rust tests, and a test of each promise.
	@scripts/stages --summary "make check" install build-tests tidy clippy roots unit always

build: ## Build the program as the tests run it.
	cargo build $(ONE_BUILD)

quick: install-test $(VENV)/ready ## What the present change most likely breaks, in two minutes (BASE=REVISION: all changes since).
	@$(UNDER_TEST) scripts/quick $(PYTHON) $(BASE)

lint: tidy clippy ## Formatting, clippy with warnings denied, ruff, mypy, eslint, tsc, shellcheck, the repository's own rules.

test-%: ## The tests of one crate, with the slow ones: `make test-rds`, `make test-control`.
	@scripts/unit --slow quorate-$*

integration: install build roots $(VENV)/ready ## The real program, driven from outside (PYTEST_ARGS="tests/test_region.py -k zone").
	$(UNDER_TEST) scripts/in-memory $(PYTHON) -m pytest $(if $(findstring tests/,$(PYTEST_ARGS)),,tests) $(PYTEST_ARGS)

share: install build $(VENV)/ready ## As many other tests as fit, those of your change first (MINUTES=30 BASE=REVISION; LIST=1 only names them).
	@scripts/stages $(if $(LIST),,roots prefixes) rotating

clean: ## Remove what was built. Regions' data is not touched.
	cargo clean
	rm -rf $(VENV) $(SMOKE_VENV)

help-all: ## Also list the targets for packages, releases, soaks and benchmarks.
	@$(TARGETS) $(MAKEFILE_LIST)

##@ Packages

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

try-release: install build roots containers machines $(VENV)/ready ## Install each file of that release outside the checkout, and run the README's steps with it.
	$(UNDER_TEST) QUORATE_RELEASE=$(abspath $(TARGET))/releases/$$(sed -n 's/^version = "\(.*\)"$$/\1/p' Cargo.toml) \
		scripts/in-memory $(PYTHON) -m pytest tests -k readmes_steps

##@ More checks

unit: ## The tests of all crates, with the slow ones.
	@QUORATE_FUZZ_SECONDS=$(or $(QUORATE_FUZZ_SECONDS),10) \
		QUORATE_VOLUME_FS_PATH="$(abspath $(TARGET))/engine-roots/mysql-8.4/bin:$$PATH" scripts/in-memory scripts/unit --slow

test-all: install build roots prefixes $(VENV)/ready ## Every integration test on every engine, for hours (PART=1: an hour of them).
	@$(CHECKS) all $(if $(PART),--part $(PART))

costs: $(VENV)/ready ## Rewrite the estimates in tests/costs.tsv from the runs so far.
	@$(CHECKS) costs

released: install build roots prefixes machines containers kubernetes promtool previous $(VENV)/ready ## The releases' own tests, against this program (RELEASES=f607361a PYTEST_ARGS="tests/test_instances.py").
	CARGO_TARGET_DIR=$(abspath $(TARGET)) QUORATE_BIN=$(abspath $(TARGET))/debug/quorate \
		scripts/in-memory scripts/released $(abspath $(PYTHON)) $(PYTEST_ARGS)

MODELS = cargo xtask models $(VENV)/lib/python*/site-packages/botocore/data

models: $(VENV)/ready ## Write each service's model.rs from botocore's models.
	$(MODELS)

previous: ## Build the last release, which tests/test_upgrade.py upgrades from.
	@scripts/previous $(TARGET)/previous

# The stages of the checks. scripts/stages announces each with the text after `#>`.

install-test: #> Debian's packages: those of `make up`, and Python
	@scripts/install test

install: #> Debian's packages for the checks
	@scripts/install check

smoke-python: $(SMOKE_VENV)/ready #> A small Python environment

build-tests: #> The program and the Rust tests are built
	cargo build --locked --workspace $(ONE_BUILD) --bins --tests

unit-smoke: #> The Rust tests but the slow ones, and three seeds of each simulator
	@SEEDS=3 scripts/in-memory scripts/unit

# See tests/harness/pace.py.
smoke always rotating: export QUORATE_CALM_WRITERS = 1

smoke: CHECKS_PYTHON = $(SMOKE_VENV)/bin/python
smoke: #> Real regions: the README's steps, a killed zone for each service, a restore, stored data
	@$(CHECKS) smoke

always: $(VENV)/ready #> A test of each promise, on real regions
	@$(CHECKS) always

rotating: #> The tests of what changed, then those whose last pass is oldest
	@$(CHECKS) share --until $(or $(UNTIL),$$(($$(date +%s) + $(MINUTES) * 60))) $(if $(BASE),--base $(BASE))

roots: install #> Engines that this Debian lacks, as tests reach no network
	@scripts/engine-root $(TARGET)/engine-roots/trixie trixie \
		postgresql-17,mariadb-server,mariadb-backup,redis-server,valkey-server,memcached
	@scripts/engine-root $(TARGET)/engine-roots/sid sid mysql-server-core,mysql-client-core
	@scripts/engine-root $(TARGET)/engine-roots/sid-postgres sid postgresql-18
	@scripts/engine-prefix $(TARGET)/engine-roots/mysql-8.4 mysql-server=8.4 mysql-client=8.4

prefixes: roots #> Engines, extensions and a linter that only rotating tests run
	@scripts/engine-prefix $(TARGET)/engine-roots/mysql-8.0 mysql-server=8.0 mysql-client=8.0
	@scripts/engine-prefix $(TARGET)/engine-roots/valkey-9.1 valkey-server=9.1
	@scripts/engine-prefix $(TARGET)/engine-roots/redis-8.8 redis-server=8.8
	@scripts/engine-prefix $(TARGET)/engine-roots/actionlint actionlint
	@scripts/engine-root $(TARGET)/engine-roots/extensions-18 sid \
		$$(printf 'postgresql-18-%s,' cron hypopg partman pgaudit pgvector repack)postgresql-18

# What single tests ask for with the mark `needs`.

applications: #> Applications whose build would outlast a test's time limit
	cargo build --quiet --locked --manifest-path examples/caches/Cargo.toml --target-dir $(TARGET)/examples
	cargo build --quiet --locked --manifest-path tests/rust-sdk/Cargo.toml --target-dir $(TARGET)/rust-sdk

balancers: #> The resolver and the load balancer of the manual's recipes
	@scripts/install balancers

installed: #> The README's `cargo install`
	@scripts/installed $(abspath $(TARGET))/installed

debian-root: install
	@scripts/debian-root $(TARGET)/debian-root

machines: debian-root #> A fresh Debian to boot, and to install the package in
	@scripts/install machines

containers: debian-root #> Programs that build and run the image
	@scripts/install containers

kubernetes: #> A Kubernetes
	@scripts/install kubernetes
	@scripts/engine-prefix $(TARGET)/engine-roots/kubernetes kubernetes=1.34 etcd

promtool: #> Prometheus's checker of rules
	@scripts/install promtool

valgrind: #> The counter of instructions
	@scripts/install valgrind

# QEMU is unpacked too: Debian's package conflicts with the QEMU tools of backports.
kernel: install #> A kernel with cgroup v2's controllers, and a QEMU to boot it
	@[ "$$(uname -m)" != x86_64 ] || scripts/engine-root $(TARGET)/kernel trixie linux-image-amd64,busybox-static,qemu-system-x86

clippy: #> Clippy, with warnings denied
	cargo clippy --workspace --all-targets -- -D warnings

tidy: tidy-rust tidy-scripts tidy-models #> Formats, linters, type checks and the repository's own rules

tidy-models: $(VENV)/ready
	$(MODELS) --check

tidy-rust:
	cargo fmt --all --check
	cargo fmt --manifest-path tests/rust-sdk/Cargo.toml --check
	cargo fmt --manifest-path examples/caches/Cargo.toml --check
	cargo xtask tidy

tidy-scripts: $(VENV)/ready $(CONSOLE)/node_modules/ready
	$(VENV)/bin/ruff check --quiet
	$(VENV)/bin/ruff format --check --quiet
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy examples/*.py examples/testing packaging/python bench/backups bench/disasters.py bench/testing.py
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy tests/checks scripts/*.py crates/services/cloudformation/src/sam.py
	MYPYPATH=tests $(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy --follow-imports silent --untyped-calls-exclude harness --untyped-calls-exclude dynamodb bench/host_reads.py bench/blue_green.py bench/global_database.py bench/endpoints.py bench/insights.py bench/proxy.py bench/serverless.py bench/security.py bench/instructions.py
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy --follow-imports silent --untyped-calls-exclude slow_disk bench/at_work
	npm --prefix $(CONSOLE) run --silent check
	$(VENV)/bin/shellcheck $$(grep -rlE '^(#!/bin/sh|# shellcheck shell=)' .ci scripts packaging bench/all tests/guest) scripts/timed

# Only the checks of the console's files need these. Building Quorate does not.
$(CONSOLE)/node_modules/ready: $(CONSOLE)/package-lock.json
	@scripts/install lint
	npm --prefix $(CONSOLE) ci --silent --ignore-scripts --no-audit --no-fund
	@touch $@

# Made anew when the list changes, so that a package that left the list is gone.
$(SMOKE_VENV)/ready: tests/requirements-smoke.txt
$(VENV)/ready: tests/requirements.txt tests/requirements-smoke.txt
$(VENV)/ready $(SMOKE_VENV)/ready:
	@scripts/install python
	@cat $^ | cmp -s - $@ || { python3 -m venv --clear $(@D) && $(@D)/bin/pip install --quiet --disable-pip-version-check --requirement $<; }
	@cat $^ >$@

include tests/soak.mk bench/bench.mk
