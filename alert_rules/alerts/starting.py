"""Alerts about what keeps tasks from starting in a cluster that has a leader and clients, and about the test job."""

from alert_rules.alerts.jobs import EVENT_SECONDS
from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import AlertSpec, Number, Special, decided
from alert_rules.texts.causes import CAUSE
from alert_rules.texts.views import CLIENTS, JOBS, SCHEDULER, TELEMETRY, On
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit
from telemetry.cluster.figures import ROUND_SECONDS
from telemetry.nomad.source import LIST_SECONDS
from telemetry.watching.polling.synthetic_job import DEADLINE_SECONDS, INTERVAL_SECONDS, Step

_PLACE = "(cluster $cluster, region $region)"
_NO_PLACEMENTS = "Nomad does not place new allocations or replace failed allocations. Running tasks keep running."

KEYRING = decided(
    alerts.KEYRING_BROKEN,
    group=Group.STARTING,
    onset=Onset(scrapes=1, seconds=ROUND_SECONDS),
    promise=Promise(50),
    hold_why="Longer than two reads. A server needs a moment to decrypt its keys after a start or a key rotation.",
    title="Server $server is missing a root key",
    summary=f"A root key is missing from the keyring of Nomad server $server {_PLACE}.",
    description=f"""
    Look for `keyring` in the server's log. If the keyring is protected by a KMS or Vault, check that the server has
    access to that service. {CAUSE} Without the key, the server cannot sign workload identities or decrypt variables. If this
    server is the leader, new tasks do not start, and clients may be marked down.
    """,
    dashboard=SCHEDULER,
    panels=("Evaluation throughput", "Missed heartbeats"),
    special=Special(lengthens_holds=False),
    fault="keyring-locked",
)

BROKER_PAUSED = decided(
    alerts.BROKER_PAUSED,
    group=Group.SCHEDULER,
    promise=Promise(85),
    hold_why="Operators pause the broker for a moment to delete evaluations.",
    summary=f"Nomad has stopped scheduling because the evaluation broker is paused {_PLACE}.",
    description=f"""
    Run `nomad operator scheduler set-config -pause-eval-broker=false`, unless the pause is intended. {CAUSE}
    {_NO_PLACEMENTS}
    """,
    dashboard=SCHEDULER,
    panels=("Evaluation throughput",),
    special=Special(lengthens_holds=False),
    fault="broker-paused",
)

NO_WORKERS = AlertSpec(
    alert="NomadNoSchedulerWorkers",
    group=Group.STARTING,
    why="An idle worker takes a ready evaluation at once. The average allows for workers that take other job types.",
    expr="""
    max by (cluster, region) (
      nomad_nomad_broker_total_ready > 0 and avg_over_time(nomad_nomad_broker_total_unacked[$range]) < 0.5
    )
    """,
    onset=budget.RANGE,
    promise=Promise(105),
    hold_seconds=60.0,
    hold_why="Longer than the restart of the only server that has workers.",
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary=f"No Nomad scheduler worker is processing the waiting evaluations {_PLACE}.",
    description="""
    Check `num_schedulers` and `enabled_schedulers` on every server. Evaluations waiting for a worker: {{ $value }}.
    Nomad does not place or replace the allocations of the affected jobs. Running tasks keep running.
    """,
    dashboard=SCHEDULER,
    panels=("Evaluation queue", "Busy workers"),
    special=Special(lengthens_holds=False),
    fault="backlog",
)

DRIVER = decided(
    alerts.DRIVER_UNHEALTHY,
    group=Group.STARTING,
    onset=Onset(scrapes=1, seconds=LIST_SECONDS),
    promise=Promise(120),
    hold_why="Longer than a restart of Docker. The client checks Docker every 30 s.",
    summary=f"The $driver driver is unhealthy on Nomad client $client {_PLACE}.",
    description=f"Check the driver's daemon on the client. {CAUSE}",
    dashboard=CLIENTS,
    panels=("Running allocations by client", On(JOBS, "Blocked placements")),
    fault="docker-dead",
)

VAULT = decided(
    alerts.SECRETS_UNAVAILABLE,
    group=Group.STARTING,
    onset=Onset(scrapes=1, seconds=EVENT_SECONDS),
    promise=Promise(76),
    hold_why="Longer than a leader election in Vault.",
    numbers=(
        Number(
            name="jobs",
            default=alerts.SECRETS_UNAVAILABLE.numbers["jobs"],
            unit=Unit.COUNT,
            least=1.0,
            why="One or two jobs may name a wrong role or path. The alerts about those jobs report that.",
        ),
    ),
    summary=f"Several Nomad jobs cannot get their secrets from Vault {_PLACE}.",
    description=f"""
    Run `vault status`, and check that the Nomad clients can reach Vault. {CAUSE} The tasks cannot start, because they
    cannot log in to Vault or cannot read a secret. The runbook lists all affected jobs.
    """,
    dashboard=JOBS,
    panels=("Jobs",),
    fault="vault-sealed",
)

_STEPS = {
    Step.REGISTRATION: "An API request for the job failed or got no response.",
    Step.PLACEMENT: "The scheduler finds no client for the job.",
    Step.SCHEDULING: "Nomad accepts the job, but creates no allocation.",
    Step.START: "Nomad places the job, but the client does not start the task.",
    Step.EXIT: "The task starts, but does not exit with code 0 in time.",
}
_FAILED_STEP = "".join(f"{{{{ if eq $value {step}.0 }}}}{text}{{{{ end }}}}" for step, text in _STEPS.items())

TEST_JOB = AlertSpec(
    alert="NomadTestJobFailing",
    group=Group.STARTING,
    why="The value is the step that failed. With two processes of `outrider serve`, one successful run is enough.",
    expr="min by (cluster, region) (outrider_test_job_failed_step) > 0",
    onset=Onset(scrapes=1, seconds=INTERVAL_SECONDS + DEADLINE_SECONDS),
    promise=Promise(270),
    hold_seconds=150.0,
    hold_why="Three consecutive runs. An election or the restart of a client can fail one run.",
    unit=Unit.NONE,
    oldest_nomad=None,
    works_with_exporter=True,
    hidden_by=worse.WorseFault("the serve process dies or the region loses its leader", worse.SERVE_DOWN.seconds),
    severity=Severity.WARNING,
    summary=f"Outrider's Nomad test job is failing or stuck {_PLACE}.",
    description=f"""
    Look for "the test job failed" in the log of `outrider serve`. {_FAILED_STEP} Other jobs may fail in the same
    way.
    """,
    dashboard=SCHEDULER,
    panels=("Evaluation throughput", On(CLIENTS, "Ineligible clients")),
    fault="test-job-unplaced",
)

TEST_JOB_DENIED = AlertSpec(
    alert="OutriderTestJobDenied",
    group=Group.EXPORTER,
    why="OutriderJobsUnwatched reports a token that may not read the jobs either.",
    expr="""
    max by (cluster, region, namespace) (
      outrider_test_job_denied == 1 unless on (cluster, region, instance) outrider_jobs_blind{reason="denied"}
    )
    """,
    onset=Onset(scrapes=1, seconds=INTERVAL_SECONDS),
    promise=Promise(165),
    hold_seconds=90.0,
    hold_why="The test job must be denied twice in a row, because somebody may be changing the policy.",
    unit=Unit.BOOLEAN,
    oldest_nomad=None,
    works_with_exporter=True,
    hidden_by=worse.SERVE_DOWN,
    severity=Severity.WARNING,
    summary=f"Outrider's Nomad token is not allowed to run the test job in namespace {{{{ $labels.namespace }}}} {_PLACE}.",
    description="""
    Run `outrider build`, then `nomad acl policy apply -description Outrider outrider generated/policy.hcl`. The token
    of `outrider serve` needs the capability `submit-job` in this namespace. Without that capability, the test job
    cannot run.
    """,
    dashboard=TELEMETRY,
    panels=("Target availability",),
    fault="test-job-denied",
)

ALERTS = (KEYRING, BROKER_PAUSED, NO_WORKERS, DRIVER, VAULT, TEST_JOB, TEST_JOB_DENIED)
