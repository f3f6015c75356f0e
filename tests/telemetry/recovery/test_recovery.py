"""Only a recovery, a deliberate act or a stated expiry ends an alert, in a simulated region.

A failure shows its seed and steps. `make properties SEED=7000 SEEDS=500` tries 25 seeds, beginning with 7000.
"""

import os
from random import Random

import pytest

from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.records import Ending
from tests.telemetry.recovery.cases import CASES, named, nightly
from tests.telemetry.recovery.incident import HEALTHY_SECONDS, Incident
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.region import DAY, HOUR
from tests.telemetry.recovery.world import Delivery, living

SEED_COST = 20
"""A seed takes every case, so it counts as this many of `OUTRIDER_PROMISE_SEEDS`."""
FIRST = int(os.environ.get("OUTRIDER_FIRST_SEED", "0"))
SEEDS = range(FIRST, FIRST + max(1, int(os.environ.get("OUTRIDER_PROMISE_SEEDS", "0")) // SEED_COST))
ACT_SECONDS = 40.0
"""The product reads the lists every 30 s."""
STEADY_SECONDS = 300.0
EXPIRED = "Expired without a recovery"

every_seed = pytest.mark.parametrize("seed", SEEDS)
UNINHIBITED = pytest.param(Delivery.UNINHIBITED, marks=pytest.mark.slow, id="uninhibited")
DIRECT_AND_SLOW = pytest.param(Delivery.DIRECT, marks=pytest.mark.slow, id="direct")
DIRECT, NOTIFY = (pytest.param(each, id=each.value) for each in (Delivery.DIRECT, Delivery.NOTIFY))


def _deliveries(case):
    """Only the pages run with `--notify` too, which shares the code of incidents."""
    if BY_NAME[case.alert].is_standalone:
        return [NOTIFY]
    if case.is_inhibited:
        return [UNINHIBITED]
    return [DIRECT, NOTIFY] if BY_NAME[case.alert].is_critical else [DIRECT_AND_SLOW]


RUNS = [
    pytest.param(case, *delivery.values, marks=delivery.marks, id=f"{case.name}-{delivery.id}")
    for case in CASES
    for delivery in _deliveries(case)
]


def test_every_alert_has_a_case():
    can_open = {name for name, alert in BY_NAME.items() if not alert.is_notice}

    assert can_open == {each.alert for each in CASES}, "add a case to tests/telemetry/recovery/cases.py"


@every_seed
@pytest.mark.parametrize(("case", "delivery"), RUNS)
def test_an_alert_outlives_its_evidence_and_ends_after_the_repair(case, delivery, seed):
    with living(f"{seed} {case.name}", delivery) as world:
        incident = Incident(world, case)
        incident.open()
        with incident.unchanged():
            incident.lose_evidence()
        state_in_the_outage = world.first.saved()

        incident.repair()

        incident.expect_end(case.ending, case.ends)
        with incident.unchanged():
            world.note("restart the second process with a state from the outage")
            world.second.stop()
            world.second.start(state_in_the_outage)
            world.run(25)


def _purge_unseen(world, job):
    world.first.stop()
    job.purge()
    world.run(30)
    world.first.start()


def _stop_unseen(world, job):
    world.first.stop()
    job.stop()
    world.run(30)
    world.first.start()


ACTS = {
    "stop": (Ending.STOPPED, lambda _, job: job.stop()),
    "stop while serve is down": (Ending.STOPPED, _stop_unseen),
    "purge": (Ending.PURGED, lambda _, job: job.purge()),
    "purge while serve is down": (Ending.PURGED, _purge_unseen),
    "scale to zero": (Ending.SCALED_TO_ZERO, lambda _, job: job.scale(0)),
    "alerts off": (Ending.TURNED_OFF, lambda _, job: job.configure(outrider_alerts="off")),
}
OF_JOBS = [each for each in CASES if "job" in BY_NAME[each.alert].subject and not each.loses_data]
PREFIXES = {
    "page": "NomadJobDown",
    "deployment": "NomadDeployment",
    "run": ("NomadBatch", "NomadPeriodic"),
    "group": "",
}


def _kind(case):
    return next(kind for kind, prefix in PREFIXES.items() if case.alert.startswith(prefix))


# A purged one-off job looks like a collected one, and a stopped job is still expected to succeed.
_LASTING = (named("one_off_job_fails"), named("dispatches_stop"))
KINDS = {kind: [each for each in OF_JOBS if _kind(each) == kind and each not in _LASTING] for kind in PREFIXES}


@every_seed
@pytest.mark.parametrize(
    ("act", "kind"), [(act, kind) for act in ACTS for kind in KINDS if (act, kind) != ("scale to zero", "run")]
)
def test_a_deliberate_act_ends_the_alert_of_a_job(act, kind, seed):
    ending, action = ACTS[act]
    with living(f"{seed} {act} {kind}") as world:
        incident = Incident(world, Random(f"{seed} {act}").choice(KINDS[kind]))
        incident.open()

        world.note(act)
        action(world, incident.subject)

        incident.expect_end(ending, ACT_SECONDS)


def _client(world):
    return next(each for each in world.region.clients.values() if each.name == "web")


CLIENT_ACTS = {
    "ineligible": (Ending.REMOVED, lambda world: world.region.change(_client(world), is_eligible=False)),
    "replaced": (Ending.REPLACED, lambda world: world.region.join("web", "web")),
}


@pytest.mark.parametrize("act", CLIENT_ACTS)
def test_a_deliberate_act_ends_the_alert_of_a_client(act):
    ending, action = CLIENT_ACTS[act]
    with living(FIRST) as world:
        incident = Incident(world, named("client_dies"))
        incident.open()

        action(world)

        incident.expect_end(ending, ACT_SECONDS)


def test_the_alert_of_a_plugin_ends_when_the_plugin_is_removed():
    with living(FIRST) as world:
        incident = Incident(world, named("plugin_fails"))
        incident.open()

        world.region.plugins.clear()

        incident.expect_end(Ending.REMOVED, ACT_SECONDS)


EXPIRIES = {
    "one-off job": ("one_off_job_fails", DAY, lambda world: None),
    "dispatched run": ("dispatched_run_fails", DAY, lambda world: None),
    "lost service": ("service_is_lost_in_a_restore", DAY, lambda world: None),
    "lost periodic job": ("periodic_job_is_lost_in_a_restore", DAY, lambda world: None),
    "collected client": ("client_dies", HOUR, lambda world: world.region.collect(is_forced=True)),
    "hidden namespace": ("crashes_for_good", DAY, lambda world: world.network.deny("namespace")),
    "denied source": ("broker_is_paused", DAY, lambda world: world.network.deny("operator")),
}


def _almost_expired(world, what):
    """Return an incident that stays open until five minutes before its expiry."""
    script, seconds, remove = EXPIRIES[what]
    world.run(10)
    world.leap(600)  # A younger process expires nothing.
    incident = Incident(world, named(script))
    incident.open()
    remove(world)
    with incident.unchanged():
        world.run(120)
        world.leap(seconds / 2, stride=6 * HOUR)
        world.note("restart")
        world.first.stop()
        world.first.start()
        world.run(30)
        world.leap(seconds / 2 - 330, stride=6 * HOUR)
    return incident


@pytest.mark.parametrize("what", EXPIRIES)
def test_an_alert_whose_subject_is_gone_expires_and_says_so(what):
    with living(FIRST) as world:
        incident = _almost_expired(world, what)

        incident.expect_end(Ending.EXPIRED, 330)

        alerts = [alert for message in world.person.received for alert in message.alerts]
        ends = [alert for alert in alerts if not alert.is_firing and alert.identity.issuperset(incident.labels.items())]
        assert [True] == [EXPIRED in alert.text for alert in ends]


@pytest.mark.parametrize("script", ["crashes_for_good", "nightly_run_fails", "fails_on_one_client"])
def test_a_fault_that_lasts_does_not_expire(script):
    with living(FIRST) as world:
        incident = Incident(world, named(script))
        incident.open()

        with incident.unchanged():
            world.leap(DAY + 2 * HOUR, stride=6 * HOUR)

        assert [False] == [EXPIRED in each.cause for each in incident.alerts()]


class Notifications:
    """Collects the cause of each alert that begins to fire."""

    def __init__(self, world, labels):
        self.causes, self._world, self._labels, self._firing = [], world, labels, set()
        world.watch = self._watch

    def _watch(self):
        alerts = self._world.alerts(self._labels)
        self.causes += [each.cause for each in alerts if each.identity not in self._firing]
        self._firing = {each.identity for each in alerts}


@every_seed
def test_a_flapping_service_is_two_incidents(seed):
    with living(seed) as world:
        job, labels = Job(world.region, "web", provider="nomad").submit(), {"alert": "NomadJobDown"}
        notifications = Notifications(world, labels)
        world.run(HEALTHY_SECONDS)

        for _ in range(6):
            job.passes = never
            world.run(world.random.choice((50, 70)))
            job.passes = always
            world.run(world.random.choice((60, 90, 200)))

        assert [False, True] == ["is flapping" in each for each in notifications.causes]
        assert world.run_until(lambda: not world.alerts(labels), STEADY_SECONDS)


def test_runs_that_fail_every_other_time_are_two_incidents():
    with living(FIRST) as world:
        job, labels = nightly(world.region, "backup"), {"alert": "NomadBatchJobFailed"}
        notifications = Notifications(world, labels)
        world.run(HEALTHY_SECONDS)

        for crashes in (always, never) * 4 + (never,):
            job.run(crashes=crashes)
            world.run(70)

        assert [False, True] == ["is flapping" in each for each in notifications.causes]
        assert 1 == len(world.alerts(labels))
        job.run()
        assert world.run_until(lambda: not world.alerts(labels), 60)


def test_a_serve_without_state_keeps_the_warning_about_a_lost_periodic_job():
    """With this seed, a process that has not seen the loss takes over the alert."""
    [case] = (each for each in CASES if each.name.endswith("periodic_job_is_lost_in_a_restore"))

    test_an_alert_outlives_its_evidence_and_ends_after_the_repair(case, Delivery.DIRECT, 751207)
