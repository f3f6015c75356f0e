"""A fault and its repair for every alert that `serve` decides.

A case is a generator with three parts. It sets up a healthy subject and yields it, breaks the subject and yields, and
repairs it. Everything that it creates carries *name*, so that one region can live through many cases.
"""

import math

from telemetry.alerting.records import Ending
from telemetry.apis.nomad_api import ApiSettings
from telemetry.jobs.budget import Budget, Budgets, Verdict
from telemetry.shared.months import CalendarMonth
from telemetry.watching.state.sources import ConsulSearch
from tests.telemetry.recovery import cluster_cases  # noqa: F401, adds its cases
from tests.telemetry.recovery.case import CASES, case
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.region import DAY, HOUR

# Services that are down.


@case("NomadJobDown", opens=60, ends=85)
def crashes_and_is_rescheduled(region, network, name):
    job = Job(region, name, reschedule_seconds=30.0).submit()
    yield job
    job.crashes = always
    job.live()[0].crash()
    yield
    job.crashes = never


@case("NomadJobDown", opens=60, ends=45)
def crashes_for_good(region, network, name):
    job = Job(region, name, restarts=0).submit()
    yield job
    job.live()[0].crash()
    yield
    job.submit()


def _check_fails(job):
    yield job.submit()
    job.passes = never
    yield
    job.passes = always


@case("NomadJobDown", opens=60, ends=50, source="checks")
def nomad_check_fails(region, network, name):
    return _check_fails(Job(region, name, provider="nomad"))


@case("NomadJobDown", opens=60, ends=50, source="consul")
def consul_check_fails(region, network, name):
    return _check_fails(Job(region, name, provider="consul"))


def _instance_vanishes(job):
    yield job.submit()
    job.is_registered = False
    yield
    job.is_registered = True


@case("NomadJobDown", opens=60, ends=50, source="consul")
def vanishes_from_consul(region, network, name):
    return _instance_vanishes(Job(region, name, provider="consul"))


@case("NomadJobDown", opens=110, ends=80, source="catalog")
def vanishes_from_the_catalog(region, network, name):
    return _instance_vanishes(Job(region, name, provider="nomad"))


@case("NomadJobDown", opens=80, ends=50, source="checks")
def only_a_canary_works(region, network, name):
    job = Job(region, name, provider="nomad", restarts=0).submit()
    yield job
    (old,) = job.live()
    job.submit(canaries=1)
    region.after(20.0, old.crash)
    yield
    job.deployment.promote()


@case("NomadJobDown", opens=100, ends=60, source="nodes")
def client_dies_with_the_leader(region, network, name):
    server = region.leader
    client = region.join(name, name, server.zone)
    yield Job(region, name, pool=name).submit()
    region.kill_server(server)
    region.kill_client(client)
    yield
    region.start_server(server)
    region.start_client(client)


@case("NomadJobDown", opens=65, ends=45, source="nodes")
def only_client_dies(region, network, name):
    client = region.join(name, name)
    yield Job(region, name, pool=name).submit()
    region.kill_client(client)
    yield
    region.start_client(client)


def _restore_loses(job):
    yield job.submit()
    job.region.restore_without(job)
    yield
    job.submit()


@case("NomadJobDown", opens=60, ends=45, loses_data=True)
def service_is_lost_in_a_restore(region, network, name):
    return _restore_loses(Job(region, name))


# Warnings about services.


@case("NomadJobSidecarDown", opens=76, ends=45)
def sidecar_dies(region, network, name):
    job = Job(region, name, tasks=("proxy", "main")).submit()
    yield job
    job.live()[0].crash("proxy", delay=7 * DAY)
    yield
    job.live()[0].start("proxy")


@case("NomadJobServiceFailing", opens=86, ends=45, source="checks")
def check_never_passes(region, network, name):
    job = Job(region, name, provider="nomad", has_deployments=False, passes=never)
    yield job
    job.submit()
    yield
    job.passes = always


@case("NomadJobAllocationsUnknown", opens=96, ends=45, source="nodes")
def client_disconnects(region, network, name):
    clients = [region.join(f"{name}-{number}", name) for number in range(2)]
    yield Job(region, name, pool=name, count=2, disconnects=True).submit()
    region.kill_client(clients[1])
    yield
    region.start_client(clients[1])


@case("NomadJobCrashLooping", opens=55, ends=345)
def one_slot_keeps_crashing(region, network, name):
    job = Job(region, name, count=2, reschedule_seconds=30.0).submit()
    yield job
    job.crashes = lambda each: each.slot == 1
    job.live()[1].crash()
    yield
    job.crashes = never


@case("NomadJobOutOfMemory", opens=16, ends=45)
def task_exceeds_its_memory(region, network, name):
    job = Job(region, name, count=2, restarts=0, reschedule_seconds=5.0).submit()
    yield job
    job.live()[1].crash(is_oom=True)
    yield
    job.submit()


@case("NomadDeploymentFailed", opens=46, ends=30, ending=Ending.REPLACED)
def canary_stays_unhealthy(region, network, name):
    job = Job(region, name, provider="nomad", progress_seconds=30.0).submit()
    yield job
    job.submit(canaries=1, passes=lambda each: not each.is_canary)
    yield
    job.submit()


@case("NomadDeploymentStuck", opens=120, ends=30)
def nobody_promotes(region, network, name):
    job = Job(region, name).submit()
    yield job
    job.submit(canaries=1)
    yield
    job.deployment.promote()


def _templates_wait(jobs, what):
    for job in jobs:
        job.waits_for = what
        job.scale(2)
    yield
    for job in jobs:
        job.waits_for = ""
        job.live()[1].start()


@case("NomadAllocationNotStarting", opens=76, ends=45)
def variable_is_missing(region, network, name):
    job = Job(region, name, has_deployments=False).submit()
    yield job
    yield from _templates_wait([job], f"nomad.var.block(nomad/jobs/{name}@shop.global)")


@case("NomadVaultSecretsUnavailable", opens=76, ends=45)
def vault_is_sealed(region, network, name):
    jobs = [Job(region, f"{name}-{number}", has_deployments=False).submit() for number in range(3)]
    yield {}
    yield from _templates_wait(jobs, "vault.read(secret/data/shop)")


@case("NomadJobAllocationsMissing", opens=136, ends=45)
def one_slot_fails_for_good(region, network, name):
    job = Job(region, name, count=2, restarts=0).submit()
    yield job
    job.live()[1].crash()
    yield
    job.submit()


@case("NomadSystemJobMissing", opens=76, ends=45)
def fails_on_one_client(region, network, name):
    for number in range(2):
        region.join(f"{name}-{number}", name)
    job = Job(region, name, "system", pool=name, restarts=0).submit()
    yield job
    job.live()[1].crash()
    yield
    job.spent.clear()  # `nomad job eval`
    job.schedule()


@case("NomadJobAtMaximum", opens=75, ends=15)
def autoscaler_reaches_its_limit(region, network, name):
    job = Job(region, name, maximum=2, has_deployments=False).submit()
    yield job
    job.scale(2)
    yield
    job.scale(1)


@case("NomadJobExpectationInvalid", opens=60, ends=15)
def expectation_has_a_typo(region, network, name):
    job = Job(region, name).submit()
    yield job
    job.configure(outrider_min_serving="eight")
    yield
    job.configure(outrider_min_serving="1")


_budgets = {}
"""Stands in for the history, which only some simulations have."""


@case(
    "NomadJobErrorBudgetSpent",
    opens=45,
    ends=15,
    ending=Ending.EXPIRED,
    settings={"budgets": lambda: Budgets(_budgets.values())},
)
def half_of_the_budget_is_spent(region, network, name):
    _budgets.clear()
    job = Job(region, name, meta={"outrider_target": "99.9"}).submit()
    yield job
    _budgets[job.key] = Budget(
        namespace=job.namespace,
        job=name,
        month=str(CalendarMonth.of(region.now)),
        target_percent=99.9,
        verdict=Verdict.IN_PROGRESS,
        availability=0.99,
        budget_seconds=2_600.0,
        left_seconds=800.0,
        down_seconds=1_800.0,
        unknown_seconds=0.0,
    )
    yield
    job.submit(meta={})


@case("NomadJobCannotRestart", opens=86, ends=45)
def variable_is_deleted(region, network, name):
    region.variables.add(name)
    yield Job(region, name, variable=name).submit()
    region.variables.remove(name)
    yield
    region.variables.add(name)


# Batch jobs.


def nightly(region, name, **options):
    """Return a periodic job that has just had a good run."""
    job = Job(region, name, "batch", **{"period": DAY, "restarts": 0, "run_seconds": 5.0} | options).submit()
    job.run()
    return job


@case("NomadBatchJobFailed", opens=30, ends=45)
def nightly_run_fails(region, network, name):
    job = nightly(region, name)
    yield job
    job.crashes = always
    job.run()
    yield
    job.crashes = never
    job.run()


@case("NomadBatchJobFailed", opens=36, ends=45)
def drain_kills_the_run(region, network, name):
    client = region.join(name, name)
    job = nightly(region, name, pool=name)
    yield job
    (allocation,) = job.run(run_seconds=0.0).live()
    region.change(client, draining_since=region.now, is_eligible=False)
    region.after(10.0, allocation.migrate)
    region.after(11.0, lambda: region.change(client, draining_since=None))
    yield
    region.change(client, is_eligible=True)
    job.run()


@case("NomadBatchJobFailed", opens=110, ends=50)
def task_fails_for_ever(region, network, name):
    job = nightly(region, name, may_overlap=False)
    yield job
    run = job.run(crashes=always, restarts=math.inf, restart_seconds=5.0)
    yield
    run.crashes = never


@case("NomadBatchJobFailed", opens=30, ends=45)
def one_off_job_fails(region, network, name):
    """Only a page outlives the collection of such a job."""
    job = Job(
        region, name, "batch", restarts=0, run_seconds=5.0, crashes=always, meta={"outrider_severity": "critical"}
    )
    yield job
    job.submit()
    yield
    job.submit(crashes=never)


@case("NomadBatchJobFailed", opens=30, ends=HOUR)
def dispatched_run_fails(region, network, name):
    job = Job(region, name, "batch", is_parameterized=True, restarts=0, run_seconds=5.0).submit()
    yield job
    job.run(crashes=always)
    yield
    job.run()


@case("NomadPeriodicJobMissed", opens=105, ends=105)
def launches_stop(region, network, name):
    job = nightly(region, name, period=60.0)
    yield job
    job.launches = False
    yield
    job.launches = True


@case("NomadPeriodicJobMissed", opens=105, ends=105, loses_data=True)
def periodic_job_is_lost_in_a_restore(region, network, name):
    return _restore_loses(Job(region, name, "batch", period=60.0, run_seconds=5.0))


@case("NomadBatchJobOverdue", opens=150, ends=45)
def dispatches_stop(region, network, name):
    job = Job(region, name, "batch", is_parameterized=True, run_seconds=5.0).submit()
    job.run()
    yield job
    job.configure(outrider_succeeds_within="2m")
    yield
    _keep_running(region, job)


def _keep_running(region, job):
    job.run()
    region.after(60.0, lambda: _keep_running(region, job))


def _run_hangs(job):
    yield job
    run = job.run(run_seconds=0.0)
    yield
    run.live()[0].finish()


@case("NomadBatchJobSlow", opens=75, ends=40)
def run_takes_longer_than_usual(region, network, name):
    job = nightly(region, name)
    region.after(10.0, job.run)
    region.after(20.0, job.run)
    return _run_hangs(job)


@case("NomadBatchJobSlow", opens=45, ends=40)
def run_exceeds_its_limit(region, network, name):
    return _run_hangs(nightly(region, name, meta={"outrider_max_runtime": "30s"}))


@case("NomadBatchJobNotStarting", opens=76, ends=40)
def run_finds_no_room(region, network, name):
    job = Job(region, name, "batch", is_parameterized=True, run_seconds=5.0).submit()
    yield job
    run = job.run(has_room=False)
    yield
    run.has_room = True
    run.schedule()


@case("NomadPeriodicJobBlocked", opens=105, ends=40)
def first_run_hangs(region, network, name):
    job = Job(region, name, "batch", period=60.0, may_overlap=False, run_seconds=5.0)
    yield job
    run = job.submit().run(run_seconds=0.0)
    yield
    run.live()[0].finish()


# What Outrider cannot watch.


def _denial(network, source):
    yield {"instance": "first"}
    network.deny(source)
    yield
    network.allow(source)


@case("OutriderJobsUnwatched", opens=85, ends=30, source="network")
def token_expires(region, network, name):
    return _denial(network, "token")


@case("OutriderNamespacesUnwatched", opens=85, ends=75, source="token")
def token_loses_a_namespace(region, network, name):
    return _denial(network, "namespace")


@case("OutriderExporterDenied", opens=105, ends=45, source="token")
def token_loses_the_plugins(region, network, name):
    return _denial(network, "plugins")


@case("OutriderJobsSkipped", opens=85, ends=45)
def job_has_a_long_name(region, network, name):
    job = Job(region, name.ljust(501, "x"))
    yield {"instance": "first", "namespace": job.namespace}
    job.submit()
    yield
    job.purge()


@case("OutriderConsulUnwatched", opens=105, ends=30, source="token", settings={"consul": ConsulSearch()})
def found_consul_denies(region, network, name):
    Job(region, name, provider="consul").submit()
    yield from _denial(network, "consul")


def _trouble(network, name, value):
    before = network.troubles[name]
    yield {"instance": "first"}
    network.troubles[name] = value
    yield
    network.troubles[name] = before


@case("OutriderSettingsRefused", opens=85, ends=15)
def settings_have_a_typo(region, network, name):
    return _trouble(network, "refusal", "outrider.yaml:3: `rule` is unknown; write `rules`")


@case("OutriderNotListening", opens=85, ends=15)
def address_is_behind_nat(region, network, name):
    return _trouble(network, "listen_error", "203.0.113.7:4650 is no address of this machine")


@case("OutriderStateTooNew", opens=85, ends=15)
def release_is_rolled_back(region, network, name):
    return _trouble(network, "later_state", "Release 9.0.0 wrote the state, but this is 0.8.0")


@case("OutriderStateUnsaved", opens=85, ends=15)
def state_disk_fills(region, network, name):
    return _trouble(network, "write_error", "Folder /var/lib/outrider: No space left on device")


@case("OutriderRegionUnwatched", opens=85, ends=15)
def region_is_behind_a_firewall(region, network, name):
    return _trouble(network, "unwatched", {"eu": "none of its servers answers"})


@case("OutriderCredentialExpiring", opens=165, ends=75, source="token", settings={"api": ApiSettings(token="t")})
def token_nears_its_end(region, network, name):
    yield {}
    network.token_ends_at = region.now + 10 * DAY
    yield
    network.token_ends_at = region.now + 365 * DAY


@case("OutriderPrometheusUnavailable", opens=145, ends=20, source="network")
def prometheus_stores_nothing(region, network, name):
    yield {}
    network.prometheus_stores = False
    yield
    network.prometheus_stores = True


def named(name):
    """Return the first case whose script has *name*."""
    return next(each for each in CASES if each.script.__name__ == name)
