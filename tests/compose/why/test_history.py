"""The history of `outrider serve`: its bounds, its file in trouble, and who may read it."""

import json
import sqlite3
import stat
import threading
from contextlib import ExitStack, closing

import msgspec
import pytest
import requests

from compose.install.builder.serve_files import POLICY_FILE, serve_files
from compose.serve.http.server import ServePort
from compose.serve.queries.history import HIDDEN_CAUSE, REQUESTS_MAX
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import CANNOT_RESTART
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import AlertRecord
from telemetry.apis.nomad_api import ApiSettings
from telemetry.history.job_history import SLOW_SECONDS, HistoryProblem
from telemetry.history.records import KEPT_SECONDS
from telemetry.history.store import ROWS_EACH_MAX, HistoryStore, StoreError
from telemetry.shared.clock import ManualClock
from telemetry.shared.formats import Format
from tests.compose.why.bodies import NOW, allocation, crash, event, unplaced
from tests.harness.waiting import wait_until
from tests.telemetry.watching.fake_nomad import FakeNomad

FAILED = allocation(100, crash(99, 50))


@pytest.fixture
def store(tmp_path):
    return HistoryStore(tmp_path / "history.sqlite")


def test_events_that_nomad_has_overwritten_stay(store):
    """They are there in any order of arrival, for seven days, in a file that only its owner reads."""
    early = allocation(100, crash(99, 50), changed=50)
    late = msgspec.structs.replace(allocation(40, crash(39, 10), changed=10), ID=early.ID)

    store.save([late, early, unplaced(5)], NOW)

    history = HistoryStore(store.path).read("prod", "web", NOW + KEPT_SECONDS - 60)
    assert (8, 1) == (len(history.allocations[0].TaskStates["app"].Events), len(history.evaluations))
    assert 0o600 == stat.S_IMODE(store.path.stat().st_mode)
    store.save([early], NOW + KEPT_SECONDS + 1)
    assert [] == store.read("prod", "web", NOW).allocations


def test_a_job_has_its_runs_and_nothing_of_another_job(store):
    """Neither of a job with a longer name, nor of another namespace."""
    names = ["web", "web/periodic-1", "web/dispatch-x-1", "web2", "web/api"]
    store.save([allocation(100 + at, crash(99, 50), job=name) for at, name in enumerate(names)], NOW)

    assert set(names[:3]) == {each.JobID for each in store.read("prod", "web", NOW).allocations}
    assert [[], []] == [store.read(*place, NOW).allocations for place in (("*", "web"), ("prod", "%"))]


def test_the_file_is_bounded_and_the_oldest_records_go_first(store):
    """One job has a limit of its own."""
    store.save([allocation(9_000, crash(8_000, 7_000 - at), slot=at) for at in range(ROWS_EACH_MAX + 50)], NOW)
    assert ROWS_EACH_MAX == len(store.read("prod", "web", NOW).allocations)

    small = HistoryStore(store.path, bytes_max=100_000)
    small.save([allocation(900, crash(899, 800 - at), job=f"j{at}") for at in range(300)], NOW)

    assert store.path.stat().st_size <= 100_000
    assert [0, 1] == [len(small.read("prod", job, NOW).allocations) for job in ("web", "j299")]


def test_a_later_file_that_replaces_the_history_is_left_alone(store):
    """A downgrade must not destroy it."""
    store.save([FAILED], NOW)
    with closing(sqlite3.connect(store.path)) as database:
        database.execute(f"PRAGMA user_version = {Format.HISTORY.number + 1}")
    before = store.path.read_bytes()

    with pytest.raises(StoreError, match="replaced by the file of a later release"):
        store.save([FAILED], NOW)
    assert before == store.path.read_bytes()


class Serving:
    """`outrider serve` in this process, beside a Nomad on which FAILED fails."""

    def __init__(self, folder, stack):
        self.folder, self.clock = folder, ManualClock(NOW)
        self.nomad = FakeNomad("s1", leads=True)
        stack.callback(self.nomad.close)
        self.nomad.lists |= {"/v1/jobs": [], "/v1/deployments": [], "/v1/allocations": []}
        self.nomad.events = [
            {"Events": [{"Type": "", "Index": 99, "Payload": {"Allocation": msgspec.to_builtins(FAILED)}}]}
        ]
        self.nomad.answers["/v1/job/web/allocations"] = 200, b"[]"
        self.nomad.answers[f"/v1/client/fs/logs/{FAILED.ID}"] = 200, b"password=hunter2\n"
        self.server = ServePort(("127.0.0.1", 0))
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(self.server.server_close)
        stack.callback(self.server.shutdown)
        self.file, self._stack = folder / "history@c@global.sqlite", stack

    def plan(self, history="{}", **api):
        servers = f'servers: [{{name: s1, address: "{self.nomad.target.address}"}}]'
        (self.folder / "o.yaml").write_text(f"cluster: c\n{servers}\nserve: {{history: {history}}}")
        return read_plan(Options(file=self.folder / "o.yaml", api=ApiSettings(token="of-serve", **api)))

    def start(self, history="{}", **api):
        self.server.service = WatchedRegions(self.plan(history, **api), self.folder, self.clock)
        self._stack.callback(self.server.service.stop)

    def get(self, path="/history?namespace=prod&job=web", caller="mine"):
        url = f"http://127.0.0.1:{self.server.server_address[1]}{path}"
        return requests.get(url, headers={"X-Nomad-Token": caller} if caller else {}, timeout=60)

    def until(self, text, *path):
        wait_until(lambda: text in self.get(*path).text, 60, f"the answer has {text}")


@pytest.fixture
def serving(tmp_path):
    with ExitStack() as stack:
        yield Serving(tmp_path, stack)


def test_nomad_is_asked_with_the_callers_token_alone(serving):
    """A caller without one does not borrow that of `serve`. Logs are not read unless the operator turns that on."""
    serving.start()
    serving.until(FAILED.ID)
    assert 200 == serving.get(caller="").status_code

    path = "/v1/job/web/allocations"
    assert [True, True, False] == [path in serving.nomad.asked_with(each) for each in ("mine", None, "of-serve")]
    assert not any("/fs/logs/" in each for each in serving.nomad.paths())


@pytest.mark.parametrize("namespace", ["prod", "other", "hidden"])
def test_a_culprit_is_named_only_to_a_caller_who_may_read_it(serving, namespace):
    answer, culprit = serving.nomad.answer, f"Client c1 is lost. This job depends on {namespace}/db."
    serving.nomad.answer = lambda *words: (403, {}, b"Permission denied") if "hidden" in str(words) else answer(*words)
    serving.start()
    serving.until(FAILED.ID)
    [watched] = serving.server.service.regions.values()
    watched.exporter.region_state.workload.cause = lambda _: Cause(CauseKind.CLIENTS, "c1", through=(namespace, "db"))

    history = serving.get().json()

    expected = (HIDDEN_CAUSE, None) if namespace == "hidden" else (culprit, [namespace, "db"])
    assert expected == (history["culprit"], history["needed_job"])


@pytest.mark.parametrize(("job", "is_noted"), [("web", True), ("other", False)])
def test_a_job_that_would_fail_to_restart_is_not_just_healthy(serving, job, is_noted):
    serving.start()
    serving.until(FAILED.ID)
    [watched] = serving.server.service.regions.values()
    alert_store = watched.exporter.region_state.workload.alert_store
    record = AlertRecord(alert=CANNOT_RESTART.name, subject=("prod", job, "g"), opened_at=1.0, number=1)
    really_open = alert_store.open
    alert_store.open = lambda alert: {record.subject: record} if alert is CANNOT_RESTART else really_open(alert)

    assert is_noted == any("Do not restart" in note for note in serving.get().json()["notes"])


@pytest.mark.parametrize(
    ("answer", "status"),
    [
        ((403, b"Permission denied"), 403),
        ((500, b"ACL token expired"), 403),
        ((404, b""), 502),
        ((301, b""), 502),
        ((0, b""), 502),
    ],
)
def test_only_a_success_from_nomad_opens_the_history(serving, answer, status):
    """It also stays closed while Nomad cannot be asked."""
    serving.nomad.answers["/v1/job/web/allocations"] = answer
    HistoryStore(serving.file).save([FAILED], NOW)
    serving.start()

    got = serving.get()

    assert (status, False) == (got.status_code, FAILED.ID in got.text)


@pytest.mark.parametrize(
    ("history", "accessor", "status"),
    [
        ("{}", "acls-disabled", 403),
        ("{}", "anonymous", 403),
        ("{}", "1234", 200),
        ("{anonymous: true}", "anonymous", 200),
    ],
)
def test_serve_does_not_lend_its_login_to_callers_without_a_token(serving, history, accessor, status):
    """Where a login or a client certificate is all that protects Nomad, `serve` would be a way around it."""
    serving.nomad.answers["/v1/acl/token/self"] = 200, json.dumps({"AccessorID": accessor, "Type": "client"}).encode()
    serving.start(history, http_auth="serve:secret")
    wait_until(lambda: serving.get().status_code != 503, 60, "serve has reached Nomad")

    assert status == serving.get().status_code


def test_log_lines_need_the_setting_and_the_callers_right(serving):
    """They are in no series, and turning the setting off removes them from the file."""
    serving.start("{logs: true}")
    serving.until("cannot check whether your token has `read-logs`")
    running = msgspec.to_builtins(allocation(5, [event("Started", 4)], "running", job="other"))
    serving.nomad.lists["/v1/allocations"] = [running]
    for answer, said in (
        ((500, b"Permission denied"), "does not have `read-logs`"),
        ((404, b""), "tests your token by reading a task log"),
        ((200, b""), "hunter2"),
    ):
        serving.nomad.answers[f"/v1/client/fs/logs/{running['ID']}"] = answer
        text = serving.get().text
        assert (True, said == "hunter2") == (said in text, "hunter2" in text)
    assert "hunter2" not in serving.get("/metrics").text

    serving.server.service.follow(serving.plan())

    assert "hunter2" not in serving.get().text
    wait_until(lambda: b"hunter2" not in serving.file.read_bytes(), 60, "the lines are deleted")


def test_the_policy_allows_logs_only_if_they_are_kept():
    """The token of `serve` gets no right that it does not use."""
    texts = (
        f'cluster: c\nservers: [{{name: s, address: "s:1"}}]\nserve: {{history: {{logs: {each}}}}}'
        for each in (True, False)
    )

    assert [True, False] == ['["read-logs"]' in serve_files(parse_settings(each))[POLICY_FILE] for each in texts]


@pytest.mark.parametrize("damage", ["header", "pages", "record"])
def test_a_damaged_file_is_replaced_and_reported(serving, damage):
    """The series and every answer say so, and new failures are kept."""
    HistoryStore(serving.file).save([FAILED], NOW)
    good = serving.file.read_bytes()
    bad = {
        "header": b"x" * 9_000,
        "pages": good[:4_096].ljust(len(good), b"x"),
        "record": good.replace(b'{"ID', b"xxxx"),
    }
    serving.file.write_bytes(bad[damage])

    serving.start()

    serving.until('outrider_history_failing{reason="damaged"} 1', "/metrics")
    serving.until(FAILED.ID)
    assert [HistoryProblem.DAMAGED.text] == serving.get().json()["notes"]


def test_a_full_disk_is_reported_and_loses_nothing(serving, monkeypatch):
    """SQLite gives the same error at its own limit of pages. The record waits until there is room."""
    HistoryStore(serving.file).save([], NOW)
    connect, big = sqlite3.connect, allocation(100, [*crash(99, 50), event("Driver", 1, "x" * 20_000)])
    serving.nomad.events[0]["Events"][0]["Payload"]["Allocation"] = msgspec.to_builtins(big)

    def full(*args, **more):
        database = connect(*args, **more)
        database.execute("PRAGMA max_page_count = 1")
        return database

    with monkeypatch.context() as patch:
        patch.setattr(sqlite3, "connect", full)
        serving.start()
        serving.until('outrider_history_failing{reason="unwritable"} 1', "/metrics")
        assert 200 == serving.get("/livez").status_code

    serving.until(FAILED.ID)


def test_a_disk_that_hangs_delays_no_scrape(serving, monkeypatch):
    """The start, the reader of jobs and the scrapes go on, and waiting callers cannot take all connections."""
    hanging, released = [], threading.Event()

    def hang(*_args, **_more):
        hanging.append(1)
        released.wait(100)
        raise sqlite3.OperationalError

    monkeypatch.setattr(sqlite3, "connect", hang)
    serving.file.touch()
    serving.start()
    callers = [threading.Thread(target=serving.get) for _ in range(REQUESTS_MAX)]
    try:
        for caller in callers:
            caller.start()
        wait_until(lambda: len(hanging) > REQUESTS_MAX, 60, "the writer and all callers hang")
        serving.until("outrider_jobs_left_out", "/metrics")
        serving.clock.advance(SLOW_SECONDS + 1)

        assert 503 == serving.get().status_code
        assert 'outrider_history_failing{reason="slow"} 1' in serving.get("/metrics").text
    finally:
        released.set()
        for caller in callers:
            caller.join()


def test_failures_during_a_stop_of_serve_are_read_from_the_lists(serving):
    """Allocations that just run are not kept."""
    running = allocation(90, [event("Started", 89)], "running")
    serving.nomad.events, serving.nomad.lists["/v1/allocations"] = [], msgspec.to_builtins([running, FAILED])

    serving.start()

    serving.until(FAILED.ID)
    assert running.ID not in serving.get().text
