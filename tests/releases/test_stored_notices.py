"""Release 0.7.0 stored a notice as NomadJobDown with an empty group. It is not sent again, and it gets its end.

That release's `tests/telemetry/recovery/world.py` wrote the files `unseen-*.json`, in the scene of `after_the_outage`.
`serve` stopped just after the first message about `api` and `web`. `unseen-posts.json` has the alerts that it had posted.
"""

from contextlib import contextmanager

import msgspec
import pytest

from compose.alertmanager_api.api import PostedAlert
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.evidence.tallies import record_id
from telemetry.watching.state import saved_state
from tests.releases.test_stored_delivery import stored
from tests.telemetry.recovery.test_missed_outages import all_titles, crash_unseen, serving
from tests.telemetry.recovery.world import Delivery, living

END = "RESOLVED: (late, now over) shop/api and shop/web were down"
KEYS = [("NomadJobWasDown", ("shop", "api")), ("NomadJobWasDown", ("shop", "web"))]
SENT_AFTER_SECONDS = 25


def file(name):
    return stored("67a2f9de", f"unseen-{name}.json")


@contextmanager
def after_the_outage(delivery):
    """Yield the world at the time of the files. Its `serve` is stopped, with a state from before the outage."""

    def stop_for_good(world):
        world.first.stop()
        return lambda: None

    with living(0, delivery) as world:
        world.run(20)
        crash_unseen(world, serving(world, "api", "web"), stop_for_good)
        world.run(SENT_AFTER_SECONDS)
        yield world


def start(world, delivery_file):
    world.first.state, world.first._delivery_file = file("checks"), delivery_file
    world.first.start()


def test_the_state_of_a_file_or_a_peer_has_the_notices():
    assert KEYS == [record.key for record in saved_state.decoded(file("checks")).records]


@pytest.mark.slow
@pytest.mark.parametrize("delivery", [Delivery.NOTIFY, Delivery.DIRECT], ids=lambda each: each.value)
def test_the_stored_state_alone_prevents_a_second_notice(delivery):
    with after_the_outage(delivery) as world:
        start(world, b"")
        world.run(200)

        assert [] == all_titles(world)


@pytest.mark.slow
def test_a_stored_notice_that_fires_in_alertmanager_gets_its_end():
    with after_the_outage(Delivery.DIRECT) as world:
        world.alertmanager.post_alerts(msgspec.json.decode(file("posts"), type=list[PostedAlert]))
        assert world.run_until(lambda: len(world.person.open_alerts()) == 2, 60)
        before = all_titles(world)

        start(world, file("outbox"))
        world.run(200)

        assert [*before, END] == all_titles(world)
        assert [] == world.person.open_alerts()


@pytest.mark.slow
def test_a_stored_notice_of_notify_gets_its_end():
    with after_the_outage(Delivery.NOTIFY) as world:
        start(world, file("notifications"))
        [key] = world.first.delivery.table.incidents
        world.run(200)

        assert [END] == all_titles(world)
        assert [key] == [message.key for message in world.person.received]
        assert {} == world.first.delivery.table.incidents


def test_the_stored_history_keeps_a_notice_with_its_messages(tmp_path):
    (tmp_path / "incidents.json").write_bytes(file("incidents"))
    history = IncidentHistory(tmp_path / "incidents.json")

    [incident] = history.incidents(saved_state.decoded(file("checks")).records)

    assert KEYS == [record.key for record in incident.records]
    assert ["first"] == [exchange.kind for exchange in history.exchanges(incident.records)]
    assert 1 == history.tallies[record_id(incident.first)].messages
