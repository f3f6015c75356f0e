# The commands of the project; `make help` lists the main ones. Each makes what it needs first.

PYTHON ?= $(shell compose/find-python)
BIN := .venv/bin
LOCKS := compose/requirements
RUNS := .venv/runs
TESTS := .venv/tests
VERSION := 1.11.3
# Some shells export a NAME, which must not choose a proof.
NAME :=
PROOFS := $(shell awk -F : '/^[a-z-]+:.*\#\# / {print $$1}' tests/proofs.mk)
# The modules that write a reference page. They run in one process, because their imports take longer than their work.
PAGES := telemetry.render agent.config.telemetry_page alert_rules.output.alerts_page alert_rules.output.rules_page \
	alert_rules.output.receivers_page compose.inspection.check.checks tests.house.commands_page tests.agent.compatibility.pages
FAST_WORKERS := -n 3 --dist loadfile --no-loadscope-reorder
# Three in the foreground and two in the background: see tests/workers.py.
WORKERS := -n 5 --dist loadfile --no-loadscope-reorder
# These tests need 30 Alertmanagers to act within fractions of a second, so nothing runs beside them.
ALONE := tests/harness/alertmanager_comparison
HAS_DOCKER := docker compose version >/dev/null 2>&1 && docker info >/dev/null 2>&1
# Every clone has the same project name, so only this label tells whose containers they are.
HAS_CONTAINERS := $(HAS_DOCKER) && [ -n "$$(docker ps -aq --filter "label=com.docker.compose.project.working_dir=$$PWD")" ]
HAS_LOCAL_DEMO := [ -x $(BIN)/outrider ] && $(BIN)/outrider ps | grep -Eq '^[^ ]+ +[0-9]+ +(running|paused) '

# Where the environment forbids it, every start of an agent would compile all modules anew: as long as the rest of it.
export PYTHONDONTWRITEBYTECODE :=

.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: $(shell awk -F : '/^[a-z-]+:/ {print $$1}' Makefile)

help: ## List the main commands.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-16s %s\n", $$1, $$2}' Makefile

up: ## Run a cluster with monitoring on this machine: in containers where Docker runs, else as local processes.
	@if $(HAS_LOCAL_DEMO); then way=local; elif $(HAS_DOCKER); then way=docker; else way=local; fi; \
		$(MAKE) --no-print-directory up-$$way

down: ## Stop it, whichever way it runs.
	@if [ -x $(BIN)/outrider ]; then $(BIN)/outrider down $(ARGS); fi
	@if $(HAS_CONTAINERS); then docker compose down; fi

ps: ## List its processes.
	@if [ -x $(BIN)/outrider ]; then $(BIN)/outrider ps $(ARGS); fi
	@if $(HAS_CONTAINERS); then docker compose ps; fi

test: lint programs ## Run lint, the fast tests and one end-to-end test. Of one folder: ARGS=tests/compose
	@$(BIN)/pytest -rs --durations=10 $(if $(filter tests%,$(ARGS)),-m "not proof",-m "not slow and not proof" $(FAST_WORKERS)) $(ARGS)

test-slow: $(TESTS) programs ## Run the other tests of CI: real agents, Prometheus, Alertmanager, Nomad, and simulations.
ifeq ($(filter tests%,$(ARGS)),)
	@$(BIN)/pytest -rs -m "slow and not proof" $(WORKERS) --ignore=$(ALONE) $(ARGS)
	@$(BIN)/pytest -rs $(ALONE)
else
	@$(BIN)/pytest -rs -m "slow and not proof" $(ARGS)
endif

gate: $(TESTS) programs newer-tools ## Run the proofs that a release needs, in two hours at most. A part: ONLY=faults
	@$(BIN)/python -m tests.gate $(ONLY)

proof: ## List the long proofs: drills, installations, simulations and benchmarks. To run one: NAME=stories
ifeq ($(NAME),)
	@echo "To run a proof with its variables: make proof NAME=stories SEED=7"
	@awk -F ':.*## ' '/^# --- / {printf "\n%s\n", substr($$0, 7)} /^[a-z-]+:.*## / {printf "  %-19s %s\n", $$1, $$2}' tests/proofs.mk
else
	@$(if $(filter $(NAME),$(PROOFS)),,$(error no proof is called $(NAME); `make proof` lists them))
	@$(MAKE) --no-print-directory $(NAME)
endif

lint: $(TESTS) ## Check style, types and import rules.
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@$(BIN)/mypy
	@$(BIN)/lint-imports

rule-check: $(TESTS) tools ## Test one alert or recording rule, and say what it is missing: ONLY=NomadNoLeader
	@GOGC=400 $(BIN)/python -m tests.alert_rules.complete $(ONLY)

generated: $(RUNS) build ## Write every generated file.
	@$(BIN)/python -W ignore::RuntimeWarning -c 'import runpy, sys; [runpy.run_module(page, run_name="__main__") for page in sys.argv[1:]]' $(PAGES)

docs: $(TESTS) ## Build the manual as a site with search, in .outrider/site.
	@$(BIN)/mkdocs build --strict -f compose/mkdocs.yml
	@echo "To read and search it: $(BIN)/mkdocs serve -f compose/mkdocs.yml"

nomad: ## Fetch a real Nomad and print where it is: VERSION=1.11.3
	@compose/fetch-nomad $(VERSION)

release-fixtures: $(TESTS) ## Record the files that a release stores: FROM=COMMIT
	@$(BIN)/python -m tests.releases.stored $(FROM)
	@$(BIN)/python -m tests.releases.stored_by_serve $(FROM)

schemas: $(TESTS) ## Record the schemas of the stored formats that no release has yet.
	@$(BIN)/python -m tests.releases.formats

lock: $(TESTS) ## Update the lock files to the newest allowed versions. To follow only a change of pyproject.toml: KEEP=1
	@compose/make-locks $(BIN) $(LOCKS) $(if $(KEEP),,--upgrade)

include tests/proofs.mk

# --- Parts of the commands above, and rare ones

# Make .venv with everything that is needed to run and to test.
venv: $(TESTS)

# Two stages: to run a cluster, a newcomer need not wait for the linters.
$(RUNS): $(LOCKS)/agent.lock $(LOCKS)/build.lock pyproject.toml
	@compose/make-venv "$(PYTHON)" .venv agent
	@touch $@

$(TESTS): $(LOCKS)/dev.lock $(LOCKS)/build.lock pyproject.toml
	@compose/make-venv "$(PYTHON)" .venv dev
	@touch $(RUNS) $@

# Unpack Prometheus and Alertmanager into .outrider/tools, unless they are there.
tools: $(RUNS)
	@$(BIN)/outrider tools fetch >/dev/null

# Unpack Prometheus 3, a current Alertmanager and VictoriaMetrics into .outrider/stacks.
newer-tools: $(RUNS)
	@$(BIN)/python -m tests.drill.stacks.programs .outrider/stacks

programs: tools
	@compose/fetch-nomad $(VERSION) >/dev/null || echo "the tests with a real Nomad are skipped"
	@compose/fetch-nomad 1.7.3 consul >/dev/null || echo "the tests with Consul are skipped"

# Run it in containers.
up-docker:
	@docker compose up --detach --build --wait
	@cat compose/after-up.txt

# Run it as local processes. Options: make up-local ARGS="--servers 5"
up-local: tools
	@$(BIN)/outrider up $(ARGS)

# Write compose/generated from compose/outrider.yaml.
build: $(RUNS)
	@$(BIN)/outrider build -f compose/outrider.yaml -o compose/generated

# The tests of `make test`, without lint and the end-to-end test.
unit: $(TESTS) tools
	@$(BIN)/pytest -rs -m "not slow and not proof" --ignore=tests/integration $(ARGS)

integration: test-slow

# Take pictures of every dashboard, light, dark and on a phone. Of your own: make dashboards-shots ARGS="--prometheus URL"
dashboards-shots: $(TESTS) tools
	@$(BIN)/python -m tests.dashboards.shots $(ARGS)

# Break jobs and servers of a real Nomad; renew the docs' pictures and the recording that panels are tested on.
dashboards-scene: $(TESTS) tools
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.dashboards.scene "$$program"

# Run `runbooks`, and record the samples of output that the runbooks show.
runbooks-samples: $(TESTS) tools nomad
	@RUNBOOKS=samples $(BIN)/pytest -rs tests/integration/test_runbooks.py $(ARGS)

# Record how a real Nomad renders the generated templates.
templates-record: $(TESTS)
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.agent.sequences.record "$$program"
