"""A restart of `serve` delays a warning about a job no more than any other gap of that length (drill seed 727795)."""

from dataclasses import replace

import pytest

from telemetry.exporting.state.board import Board
from telemetry.exporting.state.memory import Memory, decoded, encoded
from telemetry.exporting.state.merging import merged
from telemetry.exporting.state.settings import ExporterSettings
from telemetry.judging import alerts
from telemetry.judging.book import Wait
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Finding
from telemetry.scrape.description import Target

ALERT = alerts.SYSTEM_MISSING
MISSING = Finding(("default", "shipper", "main"))


def restarted(ledger):
    memory = decoded(encoded(Memory(ledger.records(), waits=ledger.waits())))
    memory = merged(memory, Memory())
    return Ledger(memory.records, memory.waits)


def opened_at(*lives, healthy=()):
    """Return when the warning opens. Each of *lives* has the seconds in which one process judges."""
    ledger = Ledger()
    for life in lives:
        ledger = restarted(ledger)
        for now in life:
            ledger.judge({ALERT: [] if now in healthy else [MISSING]}, now)
            if ledger.open(ALERT):
                return now
    return None


@pytest.mark.parametrize(
    ("lives", "expected"),
    [
        ([range(302, 362), range(374, 417), range(426, 466)], 374),
        ([range(300, 320), range(325, 340), range(345, 400)], 360),
        ([range(300, 320), (), range(340, 400)], 360),
        ([range(300, 320), range(390, 500)], 450),
    ],
    ids=["just before it is due", "twice", "blind in between", "away for longer than the wait"],
)
def test_the_wait_goes_on_after_a_restart(lives, expected):
    assert expected == opened_at(*lives)


def test_the_wait_begins_again_if_the_new_process_sees_a_healthy_job():
    assert 391 == opened_at(range(300, 320), range(330, 500), healthy={330})


def test_a_wait_does_not_change_the_state_file_every_second():
    ledger = Ledger()
    states = set()

    for now in range(300, 330):
        ledger.judge({ALERT: [MISSING]}, now)
        states.add(tuple(ledger.waits()))

    assert 3 == len(states)


def test_the_board_stores_the_waits_and_takes_them_back():
    settings = ExporterSettings(servers=(Target(name="s1", address="s1.invalid:4646"),))
    board = Board(settings, 0.0)
    board.ledger.judge({ALERT: [MISSING]}, 300)

    successor = Board(replace(settings, memory=board.memory()), 0.0)

    assert [Wait(ALERT.name, MISSING.subject, 300, 300)] == successor.ledger.waits()
