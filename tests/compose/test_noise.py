"""The advice on noise: what it suggests, what it must never suggest, and that its lines can be pasted."""

import pytest
from markdown_it import MarkdownIt
from msgspec import structs

from compose.inspection.noise import NoiseEvidence, PastAlert, noise_of
from compose.inspection.report import Report, Reports
from compose.inspection.report_formats import as_markdown, as_text
from compose.serve.evidence.recorded import IncidentHistory
from compose.settings.file import load_any_settings, load_settings
from compose.settings.jobs import read_job_defaults
from compose.settings.thresholds import thresholds_of
from compose.settings.yaml_reader import read_sections
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.records import AlertEvidence, AlertRecord, Brief, Ending
from telemetry.history.availability import AvailabilityState, JobAvailability
from telemetry.jobs.owner import owner_of
from tests.compose.delivery import world as alertmanager
from tests.compose.notify import world as notify

START, PERIOD, DAY = 1_000_000.0, 2_520.0, 86_400.0
GONE, UP = AvailabilityState.GONE, AvailabilityState.UP
FULL = "cluster: c\nservers: [{name: s, address: 's:1'}]\n"


def alert(name, subject, at, seconds, ending=Ending.RECOVERED, severity="", pool=""):
    subject = (*subject, "main", "docker")[: len(BY_NAME[name].subject)]
    record = AlertRecord(
        name, subject, START + at + 30, 1, owner=("", severity, ""), ended_at=START + at + seconds + 30, ending=ending
    )
    return PastAlert(record.with_brief(Brief(since=START + at, recovered_at=START + at + seconds)), 2, pool)


def repeated(name, subject, seconds, times=4, **more):
    return [alert(name, subject, 600 * turn, seconds, **more) for turn in range(times)]


def job(namespace, name, kind="service", state=UP):
    seconds = dict.fromkeys(("up_seconds", "down_seconds", "unknown_seconds", "off_seconds"), 0.0)
    return JobAvailability(namespace=namespace, job=name, team="", type=kind, state=state, availability=None, **seconds)


def previews(namespace="preview", stem="pr", ending=Ending.PURGED, state=GONE):
    names = [f"{stem}-{4711 + number}" for number in range(8)]
    past = [alert("NomadJobDown", (namespace, name), 300 * turn, 150, ending) for turn, name in enumerate(names[:3])]
    return {"past_alerts": past, "jobs": [job(namespace, name, state=state) for name in names]}


def lost(pool, times=4, ending=Ending.REPLACED):
    return [alert("NomadClientDown", (f"{pool}-{turn}",), 600 * turn, 100, ending, pool=pool) for turn in range(times)]


def runs(name, kind, interval, failed):
    return {
        "past_alerts": [alert("NomadBatchJobFailed", ("ci", name), 100, 20)],
        "jobs": [job("ci", name, kind)],
        "failures": {("ci", name): [START + interval * run for run in failed]},
        "launches": lambda *_: [START + interval * run for run in range(20)],
    }


def resubmitted():
    family = runs("export-*", "family", 12, [3, 20, 41])
    failures = family["failures"] | {("ci", "export-1043"): [START + 900]}
    return family | {"jobs": [*family["jobs"], job("ci", "export-1043", "batch")], "failures": failures}


def noise(period=PERIOD, **evidence):
    return noise_of(NoiseEvidence(since=START, now=START + period, **evidence))


def lines(**evidence):
    return [line.strip() for line in noise(**evidence).settings.splitlines() if "#" not in line]


def test_many_bare_exit_codes_suggest_quoting_stderr_as_a_comment():
    past = [alert("NomadJobCrashLooping", ("prod", name), 0, 100) for name in "abc"]
    bare = [each._replace(record=each.record.with_brief(Brief(has_only_exit_code=True))) for each in past]

    assert "quote_stderr" not in noise(past_alerts=past).settings
    assert "quote_stderr" in noise(past_alerts=bare).settings
    assert [] == lines(past_alerts=bare)


def busy():
    builds, preview = runs("build-*", "family", 12, [3, 20, 41]), previews()
    past = [
        *builds["past_alerts"],
        *preview["past_alerts"],
        *lost("spot"),
        *repeated("NomadJobDown", ("data", "backfill"), 105, severity="warning"),
        *repeated("NomadSystemJobMissing", ("prod", "logs"), 80),
        *repeated("NomadDriverUnhealthy", ("c2",), 110),
        alert("NomadJobDown", ("prod", "checkout"), 600, 150),
        alert("NomadJobDown", ("prod", "ledger"), 1_860, 180),
        alert("NomadClientDown", ("c1",), 1_860, 180, pool="default"),
    ]
    return builds | {"past_alerts": past, "jobs": builds["jobs"] + preview["jobs"]}


def test_each_kind_of_normal_work_gets_its_mildest_setting_and_the_outages_get_none():
    assert [
        "jobs:",
        '- {namespace: "data", job: "backfill", down_after: 3m}',
        '- {namespace: "prod", job: "logs", rules: {NomadSystemJobMissing: {for: 2m}}}',
        '- {namespace: "preview", job: "pr-*", severity: info}',
        '- {namespace: "ci", job: "build-*", rules: {NomadBatchJobFailed: {stray: 0}}}',
        "rules:",
        "NomadDriverUnhealthy: {for: 3m}",
        "serve:",
        'elastic_node_pools: ["old", "spot"]',
    ] == lines(**busy(), elastic_pools=("old",))
    assert all(source.hides.startswith("Hides") for source in noise(**busy()).sources)


@pytest.mark.parametrize(("newcomers", "expected"), [(("new",), ["serve:", 'elastic_node_pools: ["spot"]']), ((), [])])
def test_open_warnings_suggest_an_elastic_pool_if_new_clients_have_followed(newcomers, expected):
    still_open = {"ended_at": 0.0, "ending": None, "evidence": AlertEvidence(names=newcomers)}
    past_alerts = [past._replace(record=structs.replace(past.record, **still_open)) for past in lost("spot")]

    assert expected == lines(past_alerts=past_alerts)


@pytest.mark.parametrize("before", ["", FULL])
def test_the_lines_load_as_they_are_and_are_not_suggested_twice(tmp_path, before):
    file = tmp_path / "outrider.yaml"
    file.write_text(before + noise(**busy()).settings)

    settings = (load_settings if before else load_any_settings)(file)
    present = {
        "defaults": read_job_defaults(read_sections(file.read_text(), file.name)),
        "thresholds": thresholds_of(settings.rules),
    }
    again = noise(**busy(), **present, elastic_pools=settings.serve.elastic_node_pools)

    assert "" == again.settings
    assert all("already" in source.advice for source in again.sources)


@pytest.mark.parametrize(
    "name", ["a*", "[ab]", "a?", 'a"b', "a\\n", "a\nrules:", "```", "yes", "#a", "é\U0001f600\x1b\u202e\x85", "{a,b}"]
)
def test_a_line_matches_only_its_job_whatever_the_name(tmp_path, name):
    found = noise(past_alerts=repeated("NomadJobDown", ("n*", name), 45), jobs=[job("n*", name)])
    parts = dict.fromkeys(("notes", "incidents", "teams", "jobs", "failed_runs", "alerts"), ())
    reports = Reports(regions=[Report(cluster="c", region="r", since=0, until=1, noise=found, **parts)])
    [fence] = [token.content for token in MarkdownIt().parse(as_markdown(reports)) if token.type == "fence"]
    assert as_text(reports, 40).endswith(f"\n\n{fence}")
    (tmp_path / "o.yaml").write_text(fence)
    load_any_settings(tmp_path / "o.yaml")

    defaults = read_job_defaults(read_sections((tmp_path / "o.yaml").read_text(), "o.yaml"))

    jobs = [("n*", name), ("n*", "a"), ("n*", "ab"), ("no", name)]
    assert [60, 30, 30, 30] == [owner_of(*each, {}, defaults).down_after_seconds for each in jobs]


WEB = ("prod", "web")
REAL = {
    "two short outages": {"past_alerts": repeated("NomadJobDown", WEB, 45, times=2)},
    "long outages": {"past_alerts": repeated("NomadJobDown", WEB, 150)},
    "short outages of four groups at once": {"past_alerts": [alert("NomadJobDown", (*WEB, g), 0, 45) for g in "abcd"]},
    "four short outages in a month": {"past_alerts": repeated("NomadJobDown", WEB, 45), "period": 30 * DAY},
    "outages that a person ends": {"past_alerts": repeated("NomadJobDown", WEB, 45, ending=Ending.STOPPED)},
    "a job that is critical by choice": {"past_alerts": repeated("NomadJobDown", WEB, 45, severity="critical")},
    "crashes": {"past_alerts": repeated("NomadJobCrashLooping", WEB, 45)},
    "the quorum": {"past_alerts": repeated("NomadQuorumLost", (), 20) + repeated("NomadQuorumAtRisk", (), 50)},
    "a server": {"past_alerts": repeated("NomadServerDown", ("s1",), 140)},
    "shards": previews("dev", "shard", Ending.RECOVERED, UP),
    "releases with a job each": previews("prod", "api"),
    "clients of the default pool": {"past_alerts": lost("default")},
    "two dead clients": {"past_alerts": lost("database", times=2)},
    "a nightly job": runs("backup", "periodic", DAY, [3, 9, 15]),
    "a streak": runs("thumbnail", "parameterized", 10, range(30, 60)),
    "failures of one customer": runs("export-*", "family", 12, [3, 20, 41])
    | {"with_shared_trait": [("ci", "export-*")]},
    "an ID that is submitted again, and fails": resubmitted(),
}


@pytest.mark.parametrize("case", REAL)
def test_what_may_be_real_gets_no_setting(case):
    assert [] == lines(**REAL[case])


def test_a_pattern_never_covers_a_job_outside_the_family():
    preview, builds = previews(), runs("build-*", "family", 12, [3, 20])
    preview["jobs"].append(job("preview", "pr-gateway"))
    builds["jobs"].append(job("ci", "build-release", "periodic"))
    builds["past_alerts"] = repeated("NomadBatchJobFailed", ("ci", "build-*"), 20)

    assert '- {namespace: "preview", job: "pr-[0-9]*", severity: info}' in lines(**preview)
    assert ["No advice: the pattern also matches the job build-release."] == [
        each.advice for each in noise(**builds).sources
    ]


def test_alerts_that_notify_nobody_are_no_noise():
    assert [] == noise(past_alerts=repeated("NomadJobDown", WEB, 45, severity="info")).sources


def test_one_persons_messages_are_counted_with_notify():
    world = notify.World()

    world.down("web").wait(20 * 60, step=5).up("web").wait(100)

    assert 3 == len(world.phone.got) == len(world.chat.got) == len(world.notifier._feed.sent.hand_over())


def test_the_messages_to_alertmanager_are_counted():
    world = alertmanager.World()

    world.down("web").wait(100).up("web").wait(400)

    assert 2 == len(world.got()) == len(world.serves[0].posting.feed.sent.hand_over())


def test_messages_and_the_pool_outlast_the_client_and_a_restart(tmp_path):
    opened = AlertRecord("NomadClientDown", ("spot-1",), START, 1)
    ended = AlertRecord("NomadClientDown", ("spot-1",), START, 1, ended_at=START + 100)
    history = IncidentHistory(tmp_path / "incidents.json")
    history.take([opened], START, sent=[opened], pools={("spot-1",): "spot"})
    history.take([ended], START + 100, sent=[ended])

    history = IncidentHistory(tmp_path / "incidents.json")

    assert [(2, "spot")] == [(tally.messages, tally.pool) for tally in history.tallies.values()]
    history.take([], START + 31 * DAY)
    assert {} == history.tallies
