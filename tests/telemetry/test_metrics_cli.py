"""`outrider metrics` finds what is there and helps with what is not."""

import json

from click.testing import CliRunner

from telemetry.catalogue import CATALOGUE
from telemetry.cli.metrics_command import metrics


def run(*arguments):
    """Run the group with *arguments*."""
    return CliRunner().invoke(metrics, arguments)


def test_show_resolves_a_suffix():
    """
    The count of a summary is explained by its metric, with Nomad's key and unit; a key finds it as well, in JSON too.
    """
    done = run("show", "nomad_raft_leader_lastContact_count")

    assert 0 == done.exit_code
    assert "key         = nomad.raft.leader.lastContact\n" in done.output
    assert "unit        = ms\n" in done.output
    assert "nomad_raft_leader_lastContact" in run("show", "nomad.raft.leader.lastContact").output
    assert "outrider_raft_term" in run("show", "outrider.raft_term").output
    assert "gauge" == json.loads(run("show", "-json", "nomad_nomad_heartbeat_active").output)["kind"]


def test_show_of_an_unknown_name_suggests_near_ones():
    """A misspelt name is an error that names what was probably meant; what nobody has says how to look for it."""
    done = run("show", "nomad_raft_commitTim")

    assert 1 == done.exit_code
    assert 'no metric has the series "nomad_raft_commitTim"; did you mean nomad_raft_commitTime' in done.output
    assert "look for it with `outrider metrics search WORD`" in run("show", "zebra").output


def test_show_says_why_the_agent_does_not_export_it():
    """What only a Nomad exports has a reason; what the agent exports has none."""
    query = " ".join(run("show", "nomad_serf_queue_Query").output.split())

    assert "exported by = server (Nomad only: gossip) not by outrider = the agent's gossip has no user events," in query
    assert "not by outrider" not in run("show", "nomad_raft_commitTime").output


def test_list_can_be_narrowed():
    """By subsystem, kind and exporter, together; without options each metric has a line."""
    assert len(CATALOGUE) == len(run("list").output.splitlines())
    done = run("list", "--module", "serf", "--kind", "counter")
    ours = run("list", "--module", "go_runtime", "--exported")

    assert 5 == len(done.output.splitlines())
    assert all("counter" in line for line in done.output.splitlines())
    assert "" == ours.output.strip()


def test_search_looks_into_meanings_and_keys():
    """
    A word of a meaning or a dotted key finds a metric, in whatever case; all words must be there, in any order; nothing
    found is an error.
    """
    for words in (("lease", "loss"), ("LOSS lease",)):
        found = run("search", *words).output
        assert "outrider_raft_lease_losses_total" in found
        assert "nomad_nomad_job_summary_lost" not in found
    assert "nomad_raft_transition_leader_lease_timeout" in run("search", "LEASE").output
    assert "nomad_nomad_job_summary_lost" in run("search", "nomad.nomad.job_summary.lost").output
    done = run("search", "lease", "zebra")
    assert 1 == done.exit_code
    assert 'no metric has "lease", "zebra" in its name, its key or its meaning; try fewer words' in done.output
