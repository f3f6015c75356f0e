"""`outrider report` against a `serve` in this process: its content, its formats, its rights and its errors."""

import csv
import json
from contextlib import ExitStack

import pytest
from click.testing import CliRunner
from markdown_it import MarkdownIt

from compose.commands.report import report_command
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.storage.state import RegionFiles
from telemetry.alerting.records import AlertRecord, Ending, SharedIncident
from telemetry.alerting.stored import unpacked
from telemetry.apis.job_login import FILE_VARIABLE
from telemetry.history.availability import AvailabilityState, IntervalKind, Outcome, StoredRun
from telemetry.history.buffer import JobRow
from telemetry.history.job_history import JobHistory
from telemetry.history.store import HistoryStore
from tests.compose.why.bodies import NOW
from tests.compose.why.test_history import Serving
from tests.compose.why.test_past import DAY, WEB, write

SECRET, BACKUP = ("hidden", "payroll"), ("prod", "backup")
ODD = ("=1+1", "+1", "-1", "@SUM(1)", "007", "1e5", "mar-1", "TRUE", " =1", 'a,"b"', "a;=1", "a\n\x1b[2J\x9b\u202e")
MARKUP = ("a|b", "<img src=x>", "[a](http://b)", "*a*_b_", "`a`", "a\\|b", "&lt;")
SHARED = SharedIncident("1", "Job payroll broke 2 jobs", "key", NOW - 600, NOW - 600, is_page=True)


def down(key, team):
    fields = {"incident": "1", "about": "Job payroll broke 2 jobs.", "shared_incident": SHARED, "ended_at": NOW - 300}
    record = AlertRecord(
        "NomadJobDown", (*key, "g"), NOW - 600, 1, owner=(team, "", ""), cause="Exit code 1.", **fields
    )
    return unpacked([record])[0]


@pytest.fixture
def serving(tmp_path, monkeypatch):
    """The token may read the namespaces in `serving.readable`. The file does not change."""
    monkeypatch.setattr(JobHistory, "note", lambda *_: None)
    monkeypatch.chdir(tmp_path)
    state = RegionFiles(tmp_path, "c", "global")
    jobs = {
        WEB: JobRow("shop", "service", AvailabilityState.UP),
        SECRET: JobRow("money", "service", AvailabilityState.UP),
    }
    jobs |= {("odd", name): JobRow(name, "service", AvailabilityState.UP) for name in (*ODD, *MARKUP)}
    jobs[BACKUP] = JobRow("data", "periodic", AvailabilityState.FAILED)
    runs = [(BACKUP, StoredRun(NOW - 90, NOW - 80, Outcome.FAILED, "exit code 3"))]
    write(HistoryStore(state.history_file), [(WEB, IntervalKind.DOWN, NOW - 1_000, NOW - 136)], runs, jobs=jobs)
    IncidentHistory(state.incidents_file).take([down(WEB, "shop"), down(SECRET, "money")], NOW)
    with ExitStack() as stack:
        serving = Serving(tmp_path, stack)
        serving.readable, answer = {"default", "prod", "hidden", "odd"}, serving.nomad.answer

        def checked(path, query):
            if path != "/v1/job/-/allocations":
                return answer(path, query)
            is_allowed = any(repr(each) in repr(query) for each in serving.readable)
            return (200, {}, b"[]") if is_allowed else (403, {}, b"Permission denied")

        serving.nomad.answer, serving.url = checked, f"http://127.0.0.1:{serving.server.server_address[1]}"
        serving.start()
        yield serving


def run(*words, caller="mine"):
    return CliRunner().invoke(report_command, words, env={"NOMAD_TOKEN": caller, "OUTRIDER_HISTORY": None})


def report(serving, *words):
    done = run("--history", serving.url, *words)
    assert 0 == done.exit_code, done.output
    return done.stdout


def test_the_report_has_incidents_availability_runs_and_alerts(serving):
    lines = [" ".join(each.split()) for each in report(serving).splitlines()]

    for expected in (
        "The time before that counts as neither up nor down.",
        "5m 0s Job payroll broke 2 jobs hidden/payroll, prod/web Exit code 1.",
        "shop 1 99.000% 14m 24s 6d 0h",
        "prod/web shop 99.000% 14m 24s 6d 0h 1 up",
        "failed: exit code 3",
        "NomadJobDown 2 10m 0s",
    ):
        assert any(each.endswith(expected) for each in lines), expected
    assert "The history begins" not in report(serving, "--since", "1h")
    assert [True, False] == ["/v1/job/-/allocations" in serving.nomad.asked_with(each) for each in ("mine", "of-serve")]


@pytest.mark.parametrize(
    ("words", "jobs", "incidents", "failed"),
    [
        (("--team", "shop"), ["web"], 1, 0),
        (("--namespace", "prod"), ["web", "backup"], 1, 1),
        (("--team", "x"), [], 0, 0),
    ],
)
def test_filters_apply_to_every_part(serving, words, jobs, incidents, failed):
    found = json.loads(report(serving, "--format", "json", *words))

    assert jobs == [each["job"] for each in found["jobs"]]
    assert [incidents, incidents, failed] == [len(found[each]) for each in ("incidents", "alerts", "failed_runs")]
    assert (not jobs) == any("No job matches" in each and "Teams:" in each for each in found["notes"])


def test_nothing_names_a_job_that_the_token_may_not_read(serving):
    serving.readable = {"prod"}

    for words in ((), ("--team", "money")):
        text = report(serving, "--format", "json", *words)
        assert not any(each in text.replace('"team": "money"', "", 1) for each in ("payroll", "hidden", "money"))
    assert "prod/web is down, in a larger incident" in " ".join(report(serving).split())
    assert "cannot read every namespace" in report(serving)


@pytest.mark.parametrize(("readable", "words"), [(set(), ()), ({"prod"}, ("--namespace", "hidden"))])
def test_a_token_without_the_right_gets_an_error_and_no_empty_report(serving, readable, words):
    serving.readable = readable

    done = run("--history", serving.url, *words)

    assert (2, "") == (done.exit_code, done.stdout)
    assert "set NOMAD_TOKEN to a token with read-job" in done.stderr


def test_there_is_no_report_while_nomad_cannot_verify_the_token(serving):
    serving.nomad.answer = lambda *_: (500, {}, b"No cluster leader")

    assert 502 == serving.get("/report").status_code


def test_without_acls_the_login_of_deploy_guards_the_report(serving, monkeypatch, tmp_path):
    (tmp_path / "password").write_text("secret")
    monkeypatch.setenv(FILE_VARIABLE, str(tmp_path / "password"))
    serving.nomad.answers["/v1/acl/token/self"] = 200, b'{"AccessorID": "acls-disabled", "Type": "management"}'
    address = serving.url.removeprefix("http://")
    (tmp_path / "outrider.yaml").write_text(
        f'cluster: c\nservers: [{{name: s1, address: "{serving.nomad.target.address}"}}]\nserve: {{address: "{address}"}}\n'
        "deploy: {password_file: password}"
    )

    assert 401 == serving.get("/report").status_code
    assert "prod/web" in run("-f", "outrider.yaml", caller="").output
    assert "add `-f outrider.yaml`. With `-f`, Outrider sends your token" in run().stderr


def test_csv_has_a_row_for_each_job_and_names_stay_text(serving):
    rows = list(csv.DictReader(report(serving, "--format", "csv", "--since", "1d").splitlines()))

    assert len(ODD) + len(MARKUP) + 3 == len(rows)
    assert ["prod", "web", "shop", "0.990000", "864.0", "0.0", f"{DAY - 864:.1f}"] == [*rows[0].values()][:7]
    assert ("", "1") == (rows[-1]["availability"], rows[-1]["failed_runs"])
    expected = {*(f"'{each}" for each in ODD[:9]), 'a,"b"', "a;'=1", r"a\n\x1b[2J\x9b\u202e"}
    assert expected <= {each["job"] for each in rows} & {each["team"] for each in rows}


def test_names_are_no_markup_and_control_no_terminal(serving):
    texts = {form: report(serving, "--format", form) for form in ("text", "markdown", "json", "csv")}

    assert all(each.replace("\n", "").isprintable() for each in texts.values())
    assert set(ODD) <= {each["job"] for each in json.loads(texts["json"])["jobs"]}
    cells = [each.children for each in MarkdownIt("js-default").parse(texts["markdown"]) if each.children]
    assert {"text"} == {each.type for cell in cells for each in cell}
    assert set(MARKUP) <= {cell[0].content for cell in cells}


@pytest.mark.parametrize(
    ("words", "text"),
    [
        *((("--since", each), f"{each!r} is not a period; write") for each in ("7", "1w", "0s", "-1d", "999d", "")),
        (("--team", ""), "'' is not a name"),
        (("--format", "pdf"), "'pdf' is not one of"),
        ((), "add --history URL"),
        (("-f", "missing.yaml"), "missing.yaml"),
    ],
)
def test_bad_input_gets_one_error(words, text, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    done = run(*words)

    assert (2, 1) == (done.exit_code, done.stderr.count("Error:"))
    assert text in done.stderr


@pytest.mark.parametrize("query", ["since=x", "slices=-1", "slices=5001", "slices=%C2%B2", "region=mars"])
def test_the_path_refuses_a_bad_query(serving, query):
    assert 400 == serving.get(f"/report?{query}").status_code


def test_the_noise_has_only_what_the_token_may_read(serving):
    [watched] = serving.server.service.regions.values()
    fields = {"ending": Ending.RECOVERED}
    records = [
        AlertRecord("NomadJobDown", (*key, "g"), at, 1, ended_at=at + 40, **fields)
        for key in (WEB, SECRET)
        for at in range(int(NOW) - 9_000, int(NOW) - 1_000, 1_000)
    ]
    watched.incident_history.take(records, NOW, sent=records * 2)
    serving.readable = {"prod"}

    text = report(serving)
    [source] = json.loads(report(serving, "--format", "json"))["noise"]["sources"]

    assert text.endswith('  - {namespace: "prod", job: "web", down_after: 1m}\n')
    assert "payroll" not in text
    assert ("web", 16, 9) == (source["name"], source["messages"], source["alerts"])
    week = serving.get("/week").text
    assert "The noisiest was prod/web, with 9 alerts and 16 messages." in week
    assert "payroll" not in week
