"""An open page in the outbox or the notifications of release 0.5.0 goes on, and ends once.

That release's `tests/compose/delivery/world.py` and `tests/compose/notify/world.py` wrote the files, 30 s after the
job `web` went down. The service `phone` had refused the page.
"""

from pathlib import Path

from compose.serve.outbox import entries
from tests.compose.delivery.world import World
from tests.compose.notify import world as notify

FOLDER = Path(__file__).with_name("d8d04147") / "delivery"


def test_a_stored_outbox_keeps_its_page():
    world = World().down("web").wait(30)
    [entry] = entries.decoded((FOLDER / "outbox.json").read_bytes())
    world.serve.outbox.entries = {entries.fingerprint_of(entry.labels): entry}
    world.serve.start()

    assert ["web/"] == world.wait(100).got()
    assert ["web/", "/web"] == world.up("web").wait(30).got()


def test_stored_notifications_go_only_to_the_service_that_lacks_them():
    world = notify.World()
    world.now += 30
    world.file = (FOLDER / "notifications.json").read_bytes()

    world.restart().down("web").wait(60).up("web").wait(60)

    assert (["CRITICAL", "resolved"], ["resolved"]) == (world.phone.states, world.chat.states)
