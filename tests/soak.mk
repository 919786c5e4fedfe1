##@ Simulators and soaks, for longer than the checks run them

.PHONY: simulate simulate-volume simulate-aurora simulate-global soak soak-aurora soak-region growth differential \
	judge lives permissions damage stack-edits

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
	SEEDS=$(or $(SEEDS),1000) FROM=$(or $(FROM),1) cargo test $(ONE_BUILD) --package quorate-aurora --lib every_promise -- --nocapture

simulate-global: ## Global tables of both modes in simulated time, by seed (SEEDS=10000 FROM=1).
	SEEDS=$(or $(SEEDS),10000) FROM=$(or $(FROM),1) cargo test --profile dist --package quorate-global-simulator \
		every_promise -- --nocapture

soak: ## Kill all nodes at random moments, twenty times: nothing acknowledged is lost.
	QUORATE_SOAK_ROUNDS=20 $(MAKE) integration PYTEST_ARGS="-k all_nodes_killed_at_random_moments"

soak-aurora: ## Kill all nodes at random moments and start four of six, then three; cut the power: twenty times with each engine (ROUNDS=20).
	QUORATE_AURORA_ROUNDS=$(or $(ROUNDS),20) $(MAKE) integration PYTEST_ARGS="-s -k 'rounds_of_killing_all_nodes or rounds_of_power_cuts'"

soak-region: install $(VENV)/ready ## Break hosts, disks, links and engines of a region with everything in it, alone and two at a time (FAULTS=1000 SEED=7; as root).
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

lives: build roots prefixes $(VENV)/ready ## Put a resource of each kind through 30 random changes, for hours (KINDS="postgres table" SEEDS=10 FROM=1).
	QUORATE_BIN=$(abspath $(TARGET))/debug/quorate PYTHONPATH=tests scripts/in-memory $(PYTHON) -m lives \
		$(if $(KINDS),--kinds $(KINDS)) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(FROM),--from $(FROM)) \
		$(if $(STEPS),--steps $(STEPS)) $(ARGS)

permissions: build $(VENV)/ready ## Play generated calls as users with one Deny each, and check that it holds (SEEDS=200 FROM=1).
	QUORATE_BIN=$(abspath $(TARGET))/debug/quorate PYTHONPATH=tests scripts/in-memory $(PYTHON) -m permissions \
		$(if $(SEEDS),--seeds $(SEEDS)) $(if $(FROM),--first $(FROM)) $(if $(TRACE),--trace) $(ARGS)

stack-edits: build $(VENV)/ready ## Edit templates with data in their resources, by seed (SEEDS=300 FROM=1).
	QUORATE_EDIT_SEEDS=$(or $(SEEDS),300) QUORATE_EDIT_FROM=$(or $(FROM),1) $(UNDER_TEST) \
		scripts/in-memory $(PYTHON) -m pytest -s tests/test_stacks_edited.py

damage: build prefixes $(VENV)/ready ## Damage one copy of each kind of resource on three hosts, round after round (SEED=1 ROUNDS=10 ARGS="postgres table"; as root).
	QUORATE_BIN=$(abspath $(TARGET))/debug/quorate PYTHONPATH=tests scripts/in-memory $(PYTHON) -m harness.damage_matrix \
		$(if $(SEED),--seed $(SEED)) $(if $(ROUNDS),--rounds $(ROUNDS)) $(ARGS)
