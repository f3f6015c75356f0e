"""`outrider why` against the recorded answers of a Nomad 1.11.3."""

import json
import shlex

import msgspec
import pytest
from click.testing import CliRunner

from compose.commands.why import why_command
from compose.inspection.why.cluster import Problem, likeliest_first
from compose.inspection.why.history import HistorySource
from compose.inspection.why.suspects import suspects_in
from telemetry.apis.nomad_api import ApiSettings
from telemetry.nomad.diagnosis import Kind
from telemetry.nomad.job_bodies import JobStub
from tests.compose.why.bodies import recorded, show
from tests.telemetry.watching.fake_nomad import FakeNomad

DENIED = 403, b"Permission denied"
EMPTY_HISTORY = 200, b'{"allocations": [], "evaluations": [], "logs": [], "notes": []}'


@pytest.fixture
def nomad():
    fake = FakeNomad("s1", leads=True)
    yield fake
    fake.close()


@pytest.fixture
def other():
    """Stands in for `outrider serve`, Alertmanager or Prometheus."""
    fake = FakeNomad("other")
    fake.answers["/outrider"] = 404, b"Outrider: see /, /jobs and /metrics."  # As release 0.5.0 answers.
    yield fake
    fake.close()


@pytest.fixture
def why(nomad, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("compose.inspection.why.gather.PLAN_SECONDS", 60.0)

    def run(*words):
        environment = {"NOMAD_ADDR": nomad.url, "NOMAD_TOKEN": "mine", "NOMAD_NAMESPACE": "", "OUTRIDER_HISTORY": ""}
        return CliRunner().invoke(why_command, words, env=environment, catch_exceptions=False)

    return run


def logs_of(name):
    [failed] = [each for each in recorded()[name]["allocations"] if each["ClientStatus"] == "failed"]
    return f"/v1/client/fs/logs/{failed['ID']}"


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("bad", 'New version: Version 1 has never worked. Task "t" exited with code 3.'),
        ("var", 'Missing variable or secret: Task "t" waits for the Nomad variable "nomad/jobs/var",'),
        ("art", 'Failed download: Task "t" cannot download its artifact: '),
        ("room", "No room: No client fits: memory exhausted."),
        ("con", "No matching client: No client fits: constraint ${meta.x} = y."),
        ("sys", "No matching client: No client fits: constraint ${meta.x} = y."),
        ("dc", 'No matching client: Group "g" has no ready and eligible client in its datacenters'),
        ("nobin", 'Failed start: Task "t" could not be started: '),
        ("chr", 'Failing check: Task "t" was restarted by `check_restart`: check "c" unhealthy'),
        ("collected room", "No room: "),
        ("collected art", "Unknown: "),
        ("collected bad", "Unknown: "),
        ("collected sys", "Unknown: "),
    ],
)
def test_it_names_the_cause_of_a_recorded_failure(nomad, why, name, cause):
    """Where garbage collection has left nothing, it says that it does not know."""
    show(nomad, name)

    done = why(name.split()[-1])

    assert (1, True) == (done.exit_code, f"\nCause    {cause}" in done.output), done.output
    assert cause.startswith("No ") == ("may be outdated" in done.output) or name == "sys"


@pytest.mark.parametrize(
    ("plan", "words", "is_old"),
    [
        ({"FailedTGAllocs": {"g": {"DimensionExhausted": {"cpu": 1}}}}, ": cpu exhausted.", False),
        ({"Annotations": {"DesiredTGUpdates": {"g": {"Place": 1}}}}, "although a client has room now", False),
        ({"Annotations": {"DesiredTGUpdates": {"g": {"Ignore": 1}}}}, "No matching client", True),
        (DENIED, "use a token that has `submit-job`", True),
        ((500, b"No cluster leader"), "No cluster leader", True),
        ([], "Cannot ask Nomad why placement fails now", True),
    ],
)
def test_a_plan_replaces_the_reason_of_an_old_evaluation(nomad, why, plan, words, is_old):
    """If there is no plan, or the plan did not try to place the group, a note gives the age of the reason."""
    show(nomad, "dc")
    nomad.jobs["dc"] = recorded()["dc"]["versions"]["Versions"][0]
    nomad.answers["/v1/job/dc/plan"] = plan if isinstance(plan, tuple) else (200, json.dumps(plan).encode())

    said = why("dc").output

    assert (True, is_old) == (words in said, "may be outdated" in said), said
    assert [{"Job": nomad.jobs["dc"]}] == [json.loads(body) for method, _, body in nomad.requests if method != "GET"]


def test_the_answer_has_every_part_and_logs_stay_text(nomad, why):
    """State, change, events, stderr and the command. It asks about no other job."""
    show(nomad, "bad")
    nomad.answers[logs_of("bad")] = 200, b"boom\x1b]0;title\x07\xff\r\n"

    said = why("-namespace=default", "bad").output

    assert said.startswith('Job "bad" in namespace "default" has been down since ')
    assert 'task "g/t" > Config > args[1]: "sleep 300" => "echo boom >&2; exit 3"' in said
    assert "Terminated: Exit Code: 3" in said
    assert "Stderr   boom\\x1b]0;title\\x07\ufffd\n" in said
    place = f"-address http://{nomad.target.address} -region global"
    assert said.endswith(f"Next     nomad job revert {place} -namespace default bad 0\n")
    assert all(
        path.startswith(("/v1/job/bad/", "/v1/client/", "/v1/status/", "/v1/regions", "/v1/agent/members"))
        for path in nomad.paths()
    )


def test_a_failing_check_is_read_from_the_client(nomad, why):
    """No event reports it."""
    show(nomad, "chk")
    result = {"1": {"Check": "c", "Service": "s", "Status": "failure", "StatusCode": 404}}
    path = f"/v1/client/allocation/{recorded()['chk']['allocations'][0]['ID']}/checks"
    nomad.answers[path] = 200, json.dumps(result).encode()

    assert 'Check "c" of service "s" fails: HTTP status 404.' == json.loads(why("chk", "--json").output)["cause"]


def test_a_denied_read_is_named(nomad, other, why):
    """Without the right to read the job, nothing is shown and the token goes nowhere else."""
    show(nomad, "bad")
    nomad.answers[logs_of("bad")] = 500, b"Permission denied"
    assert "Cannot read the task's stderr: your token does not have `read-logs`." in why("bad").output

    nomad.answers["/v1/job/bad/versions"] = DENIED
    done = why("bad", "--history", other.url)

    assert (2, True, []) == (done.exit_code, '`read-job` in namespace "default"' in done.output, other.seen)


def test_a_job_in_another_namespace_is_suggested(nomad, why):
    """The usual mistake is a missing --namespace."""
    nomad.lists["/v1/jobs"] = [{"ID": "web", "Namespace": "shop"}]

    done = why("web")

    assert (2, True) == (done.exit_code, 'did you mean "web" with --namespace shop?' in done.output)


def test_a_periodic_job_is_explained_by_its_last_failed_run(nomad, why):
    """After a run that worked, the job is healthy again."""
    show(nomad, "art", "art%2Fperiodic-1")
    [job] = recorded()["art"]["versions"]["Versions"]
    parent = {"Versions": [job | {"Type": "batch", "Periodic": {"Enabled": True}}]}
    nomad.answers["/v1/job/art/versions"] = 200, json.dumps(parent).encode()
    failed, good = (
        {"ID": f"art/periodic-{at}", "ParentID": "art", "Status": "dead", "SubmitTime": at}
        | {"JobSummary": {"Summary": {"g": {end: 1}}}}
        for at, end in ((1, "Failed"), (2, "Complete"))
    )

    for runs, code, line in (([failed], 1, "Cause    "), ([failed, good], 0, "Earlier  ")):
        nomad.lists["/v1/jobs"] = runs
        done = why("art")
        assert (code, True) == (done.exit_code, f"{line}Failed download" in done.output), done.output
        assert '"art/periodic-1"' in done.output


def test_a_family_is_explained_by_its_last_failed_job_and_is_healthy_after_a_success(nomad, why):
    show(nomad, "art", "build-101")
    [job] = recorded()["art"]["versions"]["Versions"]
    versions = {"Versions": [job | {"ID": "build-101", "Type": "batch"}]}
    nomad.answers["/v1/job/build-101/versions"] = 200, json.dumps(versions).encode()
    nomad.answers["/v1/job/build-%2A/versions"] = 404, b"job versions not found"
    older, failed, good = (
        {"ID": f"build-{at}", "Type": "batch", "Status": "dead", "SubmitTime": at}
        | {"JobSummary": {"Summary": {"g": {end: 1}}}}
        for at, end in ((100, "Failed"), (101, "Failed"), (102, "Complete"))
    )

    for runs, code, suspects in (([older, failed], 1, [("default", "build-*")]), ([older, failed, good], 0, [])):
        nomad.lists["/v1/jobs"] = runs
        done = why("build-*")
        assert (code, True) == (done.exit_code, '"build-101"' in done.output), done.output
        assert suspects == list(suspects_in(msgspec.convert(runs, list[JobStub])))


def test_the_token_goes_only_to_a_history_that_the_caller_named(nomad, other, why, tmp_path):
    """An outrider.yaml that happens to be in the folder is not enough."""
    show(nomad, "bad")
    other.answers["/history"] = EMPTY_HISTORY
    servers = f'servers: [{{name: s1, address: "{nomad.target.address}"}}]'
    (tmp_path / "outrider.yaml").write_text(f'cluster: c\n{servers}\nserve: {{address: "{other.target.address}"}}')

    assert "history" not in why("bad").output
    show(nomad, "collected bad")
    assert f"add `-f outrider.yaml`. With `-f`, Outrider sends your token to {other.url}." in why("bad").output
    assert [] == other.seen
    why("bad", "-f", "outrider.yaml")
    assert {"/history"} == other.asked_with("mine")


def test_the_token_is_not_sent_unencrypted_without_a_word(nomad, other, monkeypatch):
    """With TLS to Nomad it is not sent unless the caller allows that; without, the answer says so."""
    monkeypatch.setattr("compose.inspection.why.history.is_loopback", lambda _: False)
    other.answers["/history"] = EMPTY_HISTORY

    def notes(scheme, **more):
        api = ApiSettings(address=f"{scheme}://{nomad.target.address}", token="mine", http_auth="me:secret")
        return "".join(HistorySource(url=other.url, **more).read(api, "global", "default", "web").notes)

    assert ("--history-over-http" in notes("https"), other.seen) == (True, [])
    assert "sent unencrypted" in notes("https", allows_http=True)
    assert "sent unencrypted" in notes("http")
    assert all("Authorization" not in headers for _, headers, _ in other.requests)


@pytest.mark.parametrize("answer", [(200, b"<html>"), (200, b""), (200, b"[]"), (503, b"full"), (0, b"")])
def test_a_history_that_fails_costs_only_a_note(nomad, other, why, answer):
    """The answer from Nomad stands."""
    show(nomad, "bad")
    other.answers["/history"] = answer

    said = why("bad", "--history", other.url).output

    assert (True, True) == ("New version" in said, "was not read" in said)


def firing(name, severity, inhibited=(), **labels):
    return {
        "labels": {"alertname": name, "severity": severity, "region": "global", **labels},
        "annotations": {"summary": f"{name} \x1b fires."},
        "startsAt": "2026-01-01T00:00:00.000Z",
        "status": {"inhibitedBy": list(inhibited)},
    }


def test_the_cluster_is_explained_by_the_alert_that_causes_the_others(nomad, other, why):
    """Alerts of other regions are left out, a job's alert gets the job's cause, and the token stays with Nomad."""
    show(nomad, "bad")
    down = firing("NomadJobDown", "critical", namespace="default", exported_job="bad")
    alerts = [down, firing("NomadQuorumLost", "critical", region="far"), firing("NomadManyClientsDown", "critical")]
    other.answers["/api/v2/alerts"] = 200, json.dumps(alerts).encode()
    other.answers["/api/v1/alerts"] = 200, json.dumps({"status": "success", "data": {"alerts": [down]}}).encode()

    said, of_job = why("--alertmanager", other.url).output, why("--prometheus", other.url).output

    assert (
        "Cause    NomadManyClientsDown: NomadManyClientsDown \\x1b fires.\nAlso     new version: default/bad: " in said
    )
    assert "Quorum" not in said
    assert (
        f"Next     outrider runbook -address http://{nomad.target.address} -region global NomadManyClientsDown" in said
    )
    assert (True, True) == ("Cause    New version: default/bad: " in of_job, "nomad job revert" in of_job)
    assert set() == other.asked_with("mine")


@pytest.mark.parametrize(("severity", "minutes"), [("critical", "02"), ("critical", "20")])
def test_the_newest_incident_is_explained_and_older_trouble_is_listed(nomad, other, why, severity, minutes):
    show(nomad, "bad")
    shared = {"together": "yes", "incident": "1f", "about": "Variable db was changed: 2 jobs", "namespace": "default"}
    new = [
        firing("NomadJobDown", severity, exported_job=job, **shared) | {"startsAt": f"2026-01-01T00:{minutes}:00Z"}
        for job in "ab"
    ]
    old = firing("NomadJobDown", "critical", namespace="default", exported_job="bad")
    other.answers["/api/v2/alerts"] = 200, json.dumps([old, *new]).encode()

    said = why("--alertmanager", other.url).output

    assert "Cause    Incident: Variable db was changed: 2 jobs. Jobs: default/a, default/b.\n" in said
    assert "\nOlder    new version: default/bad: " in said


def test_only_addresses_that_the_settings_name_are_asked_for_alerts(nomad, other, why, tmp_path, monkeypatch):
    """The default ports of Alertmanager and Prometheus may belong to any program on the caller's machine."""
    monkeypatch.setattr("compose.settings.file._WATCHERS", dict.fromkeys(("prometheus", "alertmanager"), other.url))
    nomad.lists["/v1/jobs"], other.answers["/api/v2/alerts"] = [], (200, b"[]")
    nomad.answers["/v1/agent/members"] = 200, b"{}"
    settings = f'cluster: c\nservers: [{{name: s1, address: "{nomad.target.address}"}}]\n'

    for more, notes, paths in (("", 1, []), (f'alertmanager: "{other.url}"', 0, ["/api/v2/alerts"])):
        (tmp_path / "outrider.yaml").write_text(settings + more)
        assert (notes, paths) == (len(json.loads(why("--json").output)["notes"]), other.paths())


@pytest.mark.parametrize(("words", "is_asked"), [(("-f", "outrider.yaml"), True), ((), False)])
def test_another_server_answers_for_a_dead_one_if_the_file_is_named(nomad, other, why, tmp_path, words, is_asked):
    """The dead server may be the fault that is to be explained. A file that nobody named must not get the token."""
    servers = f'[{{name: s1, address: "{nomad.target.address}"}}, {{name: s2, address: "{other.target.address}"}}]'
    (tmp_path / "outrider.yaml").write_text(f"cluster: c\nservers: {servers}\n")
    show(other, "room")
    nomad.close()

    said = " ".join(why("room", *words).output.split())

    assert [is_asked] * 3 == ["No room" in said, f"this answer comes from {other.url}" in said, bool(other.paths())]


def test_without_alerts_the_cluster_is_explained_from_nomad(nomad, why):
    """A missing leader comes before a lost client, and that before a job."""
    show(nomad, "room")
    nomad.lists["/v1/jobs"] = [{"ID": "room", "Type": "service", "JobSummary": recorded()["room"]["summary"]}]
    nomad.lists["/v1/nodes"] = [{"ID": "n1", "Name": "client-1", "Status": "down"}]
    nomad.leader = ""

    answer = json.loads(why("--json").output)

    assert ["no leader", "lost client", "no room"] == [answer["kind"], *(each.split(":")[0] for each in answer["also"])]
    assert "is based only on Nomad's API" in "".join(answer["notes"])


@pytest.mark.parametrize("leader", ["", "s1:4647"])
def test_a_job_is_said_to_be_out_of_date_without_a_leader(nomad, why, leader):
    show(nomad, "room")
    nomad.leader = leader

    assert (not leader) == ("Nomad has no leader" in why("room").output)


def test_the_suggested_command_reads_the_same_sources(nomad, other, why, tmp_path):
    """NOMAD_ADDR names another cluster, which does not have the job."""
    show(other, "room")
    other.lists["/v1/jobs"] = [{"ID": "room", "Type": "service", "JobSummary": recorded()["room"]["summary"]}]
    (tmp_path / "my file.yaml").write_text(f"cluster: c\nservers: [{{name: s1, address: '{other.url[7:]}'}}]")

    answer = json.loads(why("--json", "-f", "my file.yaml", "--address", other.url, "--token", "secret").output)
    words = shlex.split(answer["next"][-1])

    assert (True, False) == ("my file.yaml" in words, "secret" in words)
    assert "Cause    No room: " in why(*words[2:]).output


def history_with(**fields):
    return 200, json.dumps(json.loads(EMPTY_HISTORY[1]) | fields).encode()


def test_a_dependant_leads_to_the_job_that_it_needs(nomad, other, why):
    show(nomad, "nobin")
    show(nomad, "art")
    other.answers["/history"] = history_with(culprit="Job default/art is down.", needed_job=["default", "art"])

    words = shlex.split(json.loads(why("nobin", "--json", "--history", other.url).output)["next"][0])

    assert (["outrider", "why"], ["--history", other.url, "art"]) == (words[:2], words[-3:])
    assert why(*words[2:]).output.startswith('Job "art" ')


def test_the_answer_about_the_cluster_does_not_suggest_itself(nomad, other, why):
    show(nomad, "nobin")
    nomad.lists["/v1/jobs"] = [{"ID": "nobin", "Type": "service", "JobSummary": recorded()["room"]["summary"]}]
    other.answers["/history"] = history_with(culprit="The disk of client c1 is full.")

    of_job, of_cluster = (json.loads(why(*job, "--json", "--history", other.url).output) for job in (["nobin"], []))

    assert of_job["next"][0].endswith(f"--history {other.url}")
    assert (of_job["kind"], False) == (of_cluster["kind"], of_job["next"][0] in of_cluster["next"])


@pytest.mark.parametrize(
    ("failures", "order"),
    [
        ({"shop": (Kind.EXIT, 1_010), "db": (Kind.EXIT, 1_000), "old": (Kind.EXIT, 100)}, ["db", "shop", "old"]),
        ({"shop": (Kind.OUTSIDE, 999), "db": (Kind.EXIT, 1_000)}, ["db", "shop"]),
        ({"old": (Kind.EXIT, 100), "new": (Kind.EXIT, 1_000)}, ["new", "old"]),
    ],
)
def test_of_jobs_that_failed_together_the_first_is_explained(failures, order):
    jobs = [Problem(kind=kind.value, text=job, next=(), since=since) for job, (kind, since) in failures.items()]

    assert order == [job.text for job in likeliest_first(jobs)]


def test_a_token_for_some_namespaces_gets_a_note(nomad, why):
    """Nomad's list of all jobs leaves the others out without an error."""
    nomad.allowed, nomad.lists["/v1/jobs"] = {"default"}, []

    assert "your token does not have `list-jobs` in all of them" in why().output


def test_a_cluster_that_cannot_be_read_is_not_called_healthy(nomad, why):
    """The token may read neither the clients nor the jobs."""
    nomad.answers |= dict.fromkeys(("/v1/nodes", "/v1/jobs", "/v1/agent/members"), DENIED)

    done = why()

    assert (1, True) == (done.exit_code, "unknown state" in done.output)
    assert "Cannot read the clients: your token does not have `node:read`." in done.output
