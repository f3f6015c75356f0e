"""The drill gives an outage one grace period, and none after a replacement of its rollout or drain has failed."""

import pytest
from msgspec.structs import replace

from tests.drill.randomized.record import PRESTART, Group, Kind
from tests.drill.randomized.test_promises import FALSE, MISSED, WEB, act, broken, life, of_web, over, page

PAIR = (replace(WEB, groups=(Group(name="frontend", count=2),)),)
DRAIN = [act(Kind.DRAIN, 99, 300, target="client-1")]
OVERLAPPING_DRAINS = [*DRAIN, act(Kind.DRAIN, 150, 300, target="client-2")]
ROLLOUT = [of_web(Kind.SLOW_DEPLOY, 99)]


def hangs(**fields):
    return [life(101, task=PRESTART, alloc="new", client="client-3", **fields)]


def crashes(**fields):
    return [life(130, 132, alloc="new", client="client-3", crashed=True, **fields)]


def last_is_replaced(at, client="client-1", **fields):
    """The first allocation is stopped at 100 s. The second is stopped *at*, and its replacement needs 48 s."""
    return [
        life(0, 100),
        life(0, at, alloc="two", index=1, client=client),
        life(at + 1, at + 48, task=PRESTART, alloc="slow", index=1, client="client-3", **fields),
        life(at + 48, alloc="slow", index=1, client="client-3", **fields),
    ]


def without_and_with_page(lives, acts, at):
    return broken(lives, [], acts, jobs=PAIR), broken(lives, [page(at + 35), over(at + 85)], acts, jobs=PAIR)


@pytest.mark.parametrize("fails", [hangs, crashes])
@pytest.mark.parametrize(
    ("acts", "client", "release"),
    [(DRAIN, "client-1", 0), (OVERLAPPING_DRAINS, "client-2", 0), (ROLLOUT, "client-1", 1)],
)
def test_a_page_is_due_without_grace_after_a_failed_replacement(fails, acts, client, release):
    lives = [*fails(release=release), *last_is_replaced(161, client, release=release)]

    assert ([MISSED], []) == without_and_with_page(lives, acts, 161)


def test_a_replacement_that_may_still_work_leaves_the_grace():
    assert ([], [FALSE]) == without_and_with_page([*hangs(), *last_is_replaced(110)], DRAIN, 110)


def test_the_failure_of_an_earlier_drain_leaves_the_grace():
    acts = [act(Kind.DRAIN, 99, 170, target="client-1"), act(Kind.DRAIN, 299, 400, target="client-2")]

    assert ([], [FALSE]) == without_and_with_page([*hangs(), *last_is_replaced(300, "client-2")], acts, 300)


def test_the_crashes_of_an_earlier_rollout_demand_no_page_during_the_fix():
    loop = [life(at, at + 2, alloc="new", crashed=True, release=1) for at in range(101, 400, 17)]
    acts = [of_web(Kind.BAD_DEPLOY, 99), of_web(Kind.SLOW_DEPLOY, 160)]

    assert [] == broken([*loop, *last_is_replaced(161, release=2)], [], acts, jobs=PAIR)


@pytest.mark.parametrize("runs", [0, 3])
def test_a_later_replacement_does_not_renew_the_grace(runs):
    """The deadline passes at 160 s."""
    acts = [of_web(Kind.SLOW_DEPLOY, 99), of_web(Kind.SLOW_DEPLOY, 145)]
    lives = [life(0, 100), life(101, 146 - runs, task=PRESTART, alloc="two"), life(147, task=PRESTART, alloc="three")]
    lives += [life(146 - runs, 146, alloc="two")] if runs else []

    assert ([], [MISSED]) == (broken(lives, [page(195)], acts), broken(lives, [page(241)], acts))
