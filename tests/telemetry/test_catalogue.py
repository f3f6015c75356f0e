"""The catalogue against the recorded scrapes of a real Nomad, and its lookups."""

import json
import re
from pathlib import Path

import pytest

from telemetry.catalogue import (
    CATALOGUE,
    OPTIONAL_LABELS,
    Catalogue,
    Kind,
    Metric,
    Part,
    Presence,
    Role,
    Unit,
    broker,
    client,
    find,
    metrics_of,
    outrider,
    raft,
)
from telemetry.catalogue.deviations import DEVIATIONS
from telemetry.shared.scraped import read_exposition

GOLDEN = Path(__file__).parent.parent / "golden" / "nomad-2.0.5"
NAMES = json.loads((GOLDEN / "metric-names.json").read_text())
PEER_IN_NAME = re.compile(r"_[0-9a-f]{8}(_[0-9a-f]{4}){3}_[0-9a-f]{12}(_sum|_count)?\Z")
NOT_IN_A_NAME = re.compile(r"[.\-/ =]")


def a_metric(name="x", kind=Kind.GAUGE, **changes):
    fields = {
        "unit": Unit.NONE,
        "exporter": Role.AGENT,
        "present": Presence.ALWAYS,
        "meaning": "A thing.",
        "source": "test",
    }
    return Metric(name=name, kind=kind, **(fields | changes))


@pytest.mark.parametrize(
    ("recording", "role"), [("leader", Role.SERVER), ("follower", Role.SERVER), ("client", Role.CLIENT)]
)
def test_who_exports_a_series_is_who_was_seen_to(recording, role):
    """
    Go's own among them: an alert tells versions apart by one, and a check demands only what an agent is said to export.
    """
    names = {sample.name for sample in read_exposition((GOLDEN / f"{recording}.prom").read_text()).samples}

    wrong = [name for name in sorted(names) if not PEER_IN_NAME.search(name) and role not in find(name).metric.exporter]

    assert len(names) > 100
    assert [] == wrong


def test_kind_and_labels_are_the_recorded_ones():
    """All 318 names that the measured cluster exported are entries, with the kind and the labels that it printed."""
    wrong = {name for name in NAMES if name.startswith("nomad_") and find(name) is None}
    for name, (kind, labels) in NAMES.items():
        metric = entry.metric if (entry := find(name)) else None
        if metric and (
            kind != metric.kind.value or not set(labels) <= set(metric.labels) <= {*labels, *OPTIONAL_LABELS}
        ):
            wrong.add(name)

    assert 318 == sum(name.startswith("nomad_") for name in NAMES)
    assert set() == wrong


@pytest.mark.parametrize("recording", ["leader", "client"])
def test_keys_are_the_recorded_ones(recording):
    """The dotted key of an entry is the one Nomad's JSON has; a name that holds a peer is that of no entry."""
    body = json.loads((GOLDEN / f"{recording}.json").read_text())
    keys = {row["Name"] for part in ("Counters", "Gauges", "Samples") for row in body[part]}
    entries = {key: find(NOT_IN_A_NAME.sub("_", key)) for key in keys}

    assert len(keys) > 50
    assert [] == [key for key, entry in entries.items() if entry and key != entry.metric.dotted.format(entry.expansion)]
    assert all(PEER_IN_NAME.search(NOT_IN_A_NAME.sub("_", key)) for key, entry in entries.items() if entry is None)


@pytest.mark.parametrize(
    ("name", "metric", "part", "is_cumulative"),
    [
        ("nomad_raft_leader_lastContact", raft.LEADER_LAST_CONTACT, Part.VALUE, False),
        ("nomad_raft_leader_lastContact_count", raft.LEADER_LAST_CONTACT, Part.COUNT, True),
        ("nomad_raft_leader_lastContact_sum", raft.LEADER_LAST_CONTACT, Part.SUM, True),
        # A counter of its own, not the count of a sample total_ticks.
        ("nomad_client_allocs_cpu_total_ticks_count", client.ALLOCS_CPU_TOTAL_TICKS_COUNT, Part.VALUE, True),
        ("nomad_nomad_broker__core_ready", broker.SCHEDULER_READY, Part.VALUE, False),
    ],
)
def test_a_name_resolves_to_a_part_of_its_metric(name, metric, part, is_cumulative):
    """
    _sum and _count of a sample are its parts, and cumulative where the quantiles are not; a word in a name is known.
    """
    found = find(name)

    assert (metric, part, is_cumulative) == (found.metric, found.part, found.is_cumulative)
    assert ("quantile" in found.labels) is (metric.kind is Kind.SAMPLE and part is Part.VALUE)


@pytest.mark.parametrize(
    "name", ["nomad_raft_leader_lastContact_bucket", "nomad_raft_appliedIndex_count", "nomad_nomad_broker_other_ready"]
)
def test_a_name_that_no_metric_has_resolves_to_nothing(name):
    """A gauge has no count, a summary no buckets, and a name made at run time no word beyond its closed set."""
    assert find(name) is None


def test_histograms_have_buckets_and_no_bare_series():
    """A histogram resolves by _bucket, _sum and _count, and le is a label of its buckets."""
    histogram = a_metric("h_seconds", Kind.HISTOGRAM, labels=("a",), buckets=(1.0,))

    catalogue = CATALOGUE.with_([histogram])

    assert frozenset({"a", "le"}) == catalogue.find("h_seconds_bucket").labels
    assert frozenset({"a"}) == catalogue.find("h_seconds_sum").labels
    assert catalogue.find("h_seconds") is None
    assert find("h_seconds_bucket") is None


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        *(
            ({"kind": Kind.HISTOGRAM, "buckets": buckets}, "'x': .*bucket")
            for buckets in ((), (1.0, 1.0), (2.0, 1.0), (float("inf"),), (1.0, float("nan")))
        ),
        ({"buckets": (1.0,)}, "'x': .*bucket"),
        ({"name": "x_{}", "expansions": ("a",), "unused": ("b",)}, "are not all among"),
        ({"name": "nomad_raft_x", "key": "nomad.raft.y"}, "does not become this name"),
    ],
)
def test_a_metric_that_contradicts_itself_is_refused(changes, said):
    """
    A histogram alone has bounds, which rise and end before infinity; unused words are among the words; a key is one only
    when Nomad's rule turns it into the name.
    """
    with pytest.raises(ValueError, match=said):
        a_metric(**changes)


def test_two_metrics_cannot_claim_one_series():
    """A catalogue refuses a metric whose name is a part of another one."""
    with pytest.raises(ValueError, match="'x_count' belongs to both 'x' and 'x_count'"):
        Catalogue([a_metric("x", Kind.SAMPLE), a_metric("x_count")])


def test_every_constant_is_in_the_catalogue():
    """What a module defines is found; each series of ours is always there."""
    ours = list(metrics_of("outrider").values())

    assert outrider.SERVER_HAS_LEADER in ours
    assert all(metric.name.startswith("outrider_") and metric.present is Presence.ALWAYS for metric in ours)
    assert all(name.endswith("_total") for name in (m.name for m in ours if m.kind is Kind.COUNTER))
    assert all((find(name) or find(f"{name}_bucket")).metric is metric for metric in CATALOGUE for name in metric.names)
    assert ("x_a",) == a_metric("x_{}", expansions=("a", "b"), unused=("b",)).exported_names


@pytest.mark.parametrize("name", ["keyring_get", "rpc_keyring_read", "fsm_apply_root_key_meta_upsert"])
def test_what_an_older_nomad_exports_about_its_first_key_is_known(name):
    """Nomad 1.4 to 1.7 export these in a cluster's first minute; `check catalogue` must not report them."""
    assert CATALOGUE.find(f"nomad_nomad_{name}") is not None


def test_deviations_are_of_what_both_export():
    """What the agent does not export needs no deviation."""
    metrics = [metric for each in DEVIATIONS for metric in each.metrics]

    assert [] == [metric.name for metric in metrics if not metric.exported or not metric.name.startswith("nomad_")]
    assert len(metrics) == len(set(metrics))
    assert all((find(metric.names[0]) or find(f"{metric.names[0]}_count")).metric is metric for metric in metrics)


def test_our_agent_exports_most_names_of_a_real_nomad():
    """At least 240 of the 318 recorded names, and none of the `_core` scheduler, which our agent lacks."""
    names = [name for name in NAMES if name.startswith("nomad_")]

    ours = [name for name in names if (entry := find(name)) and name in entry.metric.exported_names]

    assert 318 == len(names)
    assert 240 <= len(ours)
    assert [] == [name for name in ours if "__core" in name]
