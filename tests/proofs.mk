# The long proofs, included by the Makefile. `make proof` lists them. `make proof NAME=sim` and `make sim` run one.
# tests/gate.py lists those that a release needs. docs/contributing/tests.md says which change calls for each other one.

MINUTES := 60
SEEDS := 100
SEED ?= 1
SECONDS := 300
DRIVERS := docker exec
AGENTS := nomad outrider
CONTAINER_TESTS := tests/compose/test_compose_up.py tests/drill/test_containers.py
# The receivers of `deploy` need a newer Alertmanager than Debian 12 has.
NEWER_TOOLS := OUTRIDER_PROMETHEUS_DIR=$$PWD/.outrider/stacks/usr/bin
DRILL := $(BIN)/python -m tests.drill

.PHONY: $(shell awk -F : '/^[a-z-]+:/ {print $$1}' tests/proofs.mk)

# After a line that begins with "cannot run: ", the table of `make gate` says so instead of FAILED.
needs-root:
	@[ "$$(id -u)" = 0 ] || { echo "cannot run: it needs root"; exit 1; }

needs-firewall: needs-root
	@for program in nft ip setpriv; do command -v $$program >/dev/null || { echo "cannot run: it needs $$program"; exit 1; }; done

needs-docker:
	@$(HAS_DOCKER) || { echo "cannot run: it needs a Docker engine with the compose plugin"; exit 1; }

needs-npm:
	@command -v npm >/dev/null || { echo "cannot run: it needs npm on PATH"; exit 1; }

needs-vault:
	@command -v $(or $(VAULT),vault) >/dev/null || { echo "cannot run: it needs vault on PATH, or VAULT=/path/to/vault"; exit 1; }

# The table of `make gate` shows each line that begins with "ran: ".
nomad-version:
	@program=$$(compose/fetch-nomad $(VERSION)) && "$$program" version | sed -n 's/^Nomad v\([^ ]*\).*/ran: Nomad \1/p'

# --- Rules and notifications

long-tests: $(TESTS) programs ## The tests marked `proof`: more faults, intervals and dashboards than CI tries.
	@$(BIN)/pytest -rs -m proof $(if $(ARGS),$(ARGS),$(addprefix --ignore=,$(CONTAINER_TESTS)) $(WORKERS))

properties: SEEDS := 1000
properties: $(TESTS) ## The property tests with new examples, and the promises about job pages. SEED=7 SEEDS=200
	@OUTRIDER_NEW_EXAMPLES=1 OUTRIDER_FIRST_SEED=$(SEED) OUTRIDER_PROMISE_SEEDS=$(SEEDS) $(BIN)/pytest --timeout 3600 $(FAST_WORKERS) \
		$$(grep -rl --include='test_*.py' hypothesis tests) tests/telemetry/watching/test_promises.py \
		tests/telemetry/recovery/test_recovery.py tests/telemetry/recovery/test_down_time.py tests/telemetry/recovery/test_agreement.py $(ARGS)

stories: MINUTES := 10
stories: $(TESTS) ## Seeded stories of a busy cluster, judged by what a person receives. SEED=7 MINUTES=10; MINUTES=0 runs one seed.
	@$(BIN)/python -m tests.stories.run --seed $(SEED) --minutes $(MINUTES)

stories-fixed: $(TESTS) ## The stories that CI leaves out: those of fixed and planted faults, and two rounds of seeds.
	@$(BIN)/pytest -rs -n 2 --timeout 3000 -m proof tests/stories $(ARGS)

stories-planted: MINUTES := 2
stories-planted: $(TESTS) ## The stories find each planted fault within two minutes. SEED=7 MINUTES=2 ONLY=no_page_rings
	@$(BIN)/python -m tests.stories.run --seed $(SEED) --minutes $(MINUTES) --planted $(ONLY)

alertmanager-model: $(TESTS) tools newer-tools ## Seeded scripts on the model of Alertmanager and on the real 0.25 and 0.33: both send the same. SEED=7 SEEDS=300
	@$(NEWER_TOOLS) OUTRIDER_FIRST_SEED=$(SEED) OUTRIDER_MODEL_SEEDS=$(SEEDS) \
		$(BIN)/pytest -rs tests/harness/alertmanager_comparison -k "not planted" $(ARGS)

month: DAYS := 30
month: $(TESTS) ## A simulated region lives for a month, and one runs 100,000 jobs: no record is stuck, and state and memory level off. SEED=7 DAYS=10
	@$(BIN)/python -m tests.telemetry.recovery.month --seed $(SEED) --days $(DAYS)
	@$(BIN)/python -m tests.telemetry.recovery.busy_month --seed $(SEED) --days $(DAYS)

rules-test: $(TESTS) tools ## Every case on every promtool, and whether the cases notice wrong forms of each rule. ONLY=RULE
	@$(BIN)/python -m tests.alert_rules.prove $(ONLY)

rules-gaps: $(TESTS) tools ## No false page and no late one while Prometheus restarts or drops series. ONLY="away 30 s"
	@$(BIN)/python -m tests.alert_rules.gaps "$(ONLY)"

mixin: $(TESTS) programs nomad-version ## The committed mixin alone, in a plain Prometheus at 15 s scrapes: on a real Nomad, listed and from Consul, and on our agent.
	@program=$$(compose/fetch-nomad $(VERSION)) || exit 1; $(BIN)/python -m tests.integration.mixin_proof & agent=$$!; \
		$(BIN)/python -m tests.integration.mixin_consul_proof "$$program" & consul=$$!; \
		$(BIN)/python -m tests.integration.mixin_proof "$$program"; status=$$?; \
		wait $$agent || status=$$?; wait $$consul && exit $$status

runbooks: $(TESTS) tools nomad ## The commands of every runbook during its fault, on a real Nomad.
	@RUNBOOKS=all $(BIN)/pytest -rs tests/integration/test_runbooks.py $(ARGS)

why-proof: $(TESTS) tools needs-root ## The causes that `outrider why` names for random failures. SEED="7 8"
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.compose.why.proof $(or $(SEED),1) --nomad "$$program"

quorum-proof: $(TESTS) tools needs-firewall nomad-version ## `ok-to-stop` in 100 broken states, rolling restarts, and recovery plans. AGENTS=nomad SEED=7
	@program=$$(compose/fetch-nomad $(VERSION)) && for agent in $(AGENTS); do \
		$(BIN)/python -m tests.integration.quorum.prove $$([ $$agent = outrider ] || echo --nomad "$$program") --seed $(SEED) $(ARGS) || exit 1; done

# The states have the seeds SEED, SEED + 1 and so on. STATES=1 replays one of them.
stop-proof: STATES := 40
stop-proof: $(TESTS) needs-firewall nomad-version ## `ok-to-stop` for a client, which is then switched off while its jobs get requests. SEED=7 STATES=1 ARGS="--lanes 2"
	@nomad=$$(compose/fetch-nomad $(VERSION)) && consul=$$(compose/fetch-nomad 1.7.3 consul) && \
		$(BIN)/python -m tests.integration.stops.prove "$$nomad" "$$consul" --seed $(SEED) --states $(STATES) $(ARGS)

# --- Drills

drill: $(TESTS) tools ## Every fault on clusters of our agent, and which alerts arrive. ONLY=kill-leader
	@$(DRILL) $(ONLY) $(ARGS)

drill-nomad: $(TESTS) tools ## The same on a real Nomad. VERSION=1.11.3 ONLY=kill-leader
	@program=$$(compose/fetch-nomad $(VERSION)) && $(DRILL) $(ONLY) --nomad "$$program" $(ARGS)

drill-random: MINUTES := 35
drill-random: $(TESTS) newer-tools nomad-version ## Random jobs, operations and faults on a real Nomad, against the promises. SEED=7 MINUTES=10
	@compose/fetch-nomad 1.7.3 consul >/dev/null || true
	@program=$$(compose/fetch-nomad $(VERSION)) && $(DRILL) --random $(SEED) --minutes $(MINUTES) --nomad "$$program" --tools .outrider/stacks $(ARGS)

busy: $(TESTS) needs-firewall nomad-version ## Builds, previews and planned restarts on a real Nomad: real outages are reported and ended, and little else is sent. SEED=7
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.integration.busy.prove "$$program" $(SEED)

drill-incidents: $(TESTS) tools needs-root ## Twenty cascades with a known cause, and a working day, on a real Nomad. SEED=7
	@compose/fetch-nomad 1.7.3 consul >/dev/null
	@program=$$(compose/fetch-nomad $(VERSION)) && set -- --random $(SEED) --nomad "$$program" && \
		$(DRILL) "$$@" --plan cascades --minutes 56 --out .outrider/drill/cascades && \
		$(DRILL) "$$@" --plan working-day --minutes 20 --out .outrider/drill/working-day

STACK_FAULTS := kill-majority kill-all kill-leader kill-follower kill-client job-down write-gap write-gap-long
drill-stacks: $(TESTS) newer-tools ## Eight faults on VictoriaMetrics, remote write, slow scrapes and a delay; then a random drill.
	@program=$$(compose/fetch-nomad $(VERSION)) && set -- --nomad "$$program" --tools .outrider/stacks --stack victoriametrics && \
		$(DRILL) $(or $(ONLY),$(STACK_FAULTS)) "$$@" --stack agents --stack slow --stack delayed --servers 3 --clients 3 --repeat 3 --lanes 3 $(ARGS) && \
		$(DRILL) --random $(SEED) "$$@" --stack victoriametrics-resend

# --- Metrics and dashboards

catalogue: $(TESTS) tools ## The names, labels and values of the metrics on a live cluster, and the families of a real Nomad.
	@$(BIN)/python -m tests.telemetry.both_ways
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.telemetry.families "$$program"

dashboards-live: $(TESTS) tools ## Every query of every dashboard, on a live cluster.
	@$(BIN)/python -m tests.dashboards.live

dashboards-grafana: $(TESTS) tools needs-npm ## Every panel through Grafana's own transformations, units and reducers.
	@$(BIN)/python -m tests.dashboards.grafana_data
	@$(BIN)/pytest -rs tests/dashboards/test_grafana.py

# --- Installations

install-standalone: $(TESTS) needs-firewall nomad-version ## The README's `serve --notify`, from a wheel and as an ordinary user: 50 jobs, a dead job and two reboots.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.install.standalone "$$program"

install-existing: $(TESTS) tools nomad-version ## The steps of docs/start/install.md for an existing Prometheus, with ACLs and TLS. ARGS="--source wheel --scrapes-nomad"
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.install.existing "$$program" $(ARGS)

install-clusters: $(TESTS) tools needs-firewall nomad-version ## Production and staging in five commands. Printed commands, pasted into the wrong shell, change nothing there.
	@program=$$(compose/fetch-nomad $(VERSION)) && unshare --net --pid --mount-proc --kill-child bash -c '"$$@"; exit' clusters \
		$(BIN)/python -m tests.install.clusters "$$program"

install-deploy: $(TESTS) tools $(if $(filter docker,$(DRIVERS)),needs-docker) needs-root nomad-version ## The steps of docs/start/deploy.md: pages without a quorum, updates, job files. DRIVERS=exec AGENTS=nomad
	@program=$$(compose/fetch-nomad $(VERSION)) && for driver in $(DRIVERS); do for agent in $(AGENTS); do \
		$(BIN)/python -m tests.install.deployed --driver $$driver $$([ $$agent = outrider ] || echo --nomad "$$program") $(ARGS) || exit 1; done; done

year: $(TESTS) tools newer-tools needs-root ## Changes, rotations, drains and an upgrade, while jobs break and must page. ONLY=deploy SEED=7 ARGS="--driver exec"
	@program=$$(compose/fetch-nomad $(VERSION)) && for kind in $(or $(ONLY),deploy existing); do \
		unshare --net --pid --mount-proc --kill-child bash -c '"$$@"; exit' year \
		env $(NEWER_TOOLS) $(BIN)/python -m tests.install.year "$$program" $$kind --seed $(SEED) $(ARGS) || exit 1; done

install-upgrade: $(TESTS) tools needs-root nomad-version ## The changelog's upgrade steps neither resolve nor repeat an open page or warning, and name a page that moves.
	@program=$$(compose/fetch-nomad $(VERSION)) && unshare --net --pid --mount-proc --kill-child bash -c '"$$@"; exit' upgrade \
		$(BIN)/python -m tests.install.upgraded "$$program"

install-upgrade-ways: $(TESTS) tools needs-root nomad-version ## The upgrade with `--notify`, with two `serve` processes and from the relay loses no page or end. ONLY=pair
	@program=$$(compose/fetch-nomad $(VERSION)) && for way in $(or $(ONLY),notify pair relay); do \
		unshare --net --pid --mount-proc --kill-child bash -c '"$$@"; exit' upgrade \
		$(BIN)/python -m tests.install.upgraded_ways "$$program" $$way || exit 1; done

install-exposure: $(TESTS) tools newer-tools needs-root nomad-version ## After each of the four installations, no port is open beyond its address, and no other user reads a secret. ONLY=merge
	@program=$$(compose/fetch-nomad $(VERSION)) && unshare --net --pid --mount-proc --kill-child bash -c '"$$@"; exit' exposure \
		env $(NEWER_TOOLS) $(BIN)/python -m tests.install.exposure "$$program" $(ONLY)

compose-up: $(TESTS) needs-docker ## `docker compose up`: `down` is silent, a lost quorum pages and resolves, and docs/start/try.md works.
	@$(BIN)/pytest -rs -m proof tests/compose/test_compose_up.py $(ARGS)

containers: $(TESTS) needs-docker ## The drill's faults in those containers.
	@$(BIN)/pytest -rs -m proof tests/drill/test_containers.py $(ARGS)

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

upgrade: $(TESTS) ## A running cluster of the last release is upgraded one agent at a time: by the manual's loop, and under writes. FROM=COMMIT
	@$(BIN)/python -m tests.integration.upgrade_loop $(if $(FROM),--from $(FROM))
	@$(BIN)/python -m tests.integration.upgrade $(if $(FROM),--from $(FROM))

sequences: $(TESTS) needs-root ## 500 generated sequences of jobs and commands, on our agent and on a real Nomad. ARGS="--only 7"
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.agent.sequences.compare "$$program" --seed $(SEED) $(ARGS)

acl-matrix: $(TESTS) ## Every request with every token, on our agent and on a real Nomad.
	@program=$$(compose/fetch-nomad $(VERSION)) && $(BIN)/python -m tests.agent.acl.matrix "$$program"

vault: $(TESTS) needs-vault ## Logins, renewals, templates and an outage on a real Vault. VAULT=/path/to/vault
	@VAULT_PROGRAM=$(or $(VAULT),vault) $(BIN)/pytest tests/agent/vault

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
