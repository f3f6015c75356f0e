"""Each figure, from Nomad's response to the open alert. A new figure needs two rows in `RESPONSES`."""

import json
from contextlib import closing

import pytest

from telemetry.alerting import alerts
from telemetry.cluster import figures
from telemetry.watching.polling.conditions import KEPT_SECONDS, ConditionsReader
from tests.telemetry.watching.fake_nomad import FakeNomad

RESPONSES = [
    (alerts.BROKER_PAUSED, {"SchedulerConfig": {"PauseEvalBroker": True}}, "`PauseEvalBroker` set"),
    (alerts.BROKER_PAUSED, {"SchedulerConfig": {"PauseEvalBroker": False}}, ""),
    (alerts.BROKER_PAUSED, {"SchedulerConfig": None}, ""),
]
"""An alert, a response, and a part of the cause. The cause is empty if the alert must stay silent."""


def causes_after(world, server, alert, answer):
    """Return the causes of the open alerts, after Nomad has given *answer* for longer than every wait."""
    server.answers = {each.source.path: answer for each in figures.FIGURES if each.alert is alert}
    with closing(ConditionsReader(world.read_all().settings, world.reading)) as reader:
        for second in range(int(alert.for_seconds + 2 * KEPT_SECONDS)):
            if second % (KEPT_SECONDS / 2) == 0:
                reader.step()
            world.region_state.evaluate(world.clock.monotonic(), world.clock.wall())
            world.clock.advance(1)
    return " ".join(each.cause for each in world.region_state.alert_store.open(alert).values())


@pytest.mark.parametrize(("alert", "body", "cause"), RESPONSES)
def test_only_a_response_opens_or_ends_an_alert(make, alert, body, cause):
    """An error in between changes nothing."""
    server = FakeNomad("s1", leads=True)
    world = make(server, timeout_seconds=30.0)
    healthy = next(each for its, each, text in RESPONSES if its is alert and not text)

    answers = (200, json.dumps(body).encode()), (500, b"no leader"), (200, json.dumps(healthy).encode())
    first, unread, last = (causes_after(world, server, alert, each) for each in answers)

    assert cause in first if cause else not first
    assert (first, "") == (unread, last)


def test_every_figure_has_a_faulty_and_a_healthy_response():
    """Add the missing rows to `RESPONSES`."""
    wanted = {(each.alert.name, is_faulty) for each in figures.FIGURES for is_faulty in (True, False)}

    assert wanted == {(alert.name, bool(cause)) for alert, _, cause in RESPONSES}
