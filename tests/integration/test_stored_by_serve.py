"""What each release's `serve` and exporter stored opens whole. `tests/releases/stored_by_serve.py` records it.

Today's `serve` runs on a copy, two minutes after the recording by its clock. Nomad gives its recorded answers.
"""

import json
import shutil
import sqlite3
import subprocess
import sys
import time
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.harness.waiting import wait_until
from tests.releases.stored_by_serve import AGENT_HOST, NAMESPACE, watching
from tests.telemetry.watching.fake_nomad import FakeNomad

pytestmark = pytest.mark.slow

RELEASES = sorted(path.parent for path in Path(__file__).parents[1].glob("releases/*/nomad.json"))
WITH_EXPORTER = [release for release in RELEASES if (release / "exporter.json").exists()]
AWAY_SECONDS = 120
PAGED = {"check-fails", "crashed", "unreplaced"}

_SHIFTED = """\
import time
wall, wall_ns = time.time, time.time_ns
time.time, time.time_ns = lambda: wall() - {0}, lambda: wall_ns() - {0} * 10**9
from compose.cli import main
main()
"""


@contextmanager
def restarted(release, folder, failing=(), *, stored_by="serve"):
    """Run today's `serve` on a copy of what *release* stored. Nomad answers the *failing* paths with an error."""
    shutil.copytree(release, folder, dirs_exist_ok=True)
    if stored_by == "exporter":
        shutil.rmtree(folder / "serve")
        (folder / "serve").mkdir()
        shutil.copy(release / "exporter.json", folder / "serve/checks@production@global.json")
    recorded = json.loads((release / "nomad.json").read_text())
    command = (sys.executable, "-c", _SHIFTED.format(int(time.time() - recorded["at"] - AWAY_SECONDS)))
    with closing(FakeNomad("s1", leads=True)) as nomad:
        nomad.events = []
        nomad.lists |= recorded["lists"]
        nomad.answers = {path: (status, body.encode()) for path, (status, body) in recorded["answers"].items()}
        # No release asked for the uptime, so no recording has it.
        host = {"Timestamp": int(recorded["at"] * 1e9), "Uptime": 86_400}
        nomad.answers["/v1/client/stats"] = 200, json.dumps(host).encode()
        nomad.answers |= dict.fromkeys(failing, (500, b"No cluster leader"))
        with watching(command, nomad.target.address, folder) as watcher:
            yield SimpleNamespace(
                release=release, watcher=watcher, nomad=nomad, command=command, pages=recorded["pages"][stored_by]
            )


@pytest.fixture(scope="module", params=RELEASES, ids=lambda path: path.name)
def serve(request, tmp_path_factory):
    """`outrider serve` after the upgrade."""
    with restarted(request.param, tmp_path_factory.mktemp("serve")) as running:
        yield running


def assert_pages_go_on(running):
    """The three stored pages are open at once, sooner than a new page could fire. No other job has a page."""
    watcher = running.watcher
    wait_until(lambda: "never-worked" in watcher.jobs("outrider_job_service_failing")[0], 20, "the checks are read")
    _, pages = wait_until(lambda: len(found := watcher.pages()) >= len(PAGED) and found, 5, "the pages")

    assert PAGED == pages.keys() == running.pages.keys()
    assert 1 == watcher.jobs("outrider_job_running")[0]["healthy"]
    # Neither the files nor Nomad keep the start of the third page.
    for job in ("check-fails", "crashed"):
        assert running.pages[job] == pytest.approx(pages[job], abs=1), job


def test_the_open_pages_of_serve_stay_open_with_the_same_start(serve):
    """Only the state shows that `check-fails` and `unreplaced` have ever worked."""
    assert_pages_go_on(serve)


@pytest.mark.parametrize("release", WITH_EXPORTER, ids=lambda path: path.name)
def test_the_open_pages_of_the_exporter_stay_open_with_the_same_start(release, tmp_path):
    """Its state file has the format of `checks@CLUSTER@REGION.json`."""
    with restarted(release, tmp_path, stored_by="exporter") as running:
        assert_pages_go_on(running)


@pytest.mark.parametrize("alert", ["NomadJobDown", "NomadBatchJobFailed"])
def test_the_stored_records_keep_their_labels(serve, alert):
    """Other labels would page again."""
    state = json.loads(next(serve.release.glob("serve/checks@*")).read_text())
    if "records" not in state:
        pytest.skip("this release stores no records")
    assert_pages_go_on(serve)

    def labels(records):
        return {
            (each["subject"][1], each.get("incident", ""), each["about"]) for each in records if each["alert"] == alert
        }

    assert labels(state["records"]) == labels(serve.watcher.get("/state").json()["records"])


@pytest.mark.parametrize(
    ("job", "facts"),
    [
        ("purged", ["code 3", "cannot reach the database"]),
        ("report", ["code 7", "no rows"]),
        ("unplaced", ["No matching client"]),
    ],
)
def test_why_names_the_failures_that_nomad_has_forgotten(serve, job, facts):
    """A crash with its stderr, a failed run of a batch job, and a failed placement."""
    options = ("--address", serve.nomad.url, "--history", serve.watcher.url, "--namespace", NAMESPACE)

    done = subprocess.run([*serve.command, "why", *options, job], capture_output=True, text=True, check=False)

    assert facts == [fact for fact in facts if fact in done.stdout], done.stdout + done.stderr


@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)
def test_the_stored_clients_stay_targets_while_nomad_cannot_list_them(release, tmp_path):
    """Prometheus would stop scraping them during an outage."""
    with restarted(release, tmp_path, failing=["/v1/nodes"]) as running:
        _, answer = wait_until(lambda: running.watcher.get("/targets?role=client"), 10, "the list")

    assert [AGENT_HOST] == [target.partition(":")[0] for group in answer.json() for target in group["targets"]]


def test_every_stored_job_run_and_outage_outlasts_the_first_write(tmp_path):
    def rows(folder):
        queries = (
            "SELECT max(stop) FROM seen",
            "SELECT id, namespace, job, first_seen FROM jobs",
            "SELECT job, launched_at, result FROM runs",
            "SELECT job, task_group, kind, start FROM stretches",
        )
        with closing(sqlite3.connect(folder / "serve/history@production@global.sqlite")) as database:
            return [set(database.execute(query)) for query in queries]

    release = next(path for path in RELEASES if path.name == "2e06d74f")
    last_write, *stored = rows(shutil.copytree(release, tmp_path / "before"))
    with restarted(release, tmp_path / "after"):
        wait_until(lambda: rows(tmp_path / "after")[0] != last_write, 60, "a write")

    _, *kept = rows(tmp_path / "after")
    assert all(stored)
    assert stored == [before & after for before, after in zip(stored, kept, strict=True)]
