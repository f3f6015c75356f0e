"""The model of Alertmanager answers and sends what the real program does. `make alertmanager-model` tries more seeds."""

import math
import os
import warnings
from dataclasses import replace

import pytest

from tests import figures
from tests.harness.alertmanager_comparison.comparing import SIDE_BY_SIDE, compare_all
from tests.harness.alertmanager_comparison.drawing import draw
from tests.harness.alertmanager_comparison.real import BUDGET_SECONDS
from tests.harness.alertmanager_comparison.script import SECONDS
from tests.harness.alertmanager_comparison.simulated import simulate
from tests.harness.alertmanager_model import VERSIONS, alerts
from tests.harness.alertmanager_model.dispatcher import Dispatcher, Group
from tests.harness.alertmanager_model.server import Alertmanager
from tests.harness.alertmanager_model.silences import Silences
from tests.tools import FOLDERS_VARIABLE, find

FIRST_SEED = int(os.environ.get("OUTRIDER_FIRST_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("OUTRIDER_MODEL_SEEDS", "15")))
ROUNDS = math.ceil(len(VERSIONS) * len(SEEDS) / SIDE_BY_SIDE)
COMPARED_SHARE_MIN = 0.25
"""Of the seconds of all scripts. A busy machine cuts recordings short."""

pytestmark = [pytest.mark.slow, pytest.mark.timeout(4 * ROUNDS * BUDGET_SECONDS)]


@pytest.fixture(scope="module")
def programs():
    """`make newer-tools` follows Debian, so a later release replaces the newest version if that one is missing."""
    found = {_numbers_of(program.version): program for program in find("alertmanager")}
    newest = max(map(_numbers_of, VERSIONS))
    if found and max(found) > newest:
        found.setdefault(newest, found[max(found)])
    return {version: found[_numbers_of(version)] for version in VERSIONS if _numbers_of(version) in found}


def _numbers_of(version):
    return tuple(int(number) for number in version.split(".")[:2])


@pytest.fixture(scope="module")
def futures(programs, tmp_path_factory):
    scripts = {(version, seed): draw(version, seed) for seed in SEEDS for version in programs}
    return compare_all(scripts, programs, tmp_path_factory.mktemp("alertmanagers"))


@pytest.fixture(params=VERSIONS)
def version(request, programs):
    if request.param not in programs:
        pytest.skip(f"Alertmanager {request.param} is neither in ${FOLDERS_VARIABLE}, in .outrider/tools, nor on PATH")
    return request.param


@pytest.fixture
def comparisons(version, futures):
    return [futures[version, seed].result() for seed in SEEDS]


@pytest.mark.parametrize("seed", SEEDS)
def test_the_model_answers_and_sends_the_same(version, seed, futures):
    comparison = futures[version, seed].result()

    if comparison.race:
        warnings.warn(f"Seed {seed} on {version} differed in only one of two runs.\n{comparison.race}", stacklevel=1)
    if comparison.first_difference is not None:
        summary = f"Seed {seed} on Alertmanager {version} differs in second {comparison.first_difference}."
        pytest.fail(f"{summary} To replay it: make alertmanager-model SEED={seed} SEEDS=1\n{comparison}", pytrace=False)


def test_enough_seconds_are_compared(version, comparisons):
    seconds = sum(comparison.real.seconds for comparison in comparisons)
    notifications = sum(line.is_notification for comparison in comparisons for line in comparison.real.lines)
    figures.record(f"alertmanager_{version}_compared", seconds, f"of {len(SEEDS) * SECONDS} s")
    figures.record(f"alertmanager_{version}_notifications", notifications, f"in {len(SEEDS)} scripts")

    assert seconds >= COMPARED_SHARE_MIN * len(SEEDS) * SECONDS, "the real program was late: is the machine overloaded?"


def keep_everything_in_a_crash(monkeypatch):
    monkeypatch.setattr(Alertmanager, "crash", Alertmanager.stop)


def retry_with_the_new_text(monkeypatch):
    deliver = Dispatcher._deliver

    def deliver_present_alerts(self, group, now):
        present = self._frozen(group, now, group.delivery.times_out_at)
        if present.firing or present.resolved:
            group.delivery = replace(present, pause_seconds=group.delivery.pause_seconds)
        deliver(self, group, now)

    monkeypatch.setattr(Dispatcher, "_deliver", deliver_present_alerts)


def overwrite_the_end(monkeypatch):
    merged = alerts.merged
    monkeypatch.setattr(
        alerts, "merged", lambda old, new, now: alerts.replace(merged(old, new, now), ends_at=new.ends_at)
    )


def accept_unknown_silences(monkeypatch):
    monkeypatch.setattr(Silences, "knows", lambda *_: True)


def let_old_alerts_wait(monkeypatch):
    monkeypatch.setattr(Group, "is_old", lambda *_: False)


MISTAKES = (
    keep_everything_in_a_crash,
    retry_with_the_new_text,
    overwrite_the_end,
    accept_unknown_silences,
    let_old_alerts_wait,
)


@pytest.mark.parametrize("plant", MISTAKES)
def test_a_planted_mistake_is_found(plant, comparisons, monkeypatch):
    agreeing = [comparison for comparison in comparisons if comparison.first_difference is None]

    plant(monkeypatch)

    assert any(_whole_transcript(comparison) != simulate(comparison.script) for comparison in agreeing)


def _whole_transcript(comparison):
    """Return the recording. The correct model completes one that was cut short, so that load cannot fail the test."""
    return comparison.real.lines + [line for line in comparison.model if line.second >= comparison.real.seconds]
