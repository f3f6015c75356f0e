# The long proofs, included by the Makefile. `make proofs` runs every target here that has a description after `##`.
# `make NAME` runs one, with the variables that its description names.

MINUTES := 60
SEEDS := 100
SEED := 1
SECONDS := 300
DRIVERS := docker exec
RELEASES := $(basename $(notdir $(wildcard tests/releases/*.json)))
CONTAINER_TESTS := tests/compose/test_compose_up.py tests/compose/drill/test_containers.py

.PHONY: $(shell awk -F : '/^[a-z-]+:/ {print $$1}' tests/proofs.mk)

# After a line that begins with "cannot run: ", the table of `make proofs` says so instead of FAILED.
needs-root:
	@[ "$$(id -u)" = 0 ] || { echo "cannot run: it needs root"; exit 1; }

needs-docker:
	@$(HAS_DOCKER) || { echo "cannot run: it needs a Docker engine with the compose plugin"; exit 1; }

needs-npm:
	@command -v npm >/dev/null || { echo "cannot run: it needs npm on PATH"; exit 1; }

needs-vault:
	@command -v $(or $(VAULT),vault) >/dev/null || { echo "cannot run: it needs vault on PATH, or VAULT=/path/to/vault"; exit 1; }

# --- Rules and notifications

long-tests: $(TESTS) programs ## The tests marked `proof`: more faults, intervals and dashboards than CI tries.
	@$(BIN)/pytest -rs -m proof $(if $(ARGS),$(ARGS),$(addprefix --ignore=,$(CONTAINER_TESTS)) $(WORKERS))

properties: $(TESTS) ## The property tests with new examples, and the promises about job pages with 1,000 seeds.
	@OUTRIDER_NEW_EXAMPLES=1 OUTRIDER_PROMISE_SEEDS=1000 $(BIN)/pytest --timeout 3600 $(FAST_WORKERS) \
		$$(grep -rl --include='test_*.py' hypothesis tests) tests/telemetry/exporting/test_promises.py $(ARGS)

main-job: $(TESTS) tools ## Seven faults on an idle machine bring exactly their notifications, in time.
	@$(BIN)/pytest tests/integration/test_main_job.py $(ARGS)

rules-test: $(TESTS) tools ## Every case on every promtool, and whether the cases notice wrong forms of each rule. ONLY=RULE
	@$(BIN)/python -m tests.alert_rules.prove $(ONLY)

rules-gaps: $(TESTS) tools ## No false page and no late one while Prometheus restarts or drops series. ONLY="away 30 s"
	@$(BIN)/python -m tests.alert_rules.gaps "$(ONLY)"

detection-sim: $(TESTS) tools ## The time from a simulated fault to the notification, over 1,000 phases of scrapes.
	@$(BIN)/python -m tests.detection.simulation $(ARGS)

replay: $(TESTS) tools ## Recorded faults of a real Nomad bring their alerts. RECORDINGS=folder
	@$(BIN)/python -m tests.detection.replay $(RECORDINGS)

runbooks: $(TESTS) tools nomad ## The commands of every runbook during its fault, on a real Nomad.
	@RUNBOOKS=all $(BIN)/pytest -rs tests/integration/test_runbooks.py $(ARGS)

why-proof: $(TESTS) tools needs-root ## The causes that `outrider why` names for random failures. SEED="7 8"
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.why.proof $(or $(SEED),1) --nomad "$$program"

# --- Drills

drill: tools ## Every fault on clusters of our agent, and which alerts arrive. ONLY=kill-leader
	@$(BIN)/outrider drill $(ONLY) $(ARGS)

drill-nomad: tools ## The same on a real Nomad. VERSION=1.11.3 ONLY=kill-leader
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/outrider drill $(ONLY) --nomad "$$program" $(ARGS)

drill-random: MINUTES := 30
drill-random: tools ## Random jobs, operations and faults on a real Nomad, against the promises. SEED=7 MINUTES=10
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/outrider drill --random $(SEED) --minutes $(MINUTES) --nomad "$$program" $(ARGS)

drill-incidents: tools needs-root ## Twenty cascades with a known cause, and a working day, on a real Nomad. SEED=7
	@program=$$(compose/fetch-nomad $(VERSION)) && set -- --random $(SEED) --nomad "$$program" && \
		$(BIN)/outrider drill "$$@" --plan cascades --minutes 56 --out .outrider/drill/cascades && \
		$(BIN)/outrider drill "$$@" --plan working-day --minutes 20 --out .outrider/drill/working-day

STACK_FAULTS := kill-majority kill-all kill-leader kill-follower kill-client job-down write-gap write-gap-long
drill-stacks: $(RUNS) ## Eight faults on VictoriaMetrics, remote write, slow scrapes and a delay; then a random drill.
	@$(BIN)/python -m compose.lab.drill.stacks.programs .outrider/stacks
	@program=$$(compose/fetch-nomad $(VERSION)) && set -- --nomad "$$program" --tools .outrider/stacks --stack victoriametrics && \
		$(BIN)/outrider drill $(or $(ONLY),$(STACK_FAULTS)) "$$@" --stack agents --stack slow --stack delayed --servers 3 --clients 3 --repeat 3 --lanes 3 $(ARGS) && \
		$(BIN)/outrider drill --random $(SEED) "$$@" --stack victoriametrics-resend

churn: tools ## An hour of healthy change, in which no alert may arrive. MINUTES=10
	@$(BIN)/outrider drill --churn $(MINUTES) $(ARGS)

# --- Metrics and dashboards

catalogue: $(TESTS) tools ## The catalogue of metrics against recorded scrapes and a live cluster.
	@$(BIN)/python -m tests.telemetry.both_ways $(RECORDINGS) $(ARGS)

families: $(TESTS) ## The families of metrics on our agent and on a real Nomad, after the same requests.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.telemetry.families "$$program"

presence: $(TESTS) ## When each of a server's signals is present under a fault, on our agent and on a recorded Nomad.
	@$(BIN)/python -m tests.detection.presence $(ARGS)

dashboards-live: $(TESTS) tools ## Every query of every dashboard, on a live cluster. Also on recordings: RECORDINGS=folder
	@$(BIN)/python -m tests.dashboards.live $(RECORDINGS) $(ARGS)

dashboards-grafana: $(TESTS) tools needs-npm ## Every panel through Grafana's own transformations, units and reducers.
	@$(BIN)/python -m tests.dashboards.grafana_data
	@$(BIN)/pytest -rs tests/dashboards/test_grafana.py

# --- Installations

install-existing: $(TESTS) tools ## The README's steps for an existing Prometheus, with ACLs and TLS. ARGS="--source wheel --scrapes-nomad"
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.install.existing "$$program" $(ARGS)

install-deploy: $(TESTS) tools $(if $(filter docker,$(DRIVERS)),needs-docker) needs-root ## The README's `outrider deploy`: pages without a quorum, updates, job files. DRIVERS=exec
	@program=$$(compose/fetch-nomad $(VERSION)) && for driver in $(DRIVERS); do \
		$(BIN)/python -m tests.install.deployed --driver $$driver --nomad "$$program" $(ARGS) && \
		$(BIN)/python -m tests.install.deployed --driver $$driver $(ARGS) || exit 1; done

year: $(TESTS) tools needs-root ## Changes, rotations, drains and an upgrade, while jobs break and must page. ONLY=deploy SEED=7
	@program=$$(compose/fetch-nomad $(VERSION)) && for kind in $(or $(ONLY),deploy existing); do \
		unshare --net --pid --mount-proc --kill-child bash -c '"$$@"; exit' year \
		$(BIN)/python -m tests.install.year "$$program" $$kind --seed $(SEED) $(ARGS) || exit 1; done

containers: $(TESTS) needs-docker ## `docker compose up`, and the drill's faults in its containers.
	@$(BIN)/pytest -rs -m proof $(CONTAINER_TESTS) $(ARGS)

production: $(TESTS) needs-docker ## The production example in containers, while it loses a zone and a Consul.
	@$(BIN)/python -m tests.compose.production

# --- The agent

raft-sim: sim

sim: $(TESTS) ## Simulated servers lose power, connections and members, and their histories are judged. SEEDS=500
	@$(BIN)/python -m tests.sim.run --seeds $(SEEDS) $(ARGS)

gossip-sim: $(TESTS) ## Simulated clusters gossip, lose servers and get them back. ARGS="--seeds 200"
	@$(BIN)/python -m tests.sim.gossip_run $(ARGS)

regions-sim: $(TESTS) ## Ten simulated regions of 1,000 clients, for an hour. MINUTES=5
	@$(BIN)/python -m tests.sim.regions_world --minutes $(MINUTES) --seed $(SEED) $(ARGS)

raft-sim-planted: $(TESTS) ## The simulation finds each bug that is planted in the real code.
	@$(BIN)/python -m tests.sim.planted $(ARGS)

crash-points: $(TESTS) ## A server's log, vote and snapshot, cut and damaged at every byte.
	@$(BIN)/python -m tests.sim.crash_points $(ARGS)

histories: $(TESTS) ## Real servers under faults: the histories of all clients are linearizable. SEED=7 SECONDS=600
	@$(BIN)/python -m tests.integration.registers --seed $(SEED) --seconds $(SECONDS) $(ARGS)

upgrade: $(TESTS) ## A running cluster of each release is upgraded one agent at a time, under writes. FROM=COMMIT
	@for release in $(or $(FROM),$(RELEASES)); do $(BIN)/python -m tests.integration.upgrade --from $$release || exit 1; done

corpus: $(TESTS) nomad ## The job files of tests/jobs/corpus, on our agent and on a real Nomad.
	@$(BIN)/pytest -rs tests/jobs/test_corpus.py

sequences: $(TESTS) needs-root ## 500 generated sequences of jobs and commands, on our agent and on a real Nomad. ARGS="--only 7"
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.sequences.compare "$$program" --seed $(SEED) $(ARGS)

acl-matrix: $(TESTS) ## Every request with every token, on our agent and on a real Nomad.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.acl.matrix "$$program"

vault: $(TESTS) needs-vault ## Logins, renewals, templates and an outage on a real Vault. VAULT=/path/to/vault
	@VAULT_PROGRAM=$(or $(VAULT),vault) $(BIN)/pytest tests/vault

hostile: $(TESTS) ## Hostile input for every port of real agents, and hostile files for the commands.
	@$(BIN)/python -m tests.hostile.run $(ARGS)
	@$(BIN)/python -m tests.hostile.access
	@$(BIN)/python -m tests.hostile.suite_files
	@$(BIN)/python -m tests.hostile.templates
	@$(BIN)/python -m tests.hostile.artifacts
	@$(BIN)/python -m tests.hostile.logs

# --- Speed

bench: $(TESTS) tools ## Every benchmark. ONLY=failover
	@$(BIN)/python -m tests.bench.run $(ONLY)
