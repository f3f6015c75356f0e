# The commands of the project; `make help` lists them. Each makes what it needs first.

PYTHON ?= $(shell compose/find-python)
BIN := .venv/bin
LOCKS := compose/requirements
RUNS := .venv/runs
TESTS := .venv/tests
MINUTES := 60
SEEDS := 100
SEED := 1
SECONDS := 300
VERSION := 1.11.3
FROM := 28eb2f2
DRIVERS := docker exec
# Three in the foreground and two in the background: see tests/workers.py.
WORKERS := -n 5 --dist loadfile --no-loadscope-reorder
HAS_DOCKER := docker compose version >/dev/null 2>&1 && docker info >/dev/null 2>&1
# Every clone has the same project name, so only this label tells whose containers they are.
HAS_CONTAINERS := $(HAS_DOCKER) && [ -n "$$(docker ps -aq --filter "label=com.docker.compose.project.working_dir=$$PWD")" ]

# Where the environment forbids it, every start of an agent would compile all modules anew: as long as the rest of it.
export PYTHONDONTWRITEBYTECODE :=

.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: help venv tools up up-docker up-local down ps test test-slow programs unit integration lint sim gossip-sim raft-sim raft-sim-planted histories crash-points detection-sim hostile upgrade release-surface corpus sequences acl-matrix families vault install-deploy install-existing regions-sim production bench rules-test rules-gaps runbooks runbooks-samples replay catalogue main-job drill drill-nomad drill-random why-proof drill-stacks nomad churn dashboards-live dashboards-shots dashboards-scene dashboards-grafana rule-check build generated lock

help: ## List the commands.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

venv: $(TESTS) ## Make .venv with everything that is needed to run and to test.

# Two stages: to run a cluster, a newcomer need not wait for the linters.
$(RUNS): $(LOCKS)/agent.lock $(LOCKS)/build.lock pyproject.toml
	@compose/make-venv "$(PYTHON)" .venv agent
	@touch $@

$(TESTS): $(LOCKS)/dev.lock $(LOCKS)/build.lock pyproject.toml
	@compose/make-venv "$(PYTHON)" .venv dev
	@touch $(RUNS) $@

tools: $(RUNS) ## Unpack Prometheus and Alertmanager into .outrider/tools, unless they are there.
	@$(BIN)/outrider tools fetch >/dev/null

up: ## Run a watched cluster on this machine: in containers where Docker runs, else as local processes.
	@if $(HAS_DOCKER); then $(MAKE) --no-print-directory up-docker; else $(MAKE) --no-print-directory up-local; fi

up-docker: ## Run it in containers.
	@docker compose up --detach --build --wait
	@cat compose/after-up.txt

up-local: tools ## Run it as local processes. Options: make up-local ARGS="--servers 5"
	@$(BIN)/outrider up $(ARGS)

down: ## Stop it, whichever way it runs.
	@if [ -x $(BIN)/outrider ]; then $(BIN)/outrider down $(ARGS); fi
	@if $(HAS_CONTAINERS); then docker compose down; fi

ps: ## List its processes.
	@if [ -x $(BIN)/outrider ]; then $(BIN)/outrider ps $(ARGS); fi
	@if $(HAS_CONTAINERS); then docker compose ps; fi

test: lint programs ## Run the checks and all tests but the slow ones. All of one part: make test ARGS=tests/compose
	@$(BIN)/pytest -rs $(if $(ARGS),$(ARGS),-m "not slow" $(WORKERS))

test-slow: $(TESTS) programs ## Run the tests that make test leaves out.
	@$(BIN)/pytest -rs -m slow $(if $(ARGS),$(ARGS),$(WORKERS))

programs: tools
	@compose/fetch-nomad $(VERSION) >/dev/null || echo "the scenario on a live cluster is skipped"
	@compose/fetch-nomad 1.7.3 consul >/dev/null || echo "the tests with Consul are skipped"

unit: $(TESTS) tools ## Run the tests that start no agent.
	@$(BIN)/pytest -rs -m "not integration and not main_job and not compose" $(ARGS)

integration: $(TESTS) tools ## Run the tests with real agents, Prometheus and Alertmanager, without the main job.
	@$(BIN)/pytest -rs -m "integration and not main_job and not compose" $(ARGS)

lint: $(TESTS) ## Check style, types and who imports whom.
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@$(BIN)/mypy
	@$(BIN)/lint-imports

dashboards-shots: $(TESTS) tools ## Take pictures of every dashboard, light, dark and on a phone. Of your own: make dashboards-shots ARGS="--prometheus URL"
	@$(BIN)/python -m tests.dashboards.shots $(ARGS)

dashboards-grafana: $(TESTS) tools ## Install @grafana/data, and run every panel through it with the results of real queries.
	@$(BIN)/python -m tests.dashboards.grafana_data
	@$(BIN)/pytest -rs tests/dashboards/test_grafana.py

dashboards-scene: $(TESTS) tools ## Break jobs and servers of a real Nomad; renew the docs' pictures and the recording that panels are tested on.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.dashboards.scene "$$program"

rule-check: $(TESTS) tools ## Say whether an alert or a recording rule is complete: make rule-check ONLY=NomadNoLeader
	@$(BIN)/python -m tests.alert_rules.complete $(ONLY)

rules-test: $(TESTS) tools ## Run every case of every alert, and every wrong form of every rule on the cases. One rule: make rules-test ONLY=NomadNoLeader
	@$(BIN)/python -m tests.alert_rules.prove $(ONLY)

rules-gaps: $(TESTS) tools ## Run the rules while Prometheus restarts or drops series. Some of it: make rules-gaps ONLY="away 30 s"
	@$(BIN)/python -m tests.alert_rules.gaps "$(ONLY)"

runbooks: $(TESTS) tools nomad ## Run the commands of every runbook during its fault, on a real Nomad. Minutes.
	@RUNBOOKS=all $(BIN)/pytest -rs tests/integration/test_runbooks.py $(ARGS)

runbooks-samples: $(TESTS) tools nomad ## The same, and record the samples of output that the runbooks show.
	@RUNBOOKS=samples $(BIN)/pytest -rs tests/integration/test_runbooks.py $(ARGS)

replay: $(TESTS) tools ## Replay recorded faults of a real Nomad to a receiver. Others: make replay RECORDINGS=folder
	@$(BIN)/python -m tests.detection.replay $(RECORDINGS)

catalogue: $(TESTS) tools ## Compare the catalogue with scrapes, both ways: recorded, and of a live cluster. Minutes.
	@$(BIN)/python -m tests.telemetry.both_ways $(RECORDINGS) $(ARGS)

main-job: $(TESTS) tools ## Run the end-to-end proof alone: faults in, notifications out, with the seconds of each step.
	@$(BIN)/pytest -m main_job $(ARGS)

detection-sim: $(TESTS) tools ## Print how long detection takes for each simulated fault. Options: make detection-sim ARGS="--only paused --workers 2"
	@$(BIN)/python -m tests.detection.simulation $(ARGS)

histories: $(TESTS) ## Write and read registers on real servers under faults, and judge what clients saw: make histories SEED=7 SECONDS=600
	@$(BIN)/python -m tests.integration.registers --seed $(SEED) --seconds $(SECONDS) $(ARGS)

upgrade: $(TESTS) ## Upgrade a running cluster of the release, one agent at a time, under writes: make upgrade FROM=COMMIT
	@$(BIN)/python -m tests.integration.upgrade --from $(FROM)

release-surface: $(TESTS) ## Record a release's names, with which make test compares the product: make release-surface FROM=COMMIT
	@$(BIN)/python -m tests.releases.surface $(FROM)

corpus: $(TESTS) nomad ## Run the job files of tests/jobs/corpus on this agent and on a real Nomad, and compare.
	@$(BIN)/pytest -rs tests/jobs/test_corpus.py

sequences: $(TESTS) ## Run 500 generated sequences of jobs and commands on this agent and on a real Nomad, as root, and compare. Ten minutes.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.sequences.compare "$$program" --seed $(SEED) $(ARGS)

install-deploy: $(TESTS) tools ## Follow the README's `outrider deploy`, as root, and take the servers away. An hour. One driver: make install-deploy DRIVERS=exec
	@program=$$(compose/fetch-nomad $(VERSION)) && for driver in $(DRIVERS); do \
		$(BIN)/python -m tests.install.deployed --driver $$driver --nomad "$$program" $(ARGS) && \
		$(BIN)/python -m tests.install.deployed --driver $$driver $(ARGS) || exit 1; done

acl-matrix: $(TESTS) ## Send every request with every token to this agent and to a real Nomad, and compare. Minutes.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.acl.matrix "$$program"

families: $(TESTS) ## Make the same requests to this agent and to a real Nomad, and compare their families of metrics.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.telemetry.families "$$program"

vault: $(TESTS) ## Run the tests of Vault on a real one: VAULT=/path/to/vault, else the one in PATH. Minutes.
	@VAULT_PROGRAM=$(or $(VAULT),vault) $(BIN)/pytest tests/vault

install-existing: $(TESTS) tools ## Follow the README for an existing Prometheus and Alertmanager, on a real Nomad with ACLs and TLS. Minutes.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.install.existing "$$program" $(ARGS)

regions-sim: $(TESTS) ## Simulate ten regions of 1,000 clients for an hour. Shorter: make regions-sim MINUTES=5
	@$(BIN)/python -m tests.sim.regions_world --minutes $(MINUTES) --seed $(SEED) $(ARGS)

production: $(TESTS) ## Start the production example in containers, and take a zone and a Consul away. Minutes.
	@$(BIN)/python -m tests.compose.production

crash-points: $(TESTS) ## Cut, tear and damage a server's log, vote and snapshot at every byte, and open what is left. Minutes.
	@$(BIN)/python -m tests.sim.crash_points $(ARGS)

sim: $(TESTS) ## Simulate groups of servers under faults, with clients whose histories are judged: make sim SEEDS=500
	@$(BIN)/python -m tests.sim.run --seeds $(SEEDS) $(ARGS)

gossip-sim: $(TESTS) ## Simulate clusters that gossip and change their servers under faults: make gossip-sim ARGS="--seeds 200"
	@$(BIN)/python -m tests.sim.gossip_run $(ARGS)

raft-sim: sim

raft-sim-planted: $(TESTS) ## Plant bugs in the real code, one after the other, until a seed finds each. Minutes.
	@$(BIN)/python -m tests.sim.planted $(ARGS)

hostile: $(TESTS) ## Send 100,000 hostile inputs to real agents, which must outlive them, and hostile files to the commands.
	@$(BIN)/python -m tests.hostile.run $(ARGS)
	@for part in access suite_files templates artifacts logs; do $(BIN)/python -m tests.hostile.$$part || exit 1; done

bench: $(TESTS) tools ## Print measurements. One of them: make bench ONLY=failover
	@$(BIN)/python -m tests.bench.run $(ONLY)

drill: tools ## Make every fault on clusters of its own, and keep score. One of them: make drill ONLY=kill-leader
	@$(BIN)/outrider drill $(ONLY) $(ARGS)

nomad: ## Fetch a real Nomad and print where it is: make nomad VERSION=1.11.3
	@compose/fetch-nomad $(VERSION)

drill-nomad: tools ## Make every fault on clusters of real Nomad agents: make drill-nomad VERSION=1.11.3 ONLY=kill-leader
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/outrider drill $(ONLY) --nomad "$$program" $(ARGS)

drill-random: MINUTES := 30
drill-random: tools ## Draw jobs, operations and faults on real Nomad agents, and judge the pages: make drill-random SEED=7 MINUTES=10
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/outrider drill --random $(SEED) --minutes $(MINUTES) --nomad "$$program" $(ARGS)

drill-stacks: ONLY := kill-majority kill-all kill-leader kill-follower kill-client job-down write-gap write-gap-long
drill-stacks: $(RUNS) ## Make eight faults on real Nomad agents that VictoriaMetrics and three other stacks watch, then a random drill.
	@$(BIN)/python -m compose.drill.stacks.programs .outrider/stacks
	@program=$$(compose/fetch-nomad $(VERSION)) && set -- --nomad "$$program" --tools .outrider/stacks --stack victoriametrics && \
		$(BIN)/outrider drill $(ONLY) "$$@" --stack agents --stack slow --stack delayed --servers 3 --clients 3 --repeat 3 --lanes 3 $(ARGS) && \
		$(BIN)/outrider drill --random $(SEED) "$$@" --stack victoriametrics-resend

why-proof: $(TESTS) tools ## Make the random drill's failures on a real Nomad, as root, and score `outrider why`: make why-proof SEED="7 8"
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.why.proof $(or $(SEED),1) --nomad "$$program"

churn: tools ## Change a healthy cluster for an hour, in which nothing may arrive. Shorter: make churn MINUTES=10
	@$(BIN)/outrider drill --churn $(MINUTES) $(ARGS)

dashboards-live: $(TESTS) tools ## Ask every query of the dashboards about the life of a cluster of ours. Of a real Nomad, too: make dashboards-live RECORDINGS=folder
	@$(BIN)/python -m tests.dashboards.live $(RECORDINGS) $(ARGS)

build: $(RUNS) ## Write compose/generated from compose/outrider.yaml.
	@$(BIN)/outrider build -f compose/outrider.yaml -o compose/generated

generated: $(RUNS) build ## Write every generated file.
	@for page in telemetry.render agent.config.telemetry_page alert_rules.output.alerts_page alert_rules.output.rules_page alert_rules.output.receivers_page compose.check.checks tests.compatibility.pages; do \
		$(BIN)/python -m $$page || exit 1; done

lock: $(TESTS) ## Choose the newest allowed versions anew and write the locks.
	@compose/make-locks $(BIN) $(LOCKS)
