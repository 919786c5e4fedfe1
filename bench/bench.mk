##@ Benchmarks

BENCH_ARGS :=

.PHONY: bench-all bench bench-multi-az bench-backups bench-disasters bench-dynamodb bench-elasticache bench-aurora \
	bench-aurora-parts bench-serverless bench-proxy bench-endpoints bench-blue-green bench-security bench-fleet bench-testing flame

bench-all: install roots prefixes $(VENV)/ready ## The figures of docs/reference/benchmarks.md, in one run (as root).
	cargo build --profile dist --package quorate --bin quorate --example dynamodb_load
	bench/all $(PYTHON) $(abspath $(TARGET))/dist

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

bench-proxy: install $(VENV)/ready ## RDS Proxy beside PgBouncer, which must be installed (BENCH_ARGS="--pgbouncer PROGRAM --only throughput").
	cargo build --profile dist --package quorate
	QUORATE_BIN=$(abspath $(TARGET))/dist/quorate PYTHONPATH=tests $(PYTHON) bench/proxy.py $(BENCH_ARGS)

bench-endpoints: install balancers $(VENV)/ready ## Writes at one address while its host is lost, and the rate there (BENCH_ARGS="--only rates"; as root).
	cargo build --profile dist --package quorate
	QUORATE_BIN=$(abspath $(TARGET))/dist/quorate PYTHONPATH=tests $(PYTHON) bench/endpoints.py $(BENCH_ARGS)

bench-blue-green: install roots prefixes $(VENV)/ready ## The pause of writes in a switchover of 5 GB (BENCH_ARGS="--engines postgres --mb 200").
	cargo build --profile dist --package quorate
	QUORATE_BIN=$(abspath $(TARGET))/dist/quorate PYTHONPATH=tests $(PYTHON) bench/blue_green.py $(BENCH_ARGS)

bench-security: install $(VENV)/ready ## The cost of encryption and of policies (BENCH_ARGS="--before PROGRAM").
	cargo build --profile dist --package quorate --bin quorate --example dynamodb_load
	QUORATE_BIN=$(abspath $(TARGET))/dist/quorate PYTHONPATH=tests $(PYTHON) bench/security.py \
		--load $(TARGET)/dist/examples/dynamodb_load $(BENCH_ARGS)

bench-fleet: install $(VENV)/ready ## A whole fleet: its creation, its idle cost, and a zone that dies and returns (SCALE=2).
	cargo build --profile dist --package quorate
	QUORATE_FLEET_SCALE=$(or $(SCALE),2) QUORATE_BIN=$(abspath $(TARGET))/dist/quorate $(PYTHON) -m pytest -s tests/test_fleet.py

bench-testing: install $(VENV)/ready ## The start, a table, an instance and a reset in test mode.
	cargo build --profile dist --package quorate
	$(PYTHON) bench/testing.py $(TARGET)/dist/quorate

flame: install $(VENV)/ready ## A flame graph of one DynamoDB operation, into target (BENCH_ARGS="--op put").
	cargo build --profile dist --package quorate --bin quorate --example dynamodb_load
	$(PYTHON) bench/flame.py --quorate $(TARGET)/dist/quorate \
		--load $(TARGET)/dist/examples/dynamodb_load $(BENCH_ARGS)
