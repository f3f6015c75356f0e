"""When repeated restarts warn, and when a revert ends the warning about a crash loop."""

import json

import pytest

from telemetry.alerting.alerts import CRASH_LOOPING
from telemetry.alerting.store import AlertStore
from telemetry.jobs.workload import Workload
from telemetry.nomad import job_bodies as bodies
from tests.telemetry.watching.test_quotes import event, groups
from tests.telemetry.watching.workload_life import START, Life, moment

VAULT = "Vault: new Vault token acquired"
TEMPLATE = "Template with change_mode restart re-rendered"


def is_warning(life, at):
    life.workload.evaluate(START + at)
    return bool(life.workload.alert_store.open(CRASH_LOOPING))


def restart_serve(life):
    """Keep only the record. The next job that is submitted is the version which the record knows."""
    [record] = life.workload.alert_store.records()
    life.workload = Workload((), (), AlertStore([record]))
    life.index = record.evidence.index - 1


def restart(life, message, times):
    """Report the last ten events of a task that was restarted at each of *times*."""
    events = [event("Started", at=0)]
    for at in times:
        events += [event("Restart Signaled", message, at), event("Terminated", at=at), event("Restarting", at=at)]
        events.append(event("Started", at=at + 1))
    life.index += 1
    state = bodies.TaskState("running", moment(times[-1] + 1), Events=events[-10:], Restarts=len(times))
    allocation = bodies.Allocation(
        "a", "default", "web", "g", "web.g[0]", "running", "run", ModifyIndex=life.index, CreateTime=int(START * 1e9),
        ModifyTime=int((START + times[-1] + 1) * 1e9), TaskStates={"app": state},
    )  # fmt: skip
    life.workload.take([allocation], START + times[-1] + 1)


def restarts_until_warning(life, message, every, count):
    life.job(TaskGroups=groups())
    for number in range(1, count + 1):
        restart(life, message, range(every, every * number + 1, every))
        if any(is_warning(life, every * number + later) for later in (2, 32, 35, 38)):
            return number
    return None


@pytest.mark.parametrize(
    ("message", "every", "count", "warns_at"),
    [
        (VAULT, 40, 9, 4),
        (VAULT, 104, 9, 4),
        (VAULT, 3_600, 9, None),
        ("Identity[app]: new Identity token acquired", 104, 9, 4),
        ("User requested task to restart", 40, 20, None),
        (TEMPLATE, 40, 7, None),
        (TEMPLATE, 104, 20, 13),
        (TEMPLATE, 3_600, 9, None),
    ],
)
def test_repeated_restarts_warn_unless_a_person_asks(message, every, count, warns_at):
    assert warns_at == restarts_until_warning(Life(), message, every, count)


def test_a_warning_about_a_token_names_vault_and_outlasts_a_restart_of_serve():
    life = Life()
    restarts_until_warning(life, VAULT, 104, 4)
    [record] = life.workload.alert_store.records()
    assert record.brief.cause.startswith("Restarted for a new Vault token, 4 times in 5 min")
    assert START + 104 == record.brief.since

    restart_serve(life)
    life.job(455, TaskGroups=groups())
    restart(life, VAULT, range(104, 417, 104))

    assert [True, True, True] == [is_warning(life, at) for at in (460, 515, 710)]
    assert not [is_warning(life, at) for at in range(720, 800, 10)][-1]


def deploy(life, at, number, image):
    life.job(
        at, Version=number, TaskGroups=[bodies.TaskGroup("g", 2, Tasks=[bodies.Task("t", Config={"image": image})])]
    )


def after_bad_version(image, runs_for=1):
    """Let version 1 fail three times in one of two slots. Version 2 runs *image* from second 1,000."""
    life = Life()
    deploy(life, 0, 0, "good")
    for slot in (0, 1):
        life.allocation(1, "running", name=f"old{slot}", slot=slot, JobVersion=0)
    assert not is_warning(life, 60)
    deploy(life, 100, 1, "bad")
    life.allocation(100, "complete", name="old0", desired="stop", JobVersion=0)
    failed = [900 - runs_for * before for before in (2, 1, 0)]
    bad = {"name": "bad", "created": failed[0] - runs_for, "failed": failed, "JobVersion": 1}
    life.allocation(failed[0] - runs_for, "running", **(bad | {"failed": ()}))
    life.allocation(900, "failed", started=900 - runs_for, **bad)
    assert [is_warning(life, at) for at in (901, 905, 990)][-1]
    deploy(life, 1_000, 2, image)
    life.allocation(1_000, "failed", desired="stop", started=900 - runs_for, NextAllocation="new", **bad)
    life.allocation(1_000, "running", name="old1", slot=1, JobVersion=2)
    life.allocation(1_000, "running", name="new", created=1_000, JobVersion=2)
    return life


@pytest.mark.parametrize(
    ("image", "runs_for", "lasts"), [("good", 1, 80), ("good", 60, 80), ("good", 120, 150), ("another", 1, 300)]
)
def test_only_a_revert_ends_the_warning_early(image, runs_for, lasts):
    life = after_bad_version(image, runs_for)

    warned = [at for at in range(0, 400, 2) if is_warning(life, 1_000 + at)]

    assert lasts - 2 <= max(warned) <= lasts + 4
    assert 1 == len(life.workload.alert_store.records())


def test_a_revert_that_crashes_after_a_minute_ends_nothing():
    life = after_bad_version("good")
    failed = []
    for at in range(1_000, 1_500, 5):
        if at > 1_000 and at % 65 == 1_000 % 65:
            failed.append(at)
            life.allocation(at, "running", name="new", created=1_000, started=at + 1, failed=failed, JobVersion=2)
        assert is_warning(life, at + 2)


def test_a_new_process_does_not_warn_again_after_a_revert():
    life = after_bad_version("good")
    assert not [is_warning(life, at) for at in range(1_000, 1_100, 5)][-1]

    restart_serve(life)
    deploy(life, 1_000, 2, "good")
    life.allocation(1_000, "failed", name="bad", created=897, failed=(898, 899, 900), desired="stop", JobVersion=1)
    life.allocation(1_000, "running", name="old1", slot=1, JobVersion=2)
    life.allocation(1_000, "running", name="new", created=1_000, JobVersion=2)

    assert not any(is_warning(life, at) for at in range(1_100, 1_300, 5))


def test_the_checksum_of_a_task_ignores_the_order_of_its_settings():
    settings = ('{"a": 1, "b": 2}', '{"b": 2, "a": 1}', '{"a": 1, "b": 3}')

    first, same, other = (bodies.Task("t", Config=json.loads(each)).checksum for each in settings)

    assert first == same != other
