"""How many series a metric makes, against the recorded scrapes of a real Nomad."""

from pathlib import Path

import pytest

from telemetry.catalogue import (
    CATALOGUE,
    OPTIONAL_LABELS,
    Presence,
    Role,
    broker,
    client,
    exporter,
    find,
    job,
    outrider,
    raft,
    rpc,
)
from telemetry.catalogue.cardinality import ClusterSize, Per, lines, per, series, total_lines
from telemetry.render import series_in_words
from telemetry.shared.scraped import read_exposition
from tests.telemetry.both_ways import series_by_name

GOLDEN = Path(__file__).parent.parent / "golden" / "nomad-2.0.5"
# The measured cluster had 7 task groups, 3 allocations that awaited rescheduling, and 4 tasks on the client.
MEASURED = ClusterSize(servers=3, clients=2, jobs=7, allocations=8, waiting=3)
ROLES = {"leader": Role.SERVER, "follower": Role.SERVER, "client": Role.CLIENT}


@pytest.mark.parametrize("role", ROLES)
def test_no_more_is_recorded_than_predicted(role):
    """
    The prediction of each metric is an upper bound of what the measured cluster exported, and exact for metrics that are
    always there, or that node and allocation metrics bring.
    """
    always = {Presence.ALWAYS} | ({Presence.WHEN_CONFIGURED} if role == "client" else set())
    seen = series_by_name(read_exposition((GOLDEN / f"{role}.prom").read_text()))
    wrong = {}
    for name, many in seen.items():
        metric = (find(name) or find(f"{name}_count")).metric
        predicted = series(metric, MEASURED)
        if many > predicted // max(1, len(metric.expansions)) or (metric.present in always and many != predicted):
            wrong[name] = many, predicted

    assert len(seen) > 60
    assert {} == wrong


@pytest.mark.parametrize(
    ("metric", "counted_by", "size", "role", "expected"),
    [
        (raft.REPLICATION_HEARTBEAT, Per.PEER, {"servers": 5}, Role.AGENT, 4),
        (job.SUMMARY_QUEUED, Per.TASK_GROUP, {"jobs": 9}, Role.AGENT, 9),
        (broker.WAIT_TIME, Per.EVALUATED_JOB, {"jobs": 9}, Role.AGENT, 18),
        (client.ALLOCS_MEMORY_RSS, Per.ALLOCATION, {"clients": 3, "allocations": 10}, Role.AGENT, 4),
        # For a minute those with the old labels stay, each core's included.
        (client.HOST_CPU_IDLE, Per.CORE, {"cores": 4, "node_states": 2}, Role.AGENT, 8),
        (client.TASKS_RUNNING, Per.NODE, {"node_states": 2}, Role.AGENT, 2),
        (rpc.RPC_QUERY, Per.AGENT, {}, Role.AGENT, 1),
        (outrider.SINK_DROPPED_TOTAL, Per.SINK, {}, Role.AGENT, 3),
        (outrider.EVALUATION_DURATION_SECONDS, Per.SCHEDULER, {}, Role.AGENT, 5),
        # An agent exports its own term, and an exporter those of all five servers. Its own series count once.
        (outrider.RAFT_TERM, Per.AGENT, {"servers": 5}, Role.AGENT, 1),
        (outrider.RAFT_TERM, Per.AGENT, {"servers": 5}, Role.EXPORTER, 5),
        (exporter.INFO, Per.AGENT, {"servers": 5}, Role.EXPORTER, 1),
    ],
)
def test_the_labels_say_how_many_series_a_metric_has(metric, counted_by, size, role, expected):
    """Peers, task groups, triggers, tasks and cores are told apart."""
    assert counted_by is per(metric)
    assert expected == series(metric, ClusterSize(**({"servers": 3} | size)), role)


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("outrider_raft_term", "1; from `serve`, 1 for each server"),
        ("outrider_server_info", "1 for each server"),
        ("outrider_autopilot_member", "1 for each server"),
        ("outrider_autopilot_healthy", "1"),
        ("outrider_nodes_draining", "1"),
        ("outrider_job_late_seconds", "at most 1 for each job"),
        ("outrider_job_runs_failed", "at most 1 for each job"),
        ("outrider_job_down", "at most 1 for each task group"),
        ("outrider_job_sidecars_down", "1 for each set of labels"),
        ("outrider_driver_unhealthy", "1 for each set of labels"),
        ("outrider_alert_firing", "1 for each open alert"),
        ("ALERTS", "1 for each set of labels"),
    ],
)
def test_the_manual_counts_the_exporters_series_for_the_whole_region(name, words):
    """A label such as `server` or `job` does not mean the same as in an agent's metrics."""
    assert words == series_in_words(find(name).metric)


def test_no_metric_of_the_exporter_is_counted_like_a_servers():
    """The exporter has no Raft peers, and its label `job` does not mean a blocked evaluation."""
    found = {per(metric) for metric in CATALOGUE if metric.exporter is Role.EXPORTER}

    assert {Per.AGENT, Per.SERVER, Per.JOB, Per.WATCHED_GROUP, Per.WATCHED_CLIENT, Per.ALERT, Per.OTHER} == found


def test_a_summary_has_five_lines_a_series_and_a_histogram_three_beside_its_buckets():
    """
    The heartbeats of a leader of five servers are four series; twelve buckets are there for each type of scheduler.
    """
    size = ClusterSize(servers=5)

    assert 4 * 5 == lines(raft.REPLICATION_HEARTBEAT, size)
    assert 12 == len(outrider.EVALUATION_DURATION_SECONDS.buckets)
    assert 5 * 15 == lines(outrider.EVALUATION_DURATION_SECONDS, size)


def test_the_labels_of_every_metric_of_nomad_have_a_predictable_count():
    """No metric of Nomad's has labels whose number nobody can tell."""
    assert [] == [metric.name for metric in CATALOGUE if metric.name.startswith("nomad_") and per(metric) is Per.OTHER]
    assert all(label in {"parent_id", "periodic_id", "dispatch_id"} for label in OPTIONAL_LABELS)


def test_jobs_are_what_makes_a_scrape_grow():
    """A thousand jobs more are 37,000 lines more on the leader: seven gauges, and three summaries for two triggers."""
    few, many = (total_lines(CATALOGUE, Role.SERVER, ClusterSize(servers=3, jobs=jobs)) for jobs in (0, 1_000))

    assert 37_000 == many - few


def test_an_impossible_cluster_size_is_refused():
    """There is a server at least, and nothing is less than none."""
    with pytest.raises(ValueError, match="0 servers"):
        ClusterSize(servers=0)
    with pytest.raises(ValueError, match="jobs is -1"):
        ClusterSize(servers=1, jobs=-1)
