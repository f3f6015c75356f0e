"""What `make bench ONLY=dashboards` measures: every query of the overview, over a history in which each has an answer."""

import pytest

from alert_rules.queries.series import KNOWN
from dashboards.cluster_overview import CLUSTER_OVERVIEW
from dashboards.job import JOB
from dashboards.jobs import JOBS
from telemetry.catalogue.metric import Role
from tests.bench.dashboards_bench import questions
from tests.bench.history import CLUSTER, RANGE_SECONDS, REGION, family, names

END = 1_800_000_000.0
TARGET = {"cluster", "region", "role", "job", "instance"}
FEW = 12


@pytest.mark.parametrize("name", sorted({*names(CLUSTER_OVERVIEW), *names(JOBS), *names(JOB)}))
def test_a_metric_of_the_history_has_the_labels_of_the_catalogue(name):
    """A recorded series has its own labels alone, an agent's its own and those of its target."""
    metric = KNOWN.find(name).metric

    labels = {frozenset(series.labels) for series in family(name, FEW)}

    if metric.exporter is Role.RULE:
        assert {frozenset(metric.labels)} == labels
    elif name == "ALERTS":
        assert all({"alertname", "alertstate", "severity", "cluster", "region"} <= each for each in labels)
    elif {"namespace"} < set(metric.labels):
        # A job's name is in `exported_job`; labels that few jobs have are left out.
        named = {*TARGET, "exported_job", "namespace"}
        assert all(named <= each <= {*metric.labels, *named} for each in labels)
    else:
        assert {frozenset({*metric.labels, *TARGET})} == labels


def test_the_history_covers_the_look_back_of_each_query():
    """A day more for the time that a leader has led; the lookback of a selector for all others."""
    back = names(CLUSTER_OVERVIEW)

    assert 86_400 + RANGE_SECONDS == back["outrider:leader"]
    assert 300 + RANGE_SECONDS == back["outrider:servers_up"]
    assert 5 + FEW == len(family("process_resident_memory_bytes", FEW))


def test_every_query_and_mark_is_asked_with_grafanas_steps():
    """Panels of a half and a third of a page of 1,920 pixels have a point every 20 and 30 s, wide ones each scrape."""
    asked = questions(CLUSTER_OVERVIEW, END)

    wanted = sum(len(panel.series) for panel in CLUSTER_OVERVIEW.panels) + len(CLUSTER_OVERVIEW.notes)
    steps = {each.name: each.step_seconds for each in asked}
    assert wanted == len(asked) == len(steps)
    assert all(f'cluster="{CLUSTER}", region="{REGION}"' in each.expr for each in asked)
    assert not any("$" in each.expr.replace("$1", "") for each in asked)
    assert (None, 20.0, 30.0, 15.0) == (
        steps["leader.A"],
        steps["server_state.A"],
        steps["commit_latency.A"],
        steps["marks.critical_alerts"],
    )
