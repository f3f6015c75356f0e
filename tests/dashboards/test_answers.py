"""The answers of single panels, by promtool: input series, and the value that a person sees at their end."""

import json

import pytest
import yaml

from alert_rules.choices.settings import Choice, ExpectedRegion, RuleSettings
from dashboards.clients_work import CLIENTS_WORK
from dashboards.cluster_overview import CLUSTER_OVERVIEW
from dashboards.fleet import FLEET
from dashboards.job import JOB
from dashboards.jobs import JOBS
from dashboards.panel import VARIABLES
from dashboards.raft_quorum import RAFT_QUORUM
from dashboards.render import render
from dashboards.review import REVIEW
from dashboards.scheduler_heartbeats import SCHEDULER_HEARTBEATS
from tests.tools import find_or_explain

pytestmark = pytest.mark.slow

PROMTOOLS, ABSENT = find_or_explain("promtool")
SETTINGS = RuleSettings(cluster="demo", regions=(ExpectedRegion(name="global", expected_servers=3),))
PLACE = 'cluster="cluster", region="region"'


@pytest.fixture(params=PROMTOOLS or [pytest.param(None, marks=pytest.mark.skip(reason=ABSENT))], ids=str)
def answers(request, tmp_path):
    """
    A function that says whether promtool finds the expected samples, as labels and values, for each moment asked about.
    """

    def ask(expr, series, expected, interval="1m", **variables):
        for name, value in (VARIABLES | {f"${name}": value for name, value in variables.items()}).items():
            expr = expr.replace(name, value)
        cases = [
            {
                "expr": expr,
                "eval_time": at,
                "exp_samples": [{"labels": each, "value": value} for each, value in samples],
            }
            for at, samples in expected.items()
        ]
        test = {"interval": interval, "input_series": series, "promql_expr_test": cases}
        (tmp_path / "test.yml").write_text(yaml.safe_dump({"tests": [test]}), encoding="utf-8")
        said = request.param.run("test", "rules", str(tmp_path / "test.yml"))
        assert 0 == said.returncode, said.stdout + said.stderr

    return ask


def panel(dashboard, title, settings=SETTINGS):
    """Return a panel of the document that Grafana reads."""
    return next(each for each in json.loads(render(dashboard, settings))["panels"] if each["title"] == title)


def exprs(dashboard, title, settings=SETTINGS):
    return [target["expr"] for target in panel(dashboard, title, settings)["targets"]]


def tiles(dashboard, title):
    """Return one query for all tiles of a stat. The label `tile` has their legend."""
    targets = panel(dashboard, title)["targets"]
    return " or ".join(f'label_replace({each["expr"]}, "tile", "{each["legendFormat"]}", "", "")' for each in targets)


def series(name, values, labels=PLACE):
    return {"series": f"{name}{{{labels}}}", "values": values}


def test_leader_uptime_begins_with_the_election(answers):
    """It counts whole minutes since the last election, up to a day. A start of Prometheus is no election."""
    [expr] = exprs(CLUSTER_OVERVIEW, "Leader uptime")
    led = [
        series("outrider:servers_expected", "3x3600"),
        series("outrider:leader", "1x40 stale _x39 1x3500", f'{PLACE}, instance="a"'),
        series("outrider:leader", "_x41 1x39 stale", f'{PLACE}, instance="b"'),
        series("outrider:server_follows", "0x40 1x39 0x3500", f'{PLACE}, instance="a"'),
        series("outrider:server_follows", "1x40 0x39 1x3500", f'{PLACE}, instance="b"'),
    ]
    a, b = (f'{{instance="{name}"}}' for name in "ab")

    answers(
        expr,
        led,
        {
            "30m": [(f'{{{PLACE}, instance="a"}}', -1)],
            "41m": [(b, 60)],
            "60m": [(b, 1200)],
            "81m30s": [(a, 90)],
            "141m": [(a, 3660)],
            "1519m": [(a, 86340)],
            "3000m": [(f'{{{PLACE}, instance="a"}}', 86400)],
        },
    )
    [mapping] = panel(CLUSTER_OVERVIEW, "Leader uptime")["fieldConfig"]["defaults"]["mappings"]
    assert "over a day" == mapping["options"]["86400"]["text"]
    assert "longer than recorded" == mapping["options"]["-1"]["text"]


def test_zero_elections_are_shown_only_if_the_rules_are_loaded(answers):
    """0 where the rules are loaded, nothing without them, which is no healthy green."""
    [expr] = exprs(CLUSTER_OVERVIEW, "Recent elections")
    expected = series("outrider:servers_expected", "3 3")

    answers(expr, [expected], {"1m": [("{}", 0)]})
    answers(expr, [expected, series("outrider:elections", "2 2")], {"1m": [("{}", 2)]})
    answers(expr, [series("up", "1 1")], {"1m": []})

    defaults = panel(CLUSTER_OVERVIEW, "Recent elections")["fieldConfig"]["defaults"]
    assert "no data" == defaults["noValue"]
    assert ["gray", "blue", "red"] == [step["color"] for step in defaults["thresholds"]["steps"]]


OF = f'{PLACE}, namespace="namespace", exported_job="job", task_group="web"'
LISTED = series("outrider_job_wanted", "1x300", OF)
ROW = '{namespace="namespace", exported_job="job"}'
NAMED = '{namespace="namespace", name="job"}'


def column(name):
    """Return the query of a column of the tables of jobs."""
    tables = [each for each in JOBS.panels if each.columns]
    return next(each.expr for table in tables for each in table.series if each.legend == name)


@pytest.mark.parametrize(("has_exporter", "wanted"), [(True, 3), (False, 2)])
def test_the_wanted_count_is_known_without_the_exporter_too(answers, has_exporter, wanted):
    """
    Nomad's series lack an allocation that failed and is not placed again yet. A former leader does not speak for a job,
    and runs that are over have no row.
    """
    over = OF.replace('"job"', '"job/periodic-1"') + ', parent_id="job", periodic_id="1"'
    told = [
        series(f"nomad_nomad_job_summary_{state}", f"{value} {value}", f'{labels}, instance="{server}"')
        for state, count in {"running": 1, "starting": 0, "queued": 1}.items()
        for labels, server, value in ((OF, "a", count), (OF, "b", 9), (over, "a", 0))
    ]
    told.append(series("outrider:leader", "1 1", f'{PLACE}, instance="a"'))
    if has_exporter:
        told += [series("outrider_job_wanted", "3 3", OF), series("outrider_job_running", "1 1", OF)]

    answers(column("running"), told, {"1m": [(ROW, 1)]})
    answers(column("wanted"), told, {"1m": [(ROW, wanted)]})
    answers(exprs(JOB, "Running and wanted allocations")[1], told, {"1m": [("{}", wanted)]})
    answers(exprs(JOB, "Task groups")[0], told, {"1m": [('{task_group="web"}', wanted - 1)]})


def test_the_allocations_of_runs_add_up_and_those_of_a_job_with_a_longer_id_do_not(answers):
    runs = [
        OF.replace('"job"', f'"job/dispatch-{number}"') + f', parent_id="job", dispatch_id="{number}"'
        for number in (1, 2)
    ]
    told = [
        series(f"nomad_nomad_job_summary_{state}", "1 1", labels)
        for state in ("running", "starting", "queued")
        for labels in (*runs, OF.replace('"job"', '"job-2"'))
    ]
    told.append(series("outrider:leader", "1 1"))

    answers(column("wanted"), told, {"1m": [(ROW, 6), (ROW.replace('"job"', '"job-2"'), 3)]})
    answers(exprs(JOB, "Running and wanted allocations")[1], told, {"1m": [("{}", 6)]})


OF_JOB = f'{PLACE}, namespace="namespace", exported_job="job"'
SUMMARIZED = series("nomad_nomad_job_summary_running", "1 1", OF)
HAS_RUN = series("outrider_job_run_start_seconds", "1700000000 1700000000", OF_JOB)
BLIND = series("outrider_jobs_blind", "1 1", f'{PLACE}, reason="no leader"')
DOWN = series("outrider_job_trouble", "5 5", OF_JOB)


@pytest.mark.parametrize(
    ("given", "state"),
    [
        ([LISTED, SUMMARIZED], 0),
        ([HAS_RUN, SUMMARIZED], 0),
        ([LISTED, SUMMARIZED, DOWN], 5),
        ([LISTED, BLIND, DOWN], 5),
        ([LISTED, BLIND], -1),
        ([HAS_RUN, SUMMARIZED, BLIND], -1),
        ([SUMMARIZED], -1),
    ],
)
def test_a_job_is_ok_only_while_serve_sees_it(answers, given, state):
    answers(column("state"), given, {"1m": [(ROW, state)]})


def test_a_job_that_is_down_counts_and_is_red_without_an_alert(answers):
    """Its owner has turned the alerts off."""
    answers(exprs(JOBS, "Jobs down")[0], [DOWN], {"1m": [("{}", 1)]})
    answers(exprs(JOB, "Running allocations")[2], [DOWN], {"1m": [("{}", -5)]})


def test_the_table_shows_when_the_last_run_of_a_batch_job_started(answers):
    """In milliseconds, as Grafana reads a date. Any other job has a dash."""
    table = panel(JOBS, "Jobs")
    [expr] = [target["expr"] for target in table["targets"] if target["legendFormat"] == "last run"]
    [own] = [each for each in table["fieldConfig"]["overrides"] if each["matcher"]["options"] == "last run"]
    [mapping] = next(each["value"] for each in own["properties"] if each["id"] == "mappings")

    answers(expr, [SUMMARIZED, HAS_RUN], {"1m": [(ROW, 1.7e12)]})
    answers(expr, [SUMMARIZED], {"1m": [(ROW, -1000)]})
    assert "-" == mapping["options"]["-1000"]["text"]


@pytest.mark.parametrize(("event", "status"), [("failed", 2), ("complete", 0), ("restart", 1)])
def test_a_task_that_has_ended_is_not_called_started_while_its_resources_linger(answers, event, status):
    task = f'{OF}, task="t", alloc_id="a", instance="c"'
    told = [series(f"nomad_client_allocs_{name}", "1 1", task) for name in ("cpu_allocated", event)]

    answers(exprs(JOB, "Allocations")[1], told, {"1m": [('{alloc_id="a", task="t", instance="c"}', status)]})


def test_a_job_uses_a_share_of_what_all_its_tasks_reserve(answers):
    """CPU counts for every allocation, and memory for each task. Another namespace has a job of the same name."""
    other = OF.replace('"namespace"', '"other"')
    told = [
        series(name, f"{value} {value}", labels)
        for names, rows in (
            (
                ("nomad_client_allocs_cpu_total_ticks", "nomad_client_allocs_cpu_allocated"),
                ((f'{OF}, alloc_id="a"', 10, 100), (f'{OF}, alloc_id="b"', 140, 400), (other, 900, 900)),
            ),
            (
                ("outrider:task_memory_bytes", "outrider:task_memory_reserved_bytes"),
                ((f'{OF}, task="one"', 70, 100), (f'{OF}, task="two"', 30, 300), (other, 900, 900)),
            ),
        )
        for labels, *values in rows
        for name, value in zip(names, values, strict=True)
    ]

    answers(column("CPU"), told, {"1m": [(NAMED, 0.3)]})
    answers(column("memory"), told, {"1m": [(NAMED, 0.25)]})


def test_runs_count_under_their_parent(answers):
    """In the table and in the history, where only their sum outranks the other jobs."""
    runs = [OF.replace('"job"', f'"job/{run}"') for run in ("periodic-1", "dispatch-2")]
    values = {"cpu_total_ticks": (10, 40), "cpu_allocated": (100, 100), "restart": (20, 20)}
    told = [
        series(f"nomad_client_allocs_{name}", f"{value} {value}", run)
        for name, pair in values.items()
        for run, value in zip(runs, pair, strict=True)
    ]
    told += [series("nomad_client_allocs_restart", f"{n} {n}", OF.replace('"job"', f'"{n}"')) for n in range(21, 34)]
    highest = [(NAMED, 40), *((NAMED.replace('"job"', f'"{n}"'), n) for n in range(23, 34))]
    reserved = series("outrider:task_memory_reserved_bytes", "1 1", runs[0])

    answers(column("CPU"), told, {"1m": [(NAMED, 0.25)]})
    answers(exprs(JOBS, "Task restarts by job")[0], told, {"1m": highest})
    answers(column("restarts"), [reserved], {"1m": [(NAMED, 0)]})
    answers(column("restarts"), [SUMMARIZED], {"1m": []})


@pytest.mark.parametrize(("rss", "used"), [("30 30", 30), ("0 0", 50), ("_ _", 50)])
def test_memory_is_the_usage_where_nomad_reports_no_rss(answers, rss, used):
    """Under cgroup v2 the RSS is missing or 0 before Nomad 1.10.1."""
    task = f'{OF}, task="t", alloc_id="0123abcd-1", role="client", instance="instance"'
    told = [
        series(f"nomad_client_allocs_memory_{name}", values, task)
        for name, values in {"rss": rss, "usage": "50 50", "allocated": "100 100"}.items()
    ]
    of_rss, of_usage, _ = exprs(JOB, "Memory usage by allocation")
    line = [('{allocation="0123abcd", task="t"}', used)]
    row = '{alloc_id="0123abcd-1", task="t", instance="instance"}'

    answers(of_rss, told, {"1m": line if used == 30 else []})
    answers(of_usage, told, {"1m": line if used == 50 else []})
    answers(exprs(JOB, "Allocations")[-1], told, {"1m": [(row, used / 100)]})
    answers(exprs(CLIENTS_WORK, "Task memory usage")[0], told, {"1m": [('{exported_job="job", task="t"}', used)]})


@pytest.mark.parametrize("name", ["outrider_job_oom_kills", "outrider:group_oom_kills"])
def test_out_of_memory_kills_are_shown_with_and_without_the_exporter(answers, name):
    """A job that runs and had no kill shows 0."""
    [expr] = exprs(JOB, "Out-of-memory kills")
    runs = [series("nomad_nomad_job_summary_running", "1 1", OF), series("outrider:leader", "1 1")]

    answers(expr, [*runs, series(name, "2 2", OF)], {"1m": [("{}", 2)]})
    answers(expr, runs, {"1m": [("{}", 0)]})


def test_restarts_are_counted_although_their_counter_ends_after_a_minute(answers):
    """Three of an allocation and one of another; those of two hours ago do not count."""
    told = [
        series("nomad_client_allocs_restart", "5 stale _x100 1 2 stale _x20 1 stale", f'{OF}, task="t", alloc_id="a"'),
        series("nomad_client_allocs_restart", "_x110 1 stale", f'{OF}, task="t", alloc_id="b"'),
    ]
    reserved = series("outrider:task_memory_reserved_bytes", "1x300", OF)

    answers(column("restarts"), [*told, reserved], {"140m": [(NAMED, 4)], "250m": [(NAMED, 0)]})
    answers(exprs(JOB, "Task restarts")[0], told, {"140m": [("{}", 4)]})


def test_a_restart_counts_if_its_client_dies_seconds_later(answers):
    """The series begins and ends between two steps of the subquery."""
    told = series("nomad_client_allocs_restart", "_x7 1 1 stale", f'{OF}, task="t", alloc_id="a"')

    answers(column("restarts"), [told], {"5m": [(NAMED, 1)]}, interval="5s")


def test_a_failed_scrape_adds_no_restart(answers):
    told = series("nomad_client_allocs_restart", "_x7 1 2 stale 2 2 stale", f'{OF}, task="t", alloc_id="a"')

    answers(column("restarts"), [told], {"10m": [(NAMED, 2)]}, interval="15s")


@pytest.mark.parametrize(("status", "value"), [("running", 1), ("promotion", 2), ("failed", 3), ("", 0)])
def test_a_job_without_a_running_deployment_shows_it_as_complete(answers, status, value):
    """The exporter reports only incomplete deployments. Without an exporter, the column is empty."""
    lasts = [
        series(
            "outrider_job_deployment_seconds",
            "9 9",
            f'{PLACE}, namespace="namespace", exported_job="job", status="{status}"',
        )
    ]
    expr = column("last deployment")

    answers(expr, [series("outrider_job_wanted", "3 3", OF), *(lasts if status else [])], {"1m": [(ROW, value)]})
    answers(expr, [series("up", "1 1")], {"1m": []})


def test_the_heartbeat_ttl_uses_the_configured_rate(answers):
    """It is computed as in the alert, whose threshold is the line."""
    title = "Heartbeat TTL"
    choice = Choice(numbers={"rate": 100.0, "limit": 30.0})
    theirs = RuleSettings(cluster="demo", regions=SETTINGS.regions, choices={"NomadHeartbeatsStretched": choice})
    heard = series("outrider:heartbeats_active", "5000 5000")
    labels = '{cluster="cluster", region="region"}'

    answers(exprs(SCHEDULER_HEARTBEATS, title)[0], [heard], {"1m": [(labels, 100)]})
    answers(exprs(SCHEDULER_HEARTBEATS, title, theirs)[0], [heard], {"1m": [(labels, 50)]})

    lines = [
        panel(SCHEDULER_HEARTBEATS, title, each)["fieldConfig"]["defaults"]["thresholds"]["steps"][1]["value"]
        for each in (SETTINGS, theirs)
    ]
    assert [60, 30] == lines


@pytest.mark.parametrize(("interval", "marked", "unmarked"), [("1m", "41m", "43m"), ("1h", "60m", "120m")])
def test_a_new_leader_and_a_short_alert_are_marked_whatever_the_step(answers, interval, marked, unmarked):
    """
    What happened between two steps of a long range stands at the second; Grafana fills in the length of its steps.
    """
    notes = {note["name"]: note["expr"] for note in json.loads(render(REVIEW, SETTINGS))["annotations"]["list"]}
    leads, fires = f'{PLACE}, instance="b"', f'{PLACE}, alertname="A", alertstate="firing", severity="warning"'

    answers(
        notes["New leaders"],
        [series("outrider:leader", "_x41 1x200", leads)],
        {marked: [(f"outrider:leader{{{leads}}}", 1)], unmarked: []},
        __interval=interval,
    )
    answers(
        notes["Warnings"],
        [series("ALERTS", "_x41 1 stale", fires)],
        {marked: [(f'{{{PLACE}, alertname="A", severity="warning"}}', 1)], unmarked: []},
        __interval=interval,
    )


def test_an_alert_counts_once_whoever_sends_it(answers):
    """Two `serve` processes export three alerts. Prometheus fires one of them too, and one of its own."""
    page = f'{PLACE}, severity="critical"'
    of_serve = ('alertname="A"', 'alertname="B", agent="a"', 'alertname="B", agent="b"')
    of_rules = ('alertname="A", decided_by="prometheus"', 'alertname="C"')
    given = [series("ALERTS", "1x5", f'{page}, alertstate="firing", {alert}') for alert in of_rules]
    for name in ("serve-1", "serve-2"):
        given += [series("outrider_alert_firing", "1x5", f'{page}, instance="{name}", {alert}') for alert in of_serve]

    answers(exprs(CLUSTER_OVERVIEW, "Alerts")[0], given, {"1m": [("{}", 4)]})


def test_the_heartbeat_ttl_of_a_small_cluster_is_nomads_minimum(answers):
    """A client of a real Nomad with two clients reported a `heartbeat_ttl` of 17.2 s."""
    shortest, longest = exprs(SCHEDULER_HEARTBEATS, "Heartbeat TTL")
    heard = [series("outrider:heartbeats_active", "2 2 5000")]

    answers(shortest, heard, {"1m": [(f"{{{PLACE}}}", 10)]})
    answers(longest, heard, {"1m": [(f"{{{PLACE}}}", 20)], "2m": [(f"{{{PLACE}}}", 200)]})


def test_a_server_without_a_vote_adds_no_failure_tolerance(answers):
    """Three servers answer scrapes. Autopilot doubts one for a moment, and later for good; then two die."""
    [expr] = exprs(CLUSTER_OVERVIEW, "Failures tolerated")
    told = [
        series("outrider:servers_up", "3x23 1"),
        series("outrider:servers_quorum", "2x24"),
        series("outrider:failure_tolerance", "1x5 0 1x3 0x12 1"),
    ]

    expected = {"1m": 1, "3m": 0, "4m": -1}
    answers(expr, told, {at: [(f"{{{PLACE}}}", value)] for at, value in expected.items()}, interval="10s")


def test_a_leader_that_only_its_followers_show_is_not_called_missing(answers):
    """At 60 s scrapes, its own counters have a rate a minute later."""
    told = [series("outrider:servers_expected", "3 3"), series("outrider:leader_signals", "0 1")]
    expected = {"0m": [('{tile="no leader"}', -1)], "1m": [('{tile="not known yet"}', -2)]}

    answers(tiles(CLUSTER_OVERVIEW, "Leader"), told, expected)


@pytest.mark.parametrize(("silent", "heard", "alive"), [("1 1", "3 3", 2), ("_ _", "1 1", 1), ("_ _", "_ _", 3)])
def test_a_client_is_alive_if_it_answers_and_sends_heartbeats(answers, silent, heard, alive):
    """`outrider:clients_down` leaves out a dead client that was drained, and knows nothing of heartbeats."""
    told = [
        series("outrider:clients_targeted", "3 3"),
        series("outrider:clients_down", "0 0"),
        series("outrider:client_silent", silent, f'{PLACE}, instance="c"'),
        series("outrider:heartbeats_active", heard),
    ]
    shown = f"sum by (part, whole) ({tiles(CLIENTS_WORK, 'Clients alive')})"

    answers(shown, told, {"1m": [(f'{{part="{alive}", whole="3"}}', int(alive < 3))]})
    answers(exprs(FLEET, "Region status")[6], told, {"1m": [(f"{{{PLACE}}}", 3 - alive)]})


LEADS = f'{PLACE}, role="server", instance="a"'
LEADER = series("outrider:leader", "1 1", f'{PLACE}, instance="a"')


def test_a_job_that_was_placed_is_not_blocked_any_more(answers):
    """A real Nomad kept exporting zeros for 22 jobs. A job that lacks only a client has zeros too, and is queued."""
    jobs = {"placed": (0, 0), "constrained": (0, 1), "large": (512, 1)}
    told = [
        series(f"nomad_nomad_{name}", f"{value} {value}", f'{LEADS}, namespace="n", exported_job="{job}"')
        for job, values in jobs.items()
        for name, value in zip(("blocked_evals_job_memory", "job_summary_queued"), values, strict=True)
    ]
    rows = [(f'{{namespace="n", exported_job="{job}"}}', jobs[job][0]) for job in ("constrained", "large")]

    answers(exprs(SCHEDULER_HEARTBEATS, "Blocked jobs")[1], [LEADER, *told], {"1m": rows})
    assert "mbytes" == panel(SCHEDULER_HEARTBEATS, "Blocked jobs")["fieldConfig"]["defaults"]["unit"]


def test_a_single_evaluation_has_its_times(answers):
    """The values are those of a real Nomad, for an evaluation that had been blocked."""
    labels = f'{LEADS}, eval_type="service"'
    told = [
        series(f"nomad_nomad_broker_{name}_time_{part}", f"_ {value}", labels)
        for name, total in {"wait": 0.25, "process": 39.5}.items()
        for part, value in {"sum": total, "count": 1}.items()
    ]

    for expr, value in zip(exprs(SCHEDULER_HEARTBEATS, "Evaluation latency by type"), (0.25, 39.5), strict=True):
        answers(expr, told, {"1m": [('{eval_type="service"}', value)]})


def test_followers_and_clients_have_names_or_short_ids(answers):
    known, unknown = "46f2f7f0-154c-9629-4828-a6910e7acf9d", "084107e7-c3e0-3901-c95a-f7b5668c8f9c"
    told = [
        LEADER,
        series("outrider_autopilot_member", "1 1", f'{PLACE}, peer_id="{known}", member="b.example.com.global"'),
        series("nomad_client_allocations_running", "1 1", f'{PLACE}, role="client", instance="c", node_id="{known}"'),
    ]
    for uuid in (known, unknown):
        told.append(series("nomad_raft_replication_heartbeat_sum", "2 4", f'{LEADS}, peer_id="{uuid}"'))
        told.append(series("nomad_raft_replication_heartbeat_count", "1 2", f'{LEADS}, peer_id="{uuid}"'))
        told.append(series("nomad_nomad_plan_node_rejected", "2 2", f'{LEADS}, node_id="{uuid}"'))
    short = ('{id="084107e7"}', 2)
    followers = f"max by (name, id) ({tiles(RAFT_QUORUM, 'Heartbeat latency by follower')})"
    clients = f"max by (name, id) ({tiles(SCHEDULER_HEARTBEATS, 'Plan rejections by client')})"

    answers(followers, told, {"1m": [('{name="b.example.com"}', 2), short]})
    answers(clients, told, {"1m": [('{name="c"}', 2), short]})


def test_each_version_is_counted_once_and_go_versions_only_without_serve(answers):
    [expr] = exprs(FLEET, "Server versions by region")
    of_go = [series("go_info", "1 1", f'{LEADS}, version="go1.26.1"')]
    of_serve = [
        series("outrider_server_info", "1 1", f'{PLACE}, instance="{process}", server="{server}", version="{version}"')
        for process in ("serve-1", "serve-2")
        for server, version in {"a": "1.11.3", "b": "1.11.3", "c": "1.10.0"}.items()
    ]

    rows = [(f'{{{PLACE}, version="1.11.3"}}', 2), (f'{{{PLACE}, version="1.10.0"}}', 1)]
    answers(expr, [*of_go, *of_serve], {"1m": rows})
    answers(expr, of_go, {"1m": [(f'{{{PLACE}, version="built with go1.26.1"}}', 1)]})


def test_leader_uptime_sees_an_early_failover_and_a_leader_that_is_elected_again(answers):
    [expr] = exprs(CLUSTER_OVERVIEW, "Leader uptime")
    a, b = (f'{PLACE}, instance="{name}"' for name in "ab")
    given = [
        series("outrider:servers_expected", "3x30"),
        series("outrider:leader", "1 1 stale", a),
        series("outrider:leader", "_ _ 1x28", b),
        series("outrider:server_follows", "1 1 0x28", b),
        series("nomad_raft_state_leader", "_x20 1 1 stale", b),
    ]

    answers(expr, given, {"4m": [('{instance="b"}', 180)], "25m": [('{instance="b"}', 240)]})


def test_a_server_that_leaves_service_discovery_is_down_until_it_is_replaced(answers):
    a, b = (f'instance="{name}"' for name in "ab")
    given = [
        series("outrider:server_vanished", "_ 1 stale", a),
        series("outrider:server_up", "1 stale", a),
        series("outrider:server_up", "_ _ 1", b),
    ]
    expected = {"1m": [(f"{{{a}}}", 0)], "2m": [(f"{{{b}}}", 1)]}

    answers(exprs(CLUSTER_OVERVIEW, "Server state")[0], given, expected, cluster="", region="")


def of_rules(name, labels="", place=PLACE):
    return series("ALERTS", "1 1", f'{place}, severity="critical", alertstate="firing", alertname="{name}"{labels}')


def of_serve(name, labels=""):
    return series(
        "outrider_alert_firing", "1 1", f'{PLACE}, severity="critical", instance="serve", alertname="{name}"{labels}'
    )


def test_server_state_shows_the_new_leader_while_the_alert_still_fires(answers):
    given = [of_serve("NomadQuorumLost"), of_rules("NomadQuorumLost"), LEADER]
    state, alert = exprs(CLUSTER_OVERVIEW, "Server state")

    answers(state, given, {"1m": [(f'{{{PLACE}, instance="a"}}', 3)]})
    answers(alert, given, {"1m": [('{alertname="NomadQuorumLost"}', 9)]})


def page(title, process="serve", job=""):
    return series("outrider_page", "1 1", f'{PLACE}, instance="{process}", title="{title}", exported_job="{job}"')


def banner(dashboard):
    return f"max by (title, alertname) ({tiles(dashboard, 'Critical alerts')} > 0)"


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ([page("2 are down", process, job) for process in "ab" for job in "xy"], ['title="2 are down"']),
        ([page("api is down"), of_rules("Mine")], ['title="api is down"', 'alertname="Mine"']),
        ([page("Quorum lost"), of_serve("NomadQuorumLost"), of_rules("NomadQuorumLost")], ['title="Quorum lost"']),
        ([of_rules("NomadQuorumLost"), of_rules("NomadNoLeader")], ['alertname="NomadQuorumLost"']),
        (
            [of_serve("NomadNoLeader"), of_rules("NomadNoLeader", place='cluster="cluster", region="west"')],
            ['alertname="NomadNoLeader"'],
        ),
    ],
)
def test_the_banner_has_one_tile_for_each_page_whoever_sends_it(answers, given, expected):
    answers(banner(FLEET), given, {"1m": [(f"{{{labels}}}", 1) for labels in expected]})


def test_without_labels_the_banner_leaves_out_alerts_that_are_not_about_nomad(answers):
    given = [of_rules(name, place='job="any"') for name in ("PostgresDown", "NomadMine")]

    answers(banner(CLUSTER_OVERVIEW), given, {"1m": [('{alertname="NomadMine"}', 1)]}, cluster="", region="")


def test_one_blind_region_keeps_the_fleet_from_being_green(answers):
    west = 'cluster="cluster", region="west"'
    given = [series("outrider:servers_expected", "3 3", place) for place in (PLACE, west)]
    given += [series("up", "1 1", f'{place}, role="exporter"') for place in (PLACE, west)]
    given.append(series("outrider_pages", "0 0"))
    unknown = '{tile="unknown: serve is down or cannot read Nomad"}'

    answers(tiles(FLEET, "Critical alerts"), given, {"1m": [(unknown, -1)]})
