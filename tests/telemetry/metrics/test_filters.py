"""prefix_filter and filter_default decide as go-metrics does, in either spelling of a name."""

import pytest

from telemetry.catalogue import CATALOGUE, Kind, broker, client, external, job, outrider, raft, rpc
from telemetry.metrics.filters import Filters
from telemetry.sinks.lines import Series, statsd_line


@pytest.mark.parametrize(
    ("rules", "metric", "allowed"),
    [
        ([], raft.APPLY, True),
        (["-nomad.raft"], raft.APPLY, False),
        (["-nomad.raft"], job.STATUS_DEAD, True),
        (["-nomad_raft"], raft.APPLY, False),
        (["-nomad.raft", "+nomad.raft.apply"], raft.APPLY, True),
        (["-nomad.raft", "+nomad.raft.apply"], raft.BARRIER, False),
        (["+nomad.raft", "-nomad.raft.apply"], raft.APPLY, False),
        (["+nomad.raft", "-nomad.raft"], raft.APPLY, False),
        (["-nomad.raft", "+nomad.raft"], raft.APPLY, False),
        (["-nomad_raft", "+nomad.raft"], raft.APPLY, False),
        (["+nomad_raft", "-nomad.raft"], raft.APPLY, False),
        (["-nomad.nomad.job."], job.STATUS_DEAD, True),
        (["-nomad.nomad.job."], rpc.JOB_REGISTER, False),
        (["-nomad_nomad_job_"], job.STATUS_DEAD, False),
        (["-nomad.nomad.client.update_status"], rpc.CLIENT_UPDATE_STATUS, False),
        (["-nomad_nomad_client_update_status"], rpc.CLIENT_UPDATE_STATUS, False),
        (["-nomad.client.allocs.cpu.total_ticks"], client.ALLOCS_CPU_TOTAL_TICKS, False),
        (["-nomad.client.allocs.cpu.total_ticks"], client.ALLOCS_CPU_USER, True),
        (["-outrider_queue"], outrider.QUEUE_DEPTH, False),
    ],
)
def test_the_longest_prefix_decides(rules, metric, allowed):
    """The longest prefix that fits wins whatever the order; a blocking rule wins over the same allowing one."""
    assert allowed is Filters.from_rules(rules).allows(metric)


@pytest.mark.parametrize(
    ("metric", "word", "allowed"),
    [
        (raft.APPLY, "", True),
        (job.STATUS_DEAD, "", False),
        (outrider.SERVER_HAS_LEADER, "", True),
        (external.PROCESS_OPEN_FDS, "", True),
        (broker.SCHEDULER_READY, "_core", False),
        (broker.SCHEDULER_READY, "service", True),
    ],
)
def test_a_default_of_false_leaves_what_is_named(metric, word, allowed):
    """
    With filter_default off only allowed prefixes are exported, the word in a name taking part in the comparison, and series
    of ours, which alerts need.
    """
    filters = Filters.from_rules(["+nomad.raft", "+nomad.nomad.broker.service"], filter_default=False)

    assert allowed is filters.allows(metric, word)


def test_a_name_copied_from_statsd_drops_what_it_names():
    """A sink, the catalogue and the filter spell a name alike: `outrider.raft_term`."""
    shown = {
        (metric, word): statsd_line(Series(metric, word, ())).start.rstrip(":")
        for metric in CATALOGUE
        if metric.exported and metric.kind is not Kind.HISTOGRAM
        for word in metric.expansions or ("",)
    }

    assert "outrider.raft_term" == shown[outrider.RAFT_TERM, ""] == outrider.RAFT_TERM.dotted
    assert [] == [key for (metric, word), key in shown.items() if Filters.from_rules([f"-{key}"]).allows(metric, word)]


@pytest.mark.parametrize("rule", ["nomad.raft", "", "+", "-", "*nomad"])
def test_a_rule_without_a_sign_is_refused(rule):
    """The message quotes the entry and says how to write it."""
    with pytest.raises(ValueError, match=r"telemetry\.prefix_filter has the entry .* start it with \+ .* or with -"):
        Filters.from_rules([rule])
