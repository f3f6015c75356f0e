"""Short stories. Each scene is one kind of moment in which Outrider has to decide, with random jobs, times and troubles.

A busy story seldom meets such a moment, and its other troubles often move the deadline that would show a fault.
"""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from tests.stories.cluster import (
    CACHING,
    DEPENDANTS,
    DRAINED,
    OF_TEAM,
    ON_EDGE,
    ON_SPOT,
    OTHERS,
    SPOT_CLIENTS,
    WITH_CHECKS,
)
from tests.stories.dice import PAGE_SECONDS, UPDATE_SECONDS
from tests.stories.events import FOREVER, Kind, Routes, Setup
from tests.telemetry.recovery.person import Mood
from tests.telemetry.recovery.region import DAY

START = 5.0
"""When the first job fails."""
PAGED = START + PAGE_SECONDS
UPDATED = PAGED + UPDATE_SECONDS
_ALONE = (*OTHERS, *ON_EDGE)
"""No other job fails with them."""
_CHECKED = tuple(job for job in _ALONE if job in WITH_CHECKS)
_OF_TEAM = tuple(job for job in _ALONE if job in OF_TEAM)
_STOPS = (Kind.SERVE_STOPS, Kind.SERVE_CRASHES)
_NO_VIEW = (Kind.TOKEN_DENIED, Kind.CUT_FROM_NOMAD)


def _outage(dice, jobs=_ALONE):
    """Let one job page and recover. Return it, and when it is repaired."""
    job, seconds = dice.one_of(*jobs), dice.between((80, 110))
    dice.fail(START, job, seconds)
    return job, START + seconds


def _bystander(dice, at, *others):
    """Let another job fail for good."""
    dice.fail(at, dice.one_of(*(job for job in _ALONE if job not in others)), FOREVER)


def _blind(dice, at, seconds, *kinds):
    kind = dice.one_of(*kinds)
    if "{}" in kind.value:
        dice.stop_all(at, seconds, kind)
    else:
        dice.add(at, kind, seconds=seconds)


# People.


def silence_before_the_page(dice):
    job = dice.one_of(*_ALONE)
    dice.add(dice.between((1, PAGED - 10)), Kind.SILENCE_JOB, job, dice.between((50, 90)))
    dice.fail(START, job, FOREVER)


def silence_after_the_page(dice):
    job, repaired = _outage(dice)
    at = dice.between((PAGED + 20, repaired))
    dice.add(
        at,
        dice.one_of(Kind.SILENCE_JOB, Kind.SILENCE_BY_HAND),
        job,
        repaired - at + dice.between((20, 70), (70, 200), (70, 200), (70, 200)),
    )


def silence_of_a_cause(dice):
    dice.add(dice.between((1, 20)), Kind.SILENCE_JOB, "db", dice.between((260, 300)))
    dice.fail(START, "db", dice.between((50, 70)))
    dice.add(START + 5, Kind.CRASH, dice.one_of(*DEPENDANTS), FOREVER)


def silence_of_a_server(dice):
    """The server that dies may be another one."""
    seconds = dice.between((100, 150))
    dice.add(1, Kind.SILENCE_SERVER, dice.one_of("server-2", "server-3"), seconds + dice.between((-50, 50)))
    dice.add(START, Kind.SERVER_DIES, "server-3", seconds)


def answer(kind, dice):
    """A person answers the page of one job. Another one of its team fails too. Either may stay down."""
    first, second = dice.random.sample(_OF_TEAM, 2)
    lasts = FOREVER if dice.is_lucky(0.7 if kind is Kind.ACKNOWLEDGE else 0.2) else dice.between((90, 130))
    dice.fail(START, first, lasts)
    if kind is Kind.ACKNOWLEDGE or dice.is_lucky(0.2):
        dice.fail(START + dice.between((0, 2), (70, 90)), second, dice.between((90, 130)))
    dice.add(dice.between((PAGED + 20, PAGED + 50)), kind, first, 0 if kind is Kind.ACKNOWLEDGE else 450)


def answer_before_the_end(kind, failing_share, dice):
    """A person answers a page. In a share of the stories, the receiver fails when its end is due."""
    job, repaired = _outage(dice)
    dice.add(dice.between((PAGED + 20, repaired)), kind, job, 0 if kind is Kind.ACKNOWLEDGE else 240)
    if dice.is_lucky(failing_share):
        dice.add(repaired + dice.between((0, 25)), Kind.SERVICE_FAILS, Mood.IS_DOWN.name, dice.between((70, 100)))


# Delivery.


def service_fails(mood, dice):
    """It fails for all messages, or for those about the first of two jobs."""
    job, repaired = _outage(dice)
    _bystander(dice, START + dice.between((45, 60)), job)
    about = job if mood is Mood.REFUSES else ""
    dice.add(dice.between((1, PAGED - 5)), Kind.SERVICE_FAILS, f"{mood.name} {about}".strip(), repaired + 60)


def alertmanager_is_away(kind, dice):
    """It goes away around a page, or after it. It is back at once, or after the job has recovered."""
    job, repaired = _outage(dice)
    _bystander(dice, START + dice.between((0, 60)), job)
    at = dice.between((PAGED - 10, PAGED + 20), *[(PAGED + 20, repaired)] * 3)
    dice.add(at, kind, seconds=5 if dice.is_lucky(0.15) else repaired + dice.between((60, 90)) - at)


def outage_cannot_be_sent(dice):
    _, repaired = _outage(dice)
    dice.stop_all(dice.between((1, PAGED - 10)), repaired + dice.between((30, 60)), Kind.CUT_FROM_ALERTMANAGER)


def wrong_clock(dice):
    """It is days behind at the page, and may jump ahead before the end."""
    _, repaired = _outage(dice)
    dice.add(1, Kind.CLOCK_WRONG, f"{-2 * DAY:+.0f}", repaired - 10)
    dice.add(repaired, Kind.CLOCK_WRONG, f"{dice.one_of(0, 600, 2 * DAY):+.0f}", 60)


# What Outrider cannot see.


def restart_at_the_page(dice):
    dice.add(START, Kind.CRASH, dice.one_of(*_ALONE), dice.one_of(200, FOREVER))
    dice.stop_all(PAGED - dice.between((3, 12)), dice.between((5, 30)), Kind.SENDER_HANGS)


def unseen_outage(dice):
    """A job crashes and recovers unseen. Later, `serve` restarts."""
    seconds = dice.between((60, 80))
    _blind(dice, 1, seconds + 70, Kind.SERVE_STOPS, Kind.TOKEN_DENIED, Kind.QUORUM_LOST)
    dice.add(10, Kind.CRASH, dice.one_of(*_ALONE), seconds)
    dice.stop_all(seconds + dice.between((190, 220)), 5)


def next_outage_with_a_full_disk(dice):
    """The end of a page is not stored, and the job fails again while `serve` is away."""
    job, repaired = _outage(dice)
    dice.add(dice.between((PAGED + 10, PAGED + 30)), Kind.ACKNOWLEDGE)
    stopped = repaired + dice.between((80, 110))
    dice.stop_all(repaired - 10, stopped - repaired + 80, Kind.DISK_FULL)
    dice.stop_all(stopped, dice.between((40, 70)))
    dice.fail(stopped + 10, job, FOREVER)


def state_is_lost(dice):
    job, repaired = _outage(dice)
    _bystander(dice, START + dice.between((0, 60)), job)
    dice.add(dice.between((PAGED, repaired + PAGE_SECONDS)), Kind.STATE_LOST, "first", dice.between((5, 60)))


def _first_recovers_early(dice, others_seconds):
    """Let three jobs fail together. Return the one that soon recovers."""
    first, *others = dice.random.sample(_CHECKED, 3)
    dice.add(START, Kind.CHECKS_FAIL, first, dice.between((50, 70)))
    for job in others:
        dice.add(START + dice.between((0, 2)), Kind.CHECKS_FAIL, job, others_seconds)
    return first


def unseen_at_the_update(kinds, dice):
    """Outrider is blind when the update about a recovery is due, and that job fails again."""
    first = _first_recovers_early(dice, FOREVER)
    at = UPDATED - dice.between((50, 70))
    _blind(dice, at, dice.between((80, 100)), *kinds)
    dice.add(at + dice.between((5, 15)), Kind.CRASH, first, dice.between((130, 160)))


def restart_at_the_update(dice):
    """Most jobs of an incident have recovered, and a latecomer waits for the update. It is due while `serve` is away."""
    early, late = dice.random.sample(CACHING, 2)
    joined = PAGED + dice.between((5, 15))
    dice.add(START, Kind.CRASH, "db", dice.between((150, 170)))
    dice.add(joined, Kind.CRASH, early, dice.between((90, 110)))
    dice.add(joined + dice.between((45, 60)), Kind.CRASH, late, FOREVER)
    due = joined + PAGE_SECONDS + UPDATE_SECONDS
    dice.stop_all(due - dice.between((20, 30)), dice.between((50, 70)), dice.one_of(*_STOPS))


def power_cut_at_the_update(dice):
    """`serve` is back just after the servers, and before the clients have reported some relapses."""
    at, seconds = UPDATED - dice.between((50, 70)), dice.between((80, 100))
    for job in dice.random.sample(_CHECKED, 2):
        dice.add(START, Kind.CHECKS_FAIL, job, FOREVER)
    for job in ("billing", "proxy", "wiki", *ON_SPOT):
        dice.add(START, Kind.CRASH, job, dice.between((50, 70)))
        dice.add(at + dice.between((5, 15)), Kind.CRASH, job, seconds + 30)
    dice.add(at, Kind.QUORUM_LOST, seconds=seconds)
    dice.stop_all(at + 5, seconds + dice.between((-2, 1)))


def short_relapse_at_the_end(dice):
    """The last jobs of an incident recover. At that time, the first one fails again, too briefly for a page."""
    seconds = dice.between((120, 150))
    first = _first_recovers_early(dice, seconds)
    dice.add(START + seconds + dice.between((-2, 6)), Kind.CHECKS_FAIL, first, dice.between((20, 24)))


def unseen_relapse_at_the_end(dice):
    """The last jobs of an incident recover. Just before their end, Outrider goes blind, and the first one fails again."""
    seconds = dice.between((140, 170))
    first = _first_recovers_early(dice, seconds)
    at = START + seconds + dice.between((10, 35))
    _blind(dice, at, dice.between((60, 100)), *_STOPS, *_NO_VIEW, Kind.QUORUM_LOST)
    dice.add(at + dice.between((2, 10)), Kind.CRASH, first, dice.between((130, 160)))


def slow_client(dice):
    """The task updates of a job are late at its failure, or at its recovery."""
    job = dice.one_of(*_ALONE)
    dice.add(START + 10, Kind.CRASH, job, dice.one_of(100, 200, FOREVER))
    dice.add(dice.between((1, START), (PAGED + 20, PAGED + 60)), Kind.CLIENT_LAGS, job, dice.between((60, 120)))


# The cluster.


def short_failure_beside_a_wave(dice):
    """A job fails just before the first page of others, which names it. It recovers before it would page itself."""
    late, *others = dice.random.sample(_CHECKED, 3)
    for job in others:
        dice.add(START + dice.between((0, 2)), Kind.CHECKS_FAIL, job, FOREVER)
    dice.add(START + dice.between((18, 24)), Kind.CHECKS_FAIL, late, dice.between((22, 26)))


def cause_recovers_first(dice):
    """A job that needs db stays down for its own reason. Another one joins later."""
    seconds = dice.between((50, 70))
    dice.fail(START, "db", seconds)
    dice.fail(START + 5, dice.one_of(*DEPENDANTS), FOREVER)
    dice.fail(START + dice.between((20, seconds - 10)), dice.one_of(*CACHING), dice.between((100, 330)))


def clients_are_lost(dice):
    names = dice.one_of("edge-1", "store-1", " ".join(SPOT_CLIENTS))
    dice.add(START, dice.one_of(Kind.CLIENTS_DIE, Kind.CLIENTS_DIE, Kind.CLIENTS_CUT), names, dice.between((90, 150)))


def machines_die(dice):
    """The leader shares a machine with a client. Each process then finds the dead clients by its own probes.

    Whether they disagree depends on the phase of their reads, so it has five outages, and a restart after each.
    """
    for number in range(5):
        at = dice.between((30, 60)) + 240 * number
        dice.add(at, Kind.CLIENTS_DIE, "edge-1 store-1", dice.between((70, 90)))
        dice.add(at + dice.between((0, 1.5)), Kind.LEADER_DIES, seconds=20)
        dice.add(at + 170, Kind.SERVE_STOPS, "second", dice.between((2, 8)))


def first_serve_is_away(dice):
    """One of two processes is away for a whole outage, or from the page of a shared incident on."""
    _, repaired = _outage(dice, ("db",))
    kind = dice.one_of(Kind.SERVE_STOPS, Kind.SERVE_CRASHES, Kind.CUT_FROM_NOMAD)
    dice.add(dice.between((1, PAGED + 5)), kind, "first", repaired + 120)


def handover_after_a_split(dice):
    """Both processes page for a job on their own. In its next outage, the first one stops."""
    job, repaired = _outage(dice)
    dice.add(dice.between((1, 10)), Kind.PEERS_SPLIT, seconds=dice.between((45, 60)))
    again = repaired + dice.between((135, 170))
    dice.fail(again, job, FOREVER)
    dice.add(again + dice.between((60, 90)), Kind.SERVE_STOPS, "first", 60)


def peers_are_split(dice):
    _, repaired = _outage(dice, ("db",))
    dice.add(dice.between((1, PAGED)), Kind.PEERS_SPLIT, seconds=dice.between((40, repaired + 40)))


def quorum_and_fall_back(dice):
    """`serve` is away at the start of the outage, in its middle, or at its end."""
    seconds = dice.between((120, 160))
    dice.add(START + 10, Kind.QUORUM_LOST, seconds=seconds)
    kind = dice.one_of(Kind.SERVE_STOPS, Kind.SERVE_CRASHES, Kind.CUT_FROM_ALERTMANAGER)
    dice.stop_all(dice.between((1, 10), (30, seconds)), dice.between((60, 200)), kind)


def restore(dice):
    dice.add(START, Kind.RESTORE, "fresh", dice.between((80, 120)))


def failed_replacement(dice):
    dice.add(START, Kind.BROKEN_DRAIN, DRAINED, 420)
    dice.add(START, Kind.PREVIEW, f"pr-{dice.random.randint(1000, 9999)} breaks", dice.between((150, 250)))


class Scene(NamedTuple):
    draw: Callable
    setups: tuple[Setup, ...] = tuple(Setup)
    routes: tuple[Routes, ...] = (Routes.GENERATED, Routes.GENERATED, Routes.OWN_FOR_TEAM, Routes.OWN)


_NOTIFY, _ONE, _TWO = ((setup,) for setup in Setup)
_GENERATED, _OWN = (Routes.GENERATED,), (Routes.OWN_FOR_TEAM, Routes.OWN)
_MOODS = (Mood.REFUSES, Mood.REFUSES_LINKS, Mood.REDIRECTS, Mood.POINTS_TO_RESULT, Mood.HANGS)

SCENES = (
    Scene(silence_before_the_page, _NOTIFY),
    Scene(silence_after_the_page, _ONE + _TWO),
    Scene(silence_of_a_cause, _NOTIFY),
    Scene(silence_of_a_server),
    Scene(partial(answer, Kind.ACKNOWLEDGE), _ONE + _TWO, _OWN),
    Scene(partial(answer, Kind.QUIET), _ONE + _TWO, _OWN),
    Scene(partial(answer_before_the_end, Kind.ACKNOWLEDGE, 0.3), _ONE + _TWO, _GENERATED),
    Scene(partial(answer_before_the_end, Kind.QUIET, 1.0), _ONE + _TWO, _GENERATED),
    *(Scene(partial(service_fails, mood), _NOTIFY) for mood in _MOODS),
    Scene(partial(service_fails, Mood.IS_DOWN)),
    Scene(partial(alertmanager_is_away, Kind.ALERTMANAGER_CRASHES), _ONE + _TWO),
    Scene(partial(alertmanager_is_away, Kind.ALERTMANAGER_STOPS), _ONE + _TWO),
    Scene(outage_cannot_be_sent, _ONE + _TWO),
    Scene(wrong_clock, _ONE, _GENERATED),
    Scene(restart_at_the_page, _ONE, _GENERATED),
    Scene(unseen_outage, routes=_GENERATED),
    Scene(next_outage_with_a_full_disk, _NOTIFY),
    Scene(state_is_lost),
    Scene(restart_at_the_update, _NOTIFY),
    Scene(partial(unseen_at_the_update, _NO_VIEW), _NOTIFY),
    Scene(partial(unseen_at_the_update, (*_STOPS, *_NO_VIEW, Kind.QUORUM_LOST)), _ONE + _TWO, _GENERATED),
    Scene(power_cut_at_the_update, _NOTIFY),
    Scene(short_relapse_at_the_end, routes=_GENERATED),
    Scene(unseen_relapse_at_the_end, routes=_GENERATED),
    Scene(slow_client),
    Scene(short_failure_beside_a_wave, _NOTIFY),
    Scene(cause_recovers_first, routes=_GENERATED),
    Scene(clients_are_lost),
    Scene(machines_die, _TWO, _GENERATED),
    Scene(first_serve_is_away, _TWO, _GENERATED),
    Scene(handover_after_a_split, _TWO, _GENERATED),
    Scene(peers_are_split, _TWO),
    Scene(quorum_and_fall_back, _ONE + _TWO),
    Scene(restore, routes=_GENERATED),
    Scene(failed_replacement, routes=_GENERATED),
    Scene(partial(answer_before_the_end, Kind.QUIET, 0.0), _ONE + _TWO, _GENERATED),
    Scene(short_relapse_at_the_end, _NOTIFY),
)
"""A known fault hides other faults in its scene, so such a scene needs a twin that does not meet it."""
