from dataclasses import replace

import pytest

from alert_rules.choices.settings import SHIPPED, Times
from alert_rules.model.rule_types import AlertRule
from alert_rules.rule_set import rule_set
from tests.drill.grading import (
    Arrival,
    Expected,
    Grade,
    Observed,
    Trace,
    judge,
    promised,
    worst,
)


def expected(*alerts, within=95.0, at_most=1, region="global", absent=(), **more):
    return Expected(alerts=alerts, absent=absent, region=region, within_seconds=within, at_most=at_most, **more)


def trace(alert, *received, firing=80.0, resolved=200.0, region="global"):
    return Trace(
        alert=alert,
        region=region,
        pending_at=5.0,
        firing_at=firing,
        received_at=received,
        resolved_at=resolved if received else None,
    )


def observed(*traces, quiet=260.0):
    return Observed(traces=traces, healed_at=100.0, quiet_at=quiet)


@pytest.mark.parametrize(
    ("wanted", "seen", "verdict"),
    [
        ([], observed(), Grade.OK),
        ([expected("A")], observed(trace("A", 90.0)), Grade.OK),
        ([expected("A")], observed(trace("A", 95.0)), Grade.OK),
        ([expected("A")], observed(trace("A", 95.1)), Grade.LATE),
        ([expected("A")], observed(trace("A", 90.0, resolved=99.0)), Grade.UNEXPECTED),
        ([expected("A", ends_by_itself=True)], observed(trace("A", 90.0, resolved=99.0)), Grade.OK),
        ([expected("A")], observed(), Grade.MISSING),
        ([expected("A")], observed(trace("A")), Grade.MISSING),
        ([expected("A")], observed(trace("A", 90.0, resolved=None)), Grade.UNRESOLVED),
        ([expected("A")], observed(trace("A", 90.0), quiet=None), Grade.UNRESOLVED),
        ([], observed(trace("B", 30.0)), Grade.UNEXPECTED),
        ([expected("A")], observed(trace("A", 90.0), trace("B", 30.0)), Grade.UNEXPECTED),
        ([expected("A")], observed(trace("A", 90.0, 150.0)), Grade.UNEXPECTED),
        ([expected("A", at_most=2)], observed(trace("A", 90.0, 150.0)), Grade.OK),
        ([expected("A")], observed(trace("B", 30.0)), Grade.MISSING),
        ([expected("A"), expected("B")], observed(trace("A", 90.0), trace("B", 91.0)), Grade.OK),
        ([expected("A"), expected("B")], observed(trace("A", 90.0)), Grade.MISSING),
    ],
)
def test_the_verdict_follows_from_what_arrived(wanted, seen, verdict):
    """Everything in time, once and with its end, and nothing else, is ok; anything less has its word."""
    assert verdict is judge(wanted, seen).verdict


def test_one_of_several_alerts_is_enough():
    """The alternative that arrived counts, and a second one is one notification too many."""
    either = [expected("A", "B")]

    one = judge(either, observed(trace("B", 20.0), trace("A")))
    both = judge(either, observed(trace("B", 20.0), trace("A", 30.0)))

    assert (Grade.OK, "B") == (one.verdict, one.lines[0].trace.alert)
    assert ("A",) == tuple(each.alert for each in one.silent)
    assert Grade.UNEXPECTED is both.verdict
    assert ["B", "A"] == [each.trace.alert for each in both.lines]


def test_the_region_counts():
    """An alert of the wrong region is both missing and unexpected; one about no region is taken for any."""
    wanted = [expected("A", region="far")]

    wrong = judge(wanted, observed(trace("A", 20.0, region="global")))
    without = judge(wanted, observed(trace("A", 20.0, region="")))

    assert [Grade.MISSING, Grade.UNEXPECTED] == [each.verdict for each in wrong.lines]
    assert Grade.OK is without.verdict


def test_what_fires_without_a_notification_is_listed_apart():
    """Inhibited consequences change no verdict. Alerts that were only pending are not listed."""
    judged = judge([expected("A")], observed(trace("A", 90.0), trace("B"), trace("C", firing=None)))

    assert Grade.OK is judged.verdict
    assert ["B"] == [each.alert for each in judged.silent]


def test_an_alert_that_the_build_lacks_is_not_missing():
    """With none of its alerts in the build an expectation is void, and says which it was."""
    judged = judge([expected(absent=("NomadHeartbeatsMissed",))], observed())

    assert Grade.OK is judged.verdict
    assert ("NomadHeartbeatsMissed",) == judged.lines[0].absent


def test_a_deadline_is_the_promise_plus_the_onset_of_the_fault():
    """The slowest alternative that the build has decides the deadline."""
    names = ("NomadQuorumLost", "NomadNoLeader", "NoSuchAlert")

    found = promised(Arrival(alerts=names, needs_seconds=7.0), rule_set(SHIPPED), Times(), "r")

    assert (names[:2], names[2:], 45, "r") == (found.alerts, found.absent, found.within_seconds, found.region)


@pytest.mark.parametrize(("delay", "seconds"), [(0, 27), (60, 87)])
def test_a_slower_stack_moves_the_deadline_and_a_slower_product_does_not(monkeypatch, delay, seconds):
    settings = replace(SHIPPED, has_serve=False, times=Times(delay_seconds=delay))
    rules, computed = rule_set(settings), AlertRule.promised_seconds
    monkeypatch.setattr(AlertRule, "promised_seconds", lambda rule, times: computed(rule, times) + 100)

    assert (
        seconds == promised(Arrival(alerts=("NomadQuorumLost",)), rules, settings.times, "r", settings).within_seconds
    )


def test_a_missing_alert_is_the_worst_verdict():
    """Missing is worse than unexpected, that than unresolved, that than late, and nothing at all is ok."""
    order = [Grade.OK, Grade.LIMIT, Grade.LATE, Grade.UNRESOLVED, Grade.UNEXPECTED, Grade.MISSING]

    assert order == [worst(order[: number + 1]) for number in range(len(order))]
    assert Grade.OK is worst([])


@pytest.mark.parametrize(
    ("seen", "verdict"),
    [
        (observed(), Grade.OK),
        (observed(trace("B", 30.0)), Grade.OK),
        (observed(trace("B", 30.0, 90.0)), Grade.UNEXPECTED),
        (observed(trace("B", 30.0, resolved=None)), Grade.UNRESOLVED),
        (observed(trace("C", 30.0)), Grade.UNEXPECTED),
    ],
)
def test_a_side_effect_may_arrive_once_and_must_resolve(seen, verdict):
    """It excuses no other alert."""
    assert verdict is judge([], seen, side_effects={"B"}).verdict
