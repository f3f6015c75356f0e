"""Each warning about a job or a condition opens at its threshold, with its cause, and a job has one at a time."""

import pytest

from telemetry.catalogue import conditions
from telemetry.catalogue import workload as series
from telemetry.judging import alerts, figures
from telemetry.judging.conditions import of_clients, of_servers, of_storage
from telemetry.judging.jobs import WARNINGS, JobSeries, judge_warnings
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Finding, Record
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import Client, NodeCounts, Troubles

JOB = ("shop", "web")


def row(metric, value, **labels):
    named = {"namespace": "shop", "job": "web", "task_group": "g", "team": "pay"} | labels
    return Sampled(metric, value, tuple(named.get(name, "") for name in metric.labels))


def judged(rows, seconds, ledger=None, down=(), jobs=(JOB,)):
    """Return the open records after *seconds*, by alert."""
    ledger = ledger or Ledger()
    for now in (*range(1_000, 1_000 + int(seconds), 5), 1_000 + seconds):
        judge_warnings(dict.fromkeys(jobs, JobSeries(rows)), set(down), {each: [] for each in WARNINGS}, ledger, now)
    return {alerts.BY_NAME[each.alert]: each for each in ledger.records() if not each.ended_at}


LOOP = row(series.FAILURES, 3, task="app", reason="exit {code} 1")
FAILED = row(series.DEPLOYMENT_SECONDS, 0, status="failed", reverted_to="3")
MISSING = row(series.MISSING, 2, type="service")
USUAL = row(series.RUN_USUAL, 300)
CASES = [
    (alerts.CRASH_LOOPING, [LOOP], True, "task app: exit {code} 1."),
    (alerts.OUT_OF_MEMORY, [row(series.OOM_KILLS, 2)], False, "2."),
    (alerts.SIDECAR_DOWN, [row(series.SIDECARS_DOWN, 1, task="proxy")], False, "proxy"),
    (alerts.SERVICE_FAILING, [row(series.SERVICE_FAILING, 1, service="api")], False, "api"),
    (alerts.ALLOCATIONS_UNKNOWN, [row(series.UNKNOWN, 4)], False, "4."),
    (alerts.DEPLOYMENT_FAILED, [FAILED], False, "version 3"),
    (alerts.DEPLOYMENT_STUCK, [row(series.DEPLOYMENT_SECONDS, 901, status="paused")], True, "15 minutes. It is paused"),
    (alerts.DEPLOYMENT_STUCK, [row(series.DEPLOYMENT_SECONDS, 3_601, status="promotion")], True, "promoted"),
    (alerts.NOT_STARTING, [row(series.PENDING_SECONDS, 241), row(series.WITHOUT_SECRETS, 1)], True, "Vault"),
    (alerts.ALLOCATIONS_MISSING, [MISSING], False, "2."),
    (
        alerts.ALLOCATIONS_MISSING,
        [row(series.UNPLACED, 1, reason="cpu"), row(series.DEPLOYMENT_SECONDS, 9)],
        False,
        "cpu",
    ),
    (alerts.SYSTEM_MISSING, [row(series.MISSING, 5, type="system")], False, "5."),
    (alerts.AT_MAXIMUM, [row(series.AT_MAXIMUM_SECONDS, 3_601)], True, "60 minutes"),
    (alerts.RUN_FAILED, [row(series.RUNS_FAILED, 1, run="web/7", reason="lost")], False, "web/7"),
    (alerts.RUN_MISSED, [row(series.LATE_SECONDS, 121)], True, "2 minutes"),
    (alerts.RUN_SLOW, [row(series.RUN_SECONDS, 901), USUAL, row(series.BLOCKED_SECONDS, 9_000)], True, "5 minutes"),
    (alerts.RUN_SLOW, [row(series.RUN_SECONDS, 601), row(series.RUN_USUAL, 5)], True, "5 s"),
    (alerts.RUN_NOT_STARTING, [row(series.RUN_WAITING_SECONDS, 601, reason="no client")], True, "no client"),
    (alerts.RUN_BLOCKING, [row(series.BLOCKED_SECONDS, 3_601)], True, "60 minutes"),
]


def test_every_warning_has_a_case():
    """Add one to `CASES`."""
    assert set(WARNINGS) == {alert for alert, *_ in CASES}


@pytest.mark.parametrize(("alert", "rows", "has_threshold", "fact"), CASES, ids=[each[0].name for each in CASES])
def test_a_warning_opens_at_its_threshold_and_ends_with_its_series(alert, rows, has_threshold, fact):
    """It goes to the job's team."""
    ledger = Ledger()
    [(found, record)] = judged(rows, alert.hold_seconds, ledger).items()

    assert (alert, JOB, "pay") == (found, record.subject[:2], record.owner[0])
    assert fact in record.cause
    assert {} == judged([], 1, ledger)
    assert not (has_threshold and judged([rows[0]._replace(value=rows[0].value - 1), *rows[1:]], 400))
    assert not (alert.hold_seconds and judged(rows, alert.hold_seconds - 1))


def test_a_job_has_one_alert_at_a_time():
    """The first one stays. A warning that is turned off hides no other."""
    earlier, turned_off = Ledger(), Ledger()
    turned_off.thresholds = alerts.Thresholds({(alerts.CRASH_LOOPING.name, "enabled"): 0})
    judged([FAILED], 1, earlier)

    assert [alerts.CRASH_LOOPING] == [*judged([LOOP, FAILED, MISSING, row(series.SIDECARS_DOWN, 1)], 200)]
    assert [] == [*judged([LOOP, FAILED, MISSING], 200, down=[JOB])]
    assert [alerts.DEPLOYMENT_FAILED] == [*judged([LOOP, FAILED], 200, earlier, down=[JOB])]
    assert alerts.DEPLOYMENT_FAILED in judged([LOOP, FAILED], 1, turned_off)


@pytest.mark.parametrize(
    ("other", "cause", "warns"),
    [
        (alerts.MANY_CLIENTS_DOWN, "client", False),
        (alerts.MANY_CLIENTS_DOWN, "", True),
        (figures.BROKER_PAUSED, "", False),
    ],
)
def test_missing_allocations_that_another_alert_explains_are_not_reported(other, cause, warns):
    """Lost clients explain only the allocations that were lost with them."""
    found = judged([row(series.MISSING, 1, type="service", cause=cause)], 200, Ledger([Record(other.name, (), 1, 1)]))

    assert warns == (alerts.ALLOCATIONS_MISSING in found)


def test_three_jobs_without_secrets_are_a_warning_about_vault():
    """Two may have a wrong role."""
    jobs, rows = [("a", name) for name in "xyz"], [row(series.WITHOUT_SECRETS, 1)]

    assert {} == judged(rows, 60, jobs=jobs[:2])
    assert "a/x, a/y, a/z" in judged(rows, 60, jobs=jobs)[alerts.SECRETS_UNAVAILABLE].cause


@pytest.mark.parametrize(
    ("keyrings", "servers", "broken"),
    [({"a": 0, "b": 1}, "ab", ["b"]), ({"b": 0}, "ab", ["a"]), ({"b": 0}, "b", []), ({}, "ab", None)],
)
def test_the_page_about_a_keyring_ends_when_its_server_says_so_or_is_removed(keyrings, servers, broken):
    """Server a had lost a key."""
    ledger = Ledger([Record(alerts.KEYRING_BROKEN.name, ("a",), 1, 1)])
    read = [Sampled(conditions.KEYRING_BROKEN, value, (name,)) for name, value in keyrings.items()]

    found = of_servers(read, list(servers), ledger)[alerts.KEYRING_BROKEN]

    assert broken == (found and [each.subject[0] for each in found])


def test_the_other_conditions_name_their_subjects():
    """What was not read is not judged."""
    nodes = NodeCounts({}, 1, drains=(Client("c", "id"),), unhealthy_drivers=(("c", "id", "docker", "no socket"),))
    found = of_clients(nodes, [Sampled(conditions.DRAIN_ALLOCATIONS, 1, ("c", "id", "web[0]"))], Ledger())
    [plugin] = of_storage(Troubles({}), Troubles({("ebs", "shop", "data"): 2}), Ledger())[alerts.CSI_UNHEALTHY]

    assert [(("c", "id", "docker"), "The driver reports: no socket.", "DRIVER docker")] == [
        (each.subject, each.cause, each.origin.key) for each in found[alerts.DRIVER_UNHEALTHY]
    ]
    assert [Finding(("c",), "Allocations left on the client: web[0].", "id")] == found[alerts.DRAIN_STUCK]
    assert (("ebs",), True) == (plugin.subject, "data" in plugin.cause)
    assert {None} == {*of_clients(None, [], Ledger()).values(), *of_storage(None, None, Ledger()).values()}
