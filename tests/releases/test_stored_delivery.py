"""An open page in the outbox or the notifications of a release goes on, and ends once.

Each release's `tests/compose/delivery/world.py` and `tests/compose/notify/world.py` wrote the files, 30 s after the
job `web` went down. The service `phone` had refused the page. In `answered.json` it had accepted the page, a person
had acknowledged it, and the job `importer` was silenced for an hour.

The files `shared-*.json` are from `shared_story` in the same worlds. The first of two Alertmanagers, and `phone`,
did not answer in its last 15 s. `shared-posts.json` has the requests that this Alertmanager had accepted.

`link.json` is the query of the signed link in `linked-outbox.json`. Each line of `*-additions.jsonl` is a file that the
release encoded, and together they have its optional fields. The keys and signatures are counted up from 1.
"""

import json
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import msgspec
import pytest

from compose.alertmanager_api.api import PostedAlert
from compose.install.standalone.roster import read_roster
from compose.serve.alertmanager import stored as outbox
from compose.serve.notify import stored as notifications
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.watching.state import saved_state
from tests.compose.delivery.test_acknowledging import SIGNED
from tests.compose.delivery.world import TURN, World
from tests.compose.notify import world as notify

RELEASES = ["d8d04147", "90deab4c", "67a2f9de"]
WITH_ANSWERS = ["90deab4c", "67a2f9de"]
UNUSED = {"sent_as", "silenced_until", "is_forgotten", "is_only_named", "is_for_team", "after_late"}
"""These fields, and what Alertmanager was told, served only to steer its messages."""
DRIVER = Cause(CauseKind.DRIVER, "docker")


def stored(release, name):
    return (Path(__file__).with_name(release) / "delivery" / name).read_bytes()


@pytest.mark.parametrize("release", RELEASES)
def test_a_stored_outbox_keeps_its_page(release):
    world = World().down("web").wait(30)
    world.serve.start(file=stored(release, "outbox.json"))

    assert ["web/"] == world.wait(100).got()
    assert ["web/", "/web"] == world.up("web").wait(30).got()


@pytest.mark.parametrize("release", RELEASES)
def test_stored_notifications_go_only_to_the_service_that_lacks_them(release):
    world = notify.World()
    world.now += 30
    world.upgrade(stored(release, "notifications.json"))

    world.restart().down("web").wait(60).up("web").wait(60)

    assert (["CRITICAL", "resolved"], ["resolved"]) == (world.phone.states, world.chat.states)


def open_page(file):
    """Return the page of the only open incident in a file of `--notify`, as JSON."""
    content = json.loads(file)
    if content["version"] == 1:
        [page] = content["open_groups"].values()
    else:
        [page] = (link["told"] for link in content["links"].values() if not link.get("end"))
    return page


def test_a_signed_link_of_a_stored_outbox_still_opens():
    world = World(text=SIGNED).wait(10).down("web").wait(20)
    world.serve.start(file=stored("67a2f9de", "linked-outbox.json"))

    incident = world.wait(5).serve.answers.of_link(json.loads(stored("67a2f9de", "link.json")))

    assert "CRITICAL: web is down" == incident.notified.told.title


@pytest.mark.parametrize("release", WITH_ANSWERS)
def test_a_stored_acknowledgement_silence_and_link_still_apply(release):
    world = notify.World()
    world.now += 30
    world.upgrade(stored(release, "answered.json"))
    page = open_page(world.file)

    world.restart().down("web").wait(200, step=10).down("importer").wait(1_800, step=10)

    incident = world.notifier.answers.of_link(dict(parse_qsl(urlsplit(page["link"]).query)))
    assert ("ada", []) == (incident.acknowledgement.person, world.phone.got)
    assert ["resolved", "CRITICAL"] == world.up("web").wait(1_600, step=10).phone.states


def test_a_page_of_release_0_5_0_gets_no_early_repeat():
    world = notify.World()
    began_at = world.now
    world.now += 30
    world.file = stored("d8d04147", "notifications.json")

    world.restart().down("web").wait(5 * 3_600, step=20)

    assert [240] == [round((at - began_at) / 60) for at in world.chat.times]


def shared_story(world):
    """An update has called a over. The end of b and the start of e wait for the next one. The end of web is unsent."""
    world.down("web").wait(30).down(*"abc", cause=DRIVER).wait(10).down("d", cause=DRIVER).up("a").wait(50)
    return world.up("b").down("e", cause=DRIVER).wait(15).up("web").wait(15)


def shared_records(release):
    return saved_state.decoded(stored(release, "shared-checks.json")).records


@pytest.mark.parametrize("release", WITH_ANSWERS)
def test_a_stored_outbox_continues_its_shared_incident(release):
    world = World(alertmanagers=2)
    world.serve.is_running = False
    posts = msgspec.json.decode(stored(release, "shared-posts.json"), type=list[tuple[float, list[PostedAlert]]])
    step = world.alertmanager.model.step

    def replay():
        world.alertmanager.post_alerts([alert for at, alerts in posts if at == world.now for alert in alerts])
        step()

    world.alertmanager.model.step = replay
    assert ["web/", "a b c/", "b c d/a"] == shared_story(world).got()

    world.serve.start(file=stored(release, "shared-outbox.json"), records=shared_records(release))

    end, *joins, update = sorted(world.wait(600).got()[3:])
    assert ("/web", "c d e/b") == (end, update)
    assert joins in ([], ["b c d e/"])
    assert "/c d e" == world.up(*"cde").wait(TURN).got()[-1]
    assert 2 == len({each.group for each in world.alertmanager.notifications})


@pytest.mark.parametrize("release", WITH_ANSWERS)
def test_stored_notifications_continue_their_shared_incident(release):
    world = shared_story(notify.World())
    world.phone.got, world.chat.got = [], []
    world.upgrade(stored(release, "shared-notifications.json"))
    world.saved_records = shared_records(release)
    page = open_page(world.file)

    assert ["RESOLVED: web works again"] == [each.title for each in world.restart().wait(15).phone.got]
    assert [] == world.chat.got
    world.wait(600).up(*"cde").wait(30)

    update, end = world.chat.got
    assert ("CRITICAL: c, d and e are down", "RESOLVED: c, d and e work again") == (update.title, end.title)
    assert {"New: e", "Over: b"} <= set(update.lines)
    assert tuple(page["keys"]) == update.keys == end.keys
    assert world.chat.got == world.phone.got[1:]


def values_in(stored, place=()):
    """Yield each value of the JSON *stored* with its place. A list can be a set, so its items have no number."""
    if isinstance(stored, dict):
        for key, value in stored.items():
            yield from values_in(value, (*place, key))
    elif isinstance(stored, list):
        for value in stored:
            yield from values_in(value, place)
    else:
        yield place, stored


@pytest.mark.parametrize(
    ("name", "written_again"),
    [
        ("outbox", lambda file: outbox.encoded(*outbox.decoded_with_links(file))),
        ("notifications", lambda file: notifications.encoded(notifications.decoded(file))),
    ],
)
def test_no_optional_field_of_a_stored_file_is_lost(name, written_again):
    for file in stored("67a2f9de", f"{name}-additions.jsonl").splitlines():
        lost = set(values_in(json.loads(file))) - set(values_in(json.loads(written_again(file))))
        lost.remove((("version",), 2))

        assert set() == {(path, value) for path, value in lost if path[-1] not in UNUSED and "alertmanager" not in path}


def test_the_stored_servers_open_whole():
    folder = Path(__file__).with_name("d8d04147")
    stored = json.loads((folder / "servers.json").read_bytes())
    del stored["version"]

    assert stored | {"federated": []} == json.loads(msgspec.json.encode(read_roster(folder)))
