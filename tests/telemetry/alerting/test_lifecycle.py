"""Each transition of the state machine of one subject."""

import pytest
from msgspec.structs import replace

from telemetry.alerting.alerts import GONE_SECONDS, JOB_DOWN, RETENTION_SECONDS
from telemetry.alerting.lifecycle import (
    INACTIVE,
    AlertSituation,
    AwaitingRead,
    Due,
    Firing,
    Inactive,
    Opened,
    PeerEnded,
    PeerOpened,
    Pending,
    Recovering,
    Resolved,
    Restored,
    Suspected,
    TimePassed,
    Unmentioned,
    advance,
)
from telemetry.alerting.read_times import READ_TIMEOUT_SECONDS, ReadTimes
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.results import Clear, Finding, Gone

WEB = ("shop", "web", "main")
RECORD = AlertRecord(JOB_DOWN.name, WEB, opened_at=100, number=1)
ENDED = replace(RECORD, ended_at=150, ending=Ending.RECOVERED)


def at(now, gap_seconds=1.0, ended=None, **more):
    return AlertSituation(JOB_DOWN, now, gap_seconds, ended or {}, **more)


def test_a_finding_passes_through_every_state_in_order_before_it_fires():
    read_times = ReadTimes()
    state, states = INACTIVE, []
    for now in range(100, 104):
        read_times.all_read_at = now if now == 103 else 0
        state = advance(state, Finding(WEB), at(now, for_seconds=2, read_times=read_times))
        states.append(type(state))

    assert [Pending, Pending, AwaitingRead, Due] == states
    assert state.is_confirmed
    assert Firing(RECORD) == advance(state, Opened(RECORD), at(103))


def test_a_page_is_due_without_a_read_if_nomad_does_not_answer():
    waiting = advance(INACTIVE, Finding(WEB), at(100, read_times=ReadTimes()))

    due = advance(waiting, Finding(WEB), at(100 + READ_TIMEOUT_SECONDS, read_times=ReadTimes()))

    assert (Due, False) == (type(due), due.is_confirmed)


def test_a_suspected_subject_runs_its_timer_but_is_not_due():
    suspected = advance(INACTIVE, Finding(WEB, may_open=False), at(100, for_seconds=5))
    suspected = advance(suspected, Finding(WEB, may_open=False), at(105, for_seconds=5))

    assert isinstance(suspected, Suspected)
    assert isinstance(advance(suspected, Finding(WEB), at(106, for_seconds=5)), Due)


@pytest.mark.parametrize("event", [Unmentioned(), Clear(WEB), Gone(WEB)], ids=repr)
def test_a_pending_subject_without_a_finding_becomes_inactive(event):
    pending = advance(INACTIVE, Finding(WEB), at(100, for_seconds=5))

    assert isinstance(advance(pending, event, at(101, for_seconds=5)), Inactive)


@pytest.mark.parametrize(("now", "since"), [(160, 80), (161, 161)])
def test_a_restart_continues_the_timer_only_if_it_took_no_longer_than_the_for(now, since):
    state = advance(Restored(since=80, seen_at=100), Finding(WEB), at(now, for_seconds=60))

    assert since == state.timer.since


@pytest.mark.parametrize("event", [Unmentioned(), Finding(WEB, may_open=False), Gone(WEB)])
def test_a_result_other_than_clear_leaves_the_record_open_and_unconfirmed(event):
    state = advance(Firing(RECORD), event, at(200))

    assert (Firing, 200) == (type(state), state.record.unknown_since)


def test_a_recovery_waits_for_a_read_that_began_after_it():
    read_times = ReadTimes(all_read_at=199)
    recovering = advance(Firing(RECORD), Clear(WEB), at(200, read_times=read_times))
    assert isinstance(advance(recovering, Clear(WEB), at(900, read_times=read_times)), Recovering)

    read_times.all_read_at = 200

    assert Ending.RECOVERED is advance(recovering, Clear(WEB), at(201, read_times=read_times)).record.ending


def test_a_finding_restarts_the_recovery_of_a_flapping_subject():
    state = Firing(replace(RECORD, is_flapping=True))
    for now, event in ((200, Clear(WEB)), (250, Finding(WEB)), (251, Clear(WEB)), (310, Clear(WEB))):
        state = advance(state, event, at(now, steady_seconds=60))

    assert isinstance(state, Recovering)
    assert isinstance(advance(state, Clear(WEB), at(311, steady_seconds=60)), Resolved)


@pytest.mark.parametrize(("event", "seconds"), [(Gone(WEB), GONE_SECONDS), (Unmentioned(), RETENTION_SECONDS)])
def test_an_unconfirmed_record_expires_after_its_time_limit(event, seconds):
    state = advance(Firing(RECORD), event, at(200))

    assert state == advance(state, TimePassed(may_expire=True), at(199 + seconds))
    assert state == advance(state, TimePassed(may_expire=False), at(200 + seconds))
    assert Ending.EXPIRED is advance(state, TimePassed(may_expire=True), at(200 + seconds)).record.ending


@pytest.mark.parametrize(
    ("unknown_since", "is_reopened", "expected"), [(0, False, Firing), (120, False, Resolved), (0, True, Resolved)]
)
def test_a_peer_ends_a_record_only_if_it_is_unconfirmed_or_the_peer_has_reopened_it(
    unknown_since, is_reopened, expected
):
    state = Firing(replace(RECORD, unknown_since=unknown_since))

    assert isinstance(advance(state, PeerEnded(ENDED, is_reopened), at(160)), expected)


def test_the_record_of_a_peer_is_adopted_as_unknown_unless_its_outage_has_ended_here():
    assert Firing(replace(RECORD, unknown_since=160), is_adopted=True) == advance(INACTIVE, PeerOpened(RECORD), at(160))
    assert INACTIVE == advance(INACTIVE, PeerOpened(RECORD), at(160, ended={WEB: ENDED}))


@pytest.mark.parametrize("opened_at", [99, 101])
@pytest.mark.parametrize(("mine", "theirs"), [(0, 120), (120, 0)])
def test_the_record_of_the_deciding_process_replaces_the_own_one_but_not_its_health(opened_at, mine, theirs):
    copied = replace(RECORD, opened_at=opened_at, number=2, unknown_since=theirs)

    state = advance(Firing(replace(RECORD, unknown_since=mine)), PeerOpened(copied), at(160))

    assert replace(copied, unknown_since=mine) == state.record
