"""The rules while Prometheus restarts or drops series: a sample of what `make rules-gaps` tries."""

import os
import random
import zlib

import pytest

from tests.alert_rules.gap_cases import AT_RISK, BACK, COUNTERS, Gap, all_gaps
from tests.alert_rules.gaps import problems
from tests.alert_rules.nomad_series import World
from tests.alert_rules.timeline import settings
from tests.alert_rules.trial import files_of
from tests.alert_rules.world_cases import FOREVER
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT), pytest.mark.timeout(300)]

ALWAYS = {
    "the leader restarts (nomad, away 30 s)",
    "the leader has just changed (nomad, away 120 s)",
    "a follower is dead (nomad, away 330 s)",
    "clients are removed (nomad, away 30 s)",
    "clients are removed (exporter, away 15 s)",
    "quorum lost meanwhile (nomad, away 30 s)",
    "quorum lost meanwhile (exporter, away 30 s)",
    "leader lost for hours (nomad, away 390 s)",
    "the servers are back without a leader (nomad, away 30 s)",
    "the leader restarts, and the exporter stays away (exporter, away 30 s)",
    f"never any {COUNTERS} (nomad, away 0 s)",
    f"leader lost, never any {COUNTERS} (nomad, away 0 s)",
}
"""One gap for each way in which a rule can take an old sample as current, or a missing series as proof."""


def test_a_gap_causes_no_false_alert_and_delays_no_page(monkeypatch):
    """The rules choose the sample and the order of the groups, so that a change of them tries other gaps. `OUTRIDER_GAPS_SEED` replays one."""
    seed = int(os.environ.get("OUTRIDER_GAPS_SEED") or zlib.crc32(repr(files_of(settings())).encode()))
    monkeypatch.setenv("OUTRIDER_GROUP_ORDER", os.environ.get("OUTRIDER_GROUP_ORDER") or str(seed))
    always = [gap for gap in all_gaps() if str(gap) in ALWAYS]
    drawn = random.Random(seed).sample(all_gaps(), 10)

    found = list(problems(PROMTOOLS[0], [*always, *drawn]))

    assert len(ALWAYS) == len(always)
    assert [] == found, f"seed {seed}"


def test_a_region_that_starts_without_a_quorum_pages_and_does_not_warn(monkeypatch):
    """The page gives a new Prometheus time for its first scrapes. In reverse order, warnings are evaluated before the page."""
    monkeypatch.setenv("OUTRIDER_GROUP_ORDER", "reversed")
    gaps = [gap for gap in all_gaps() if gap.name == "quorum lost for hours" and gap.away == 30]

    assert gaps
    assert [] == list(problems(PROMTOOLS[0], gaps))


@pytest.mark.xfail(strict=True, reason="NomadNoLeader takes a minute without any scrape for counters that stand still.")
def test_slow_discovery_after_a_quick_restart_of_prometheus_pages_nobody():
    assert [] == list(problems(PROMTOOLS[0], [Gap("discovery takes half a minute", away=15, late=30)]))


@pytest.mark.parametrize("order", ["", "reversed"])
def test_only_a_fault_that_still_lasts_fires_after_a_gap(monkeypatch, order):
    """A restarted Prometheus still has the count of healthy voters from before the gap, and waits for `for` again."""
    monkeypatch.setenv("OUTRIDER_GROUP_ORDER", order)
    names = {
        "an election ends, and the exporter stays away (exporter, away 120 s)",
        "a follower has just stopped, and comes back (nomad, away 120 s)",
        "a follower has just died (nomad, away 120 s)",
    }
    gaps = [gap for gap in all_gaps() if str(gap) in names]
    dead = World(dead={"s3": ((BACK - 120, FOREVER),)})
    had_fired = Gap("a follower died long before", dead, {AT_RISK: 40}, away=30)

    assert len(names) == len(gaps)
    assert [] == list(problems(PROMTOOLS[0], [*gaps, had_fired]))
