"""An open page in the outbox or the notifications of releases 0.5.0 and 0.6.0 goes on, and ends once.

Each release's `tests/compose/delivery/world.py` and `tests/compose/notify/world.py` wrote the files, 30 s after the
job `web` went down. The service `phone` had refused the page. In `answered.json` it had accepted the page, a person
had acknowledged it, and the job `importer` was silenced for an hour.

The files `shared-*.json` are from `shared_story` in the worlds of 0.6.0. The first of two Alertmanagers, and `phone`,
did not answer in its last 15 s. `shared-posts.json` has the requests that this Alertmanager had accepted.
"""

import json
import subprocess
import sys
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import msgspec
import pytest

from compose.alertmanager.api import PostedAlert
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.watching.state import saved_state
from tests.compose.delivery.world import World
from tests.compose.notify import world as notify
from tests.unpacking import check_out

RELEASES = ["d8d04147", "90deab4c"]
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
    world.file = stored(release, "notifications.json")

    world.restart().down("web").wait(60).up("web").wait(60)

    assert (["CRITICAL", "resolved"], ["resolved"]) == (world.phone.states, world.chat.states)


def test_a_stored_acknowledgement_silence_and_link_still_apply():
    world = notify.World()
    world.now += 30
    world.file = stored("90deab4c", "answered.json")
    [page] = json.loads(world.file)["open_groups"].values()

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


def shared_records():
    return saved_state.decoded(stored("90deab4c", "shared-checks.json")).records


def test_a_stored_outbox_continues_its_shared_incident():
    world = World(alertmanagers=2)
    world.serve.is_running = False
    posts = msgspec.json.decode(stored("90deab4c", "shared-posts.json"), type=list[tuple[float, list[PostedAlert]]])
    step = world.alertmanager.model.step

    def replay():
        world.alertmanager.post_alerts([alert for at, alerts in posts if at == world.now for alert in alerts])
        step()

    world.alertmanager.model.step = replay
    assert ["web/", "a b c/", "b c d/a"] == shared_story(world).got()

    world.serve.start(file=stored("90deab4c", "shared-outbox.json"), records=shared_records())

    assert ["/web"] == world.wait(15).got()[3:]
    assert ["/web", "c d e/b"] == world.wait(600).got()[3:]
    assert ["/web", "c d e/b", "/c d e"] == world.up(*"cde").wait(30).got()[3:]
    assert 2 == len({each.group for each in world.alertmanager.notifications})


def test_stored_notifications_continue_their_shared_incident():
    world = shared_story(notify.World())
    world.phone.got, world.chat.got = [], []
    world.file, world.saved_records = stored("90deab4c", "shared-notifications.json"), shared_records()
    [page] = json.loads(world.file)["open_groups"].values()

    assert ["RESOLVED: web works again"] == [each.title for each in world.restart().wait(15).phone.got]
    assert [] == world.chat.got
    world.wait(600).up(*"cde").wait(30)

    update, end = world.chat.got
    assert ("CRITICAL: c, d and e are down", "RESOLVED: c, d and e work again") == (update.title, end.title)
    assert {"New: e", "Over: b"} <= set(update.lines)
    assert tuple(page["keys"]) == update.keys == end.keys
    assert world.chat.got == world.phone.got[1:]


# These scripts run in the code of 0.6.0, with its worlds. Its `serve` reads the files in the same way.
_ROLLED_BACK = """
import sys
from pathlib import Path
import msgspec
from compose.alertmanager.api import PostedAlert
from compose.serve.damaged_state import read_state
from compose.serve.notify import notifications
from compose.serve.outbox import entries
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.watching.state import saved_state
from tests.compose.delivery import world as direct
from tests.compose.notify import world as notify

folder = Path(sys.argv[1])

def records():
    return read_state(folder / "checks.json", saved_state.decoded, "the records").records
"""
_WITH_STAMPS = """
world = direct.World()
world.serve.is_running = False
world.wait(60).alertmanager.post_alerts(msgspec.json.decode((folder / "alerts.json").read_bytes(), type=list[PostedAlert]))
world.serve.start(keeps_state=False)
world.serve.can_see = False
print(*sorted(job for _, job, _ in world.wait(30).serve.region_state.alert_store.open(JOB_DOWN)))
world.serve.can_see = True
print(*sorted(world.down("web").up("web").wait(60).got()), sep=",")
"""
_WITH_OUTBOX = """
world = direct.World().wait(60).down("web")
stored = read_state(folder / "outbox.json", entries.decoded, "the sent alerts") or ()
world.serve.outbox.entries = {entries.fingerprint_of(entry.labels): entry for entry in stored}
world.serve.region_state.alert_store.records = records
world.serve.start()
print(*world.wait(30).up("web").wait(30).got())
"""
_WITH_NOTIFICATIONS = """
world = notify.World().wait(60).down("web")
stored = read_state(folder / "notifications.json", notifications.decoded, "the notifications")
world.file, world.saved_records = notifications.encoded(stored) if stored else b"", records()
print(*world.restart().wait(30).up("web").wait(30).phone.states)
"""


@pytest.fixture(scope="module")
def former_code(tmp_path_factory):
    folder = tmp_path_factory.mktemp("0.6.0")
    check_out("90deab4c", folder)
    return folder


def rolled_back(code, script, folder):
    done = subprocess.run(
        [sys.executable, "-c", _ROLLED_BACK + script, folder], cwd=code, capture_output=True, text=True, check=False
    )
    assert 0 == done.returncode, done.stderr
    return done.stdout.splitlines()


def saved_records(region_state):
    return saved_state.encoded(saved_state.SavedState(region_state.alert_store.records()))


@pytest.mark.slow
def test_release_0_6_0_takes_over_the_alerts_from_their_stamps(former_code, tmp_path):
    world = World().down("web").wait(30).down("a", "b", cause=DRIVER).down("c", cause=DRIVER, extra_for_seconds=20)
    (tmp_path / "alerts.json").write_bytes(msgspec.json.encode(world.wait(30).alertmanager.firing()))

    assert ["a b web", "/a b,/web,a b/,web/"] == rolled_back(former_code, _WITH_STAMPS, tmp_path)


@pytest.mark.slow
def test_release_0_6_0_pages_an_open_outage_with_the_present_outbox(former_code, tmp_path):
    serve = World().down("web").wait(60).serve
    (tmp_path / "outbox.json").write_bytes(serve.saved())
    (tmp_path / "checks.json").write_bytes(saved_records(serve.region_state))

    assert ["web/ /web"] == rolled_back(former_code, _WITH_OUTBOX, tmp_path)


@pytest.mark.slow
def test_release_0_6_0_pages_an_open_outage_with_the_present_notifications(former_code, tmp_path):
    world = notify.World().down("web").wait(60).stop()
    (tmp_path / "notifications.json").write_bytes(world.file)
    (tmp_path / "checks.json").write_bytes(saved_records(world.region_state))

    assert ["CRITICAL resolved"] == rolled_back(former_code, _WITH_NOTIFICATIONS, tmp_path)
