"""The catalogue both ways, against the recorded scrapes of a real Nomad and against scrapes made wrong."""

from dataclasses import replace
from pathlib import Path

import pytest

from telemetry.catalogue import CATALOGUE, Presence, Role
from telemetry.catalogue.comparison import AgentState, Problem, compare, required, unseen
from telemetry.shared.finding import Weight
from telemetry.shared.scraped import read_exposition

GOLDEN = Path(__file__).parent.parent / "golden" / "nomad-2.0.5"
STATES = {
    "leader": AgentState(place="s2", roles=Role.SERVER, is_leader=True, seconds=180, is_outrider=False),
    "follower": AgentState(place="s1", roles=Role.SERVER, seconds=180, is_outrider=False),
    "client": AgentState(place="c1", roles=Role.CLIENT, seconds=180, is_outrider=False),
}
PEER = "b54ee6ea_c10b_f6d4_9be7_b22702474b22"
INDEX, CONTACT = "nomad_raft_lastIndex", "nomad_raft_leader_lastContact"
HEARTBEAT = "outrider_client_last_heartbeat_seconds"


def text_of(role):
    return (GOLDEN / f"{role}.prom").read_text()


def problems(text, state):
    return [(each.problem, each.finding.metric) for each in compare(read_exposition(text), state)]


@pytest.mark.parametrize(
    ("role", "changed", "found"),
    [
        *((role, ("", ""), []) for role in STATES),
        # With include_alloc_metadata_in_metrics the series of tasks have labels that an operator chose.
        ("client", ("nomad_client_allocs_memory_rss{", 'nomad_client_allocs_memory_rss{team="web",'), []),
        ("follower", ("nomad_raft_lastIndex ", 'nomad_raft_lastIndex{host="h"} '), []),
        ("follower", ("nomad_raft_lastIndex ", 'nomad_raft_lastIndex{host="h",shard="1"} '), [(Problem.LABELS, INDEX)]),
        ("leader", (f"TYPE {INDEX} gauge", f"TYPE {INDEX} counter"), [(Problem.KIND, INDEX)]),
    ],
)
def test_a_recorded_scrape_and_the_catalogue_agree_both_ways(role, changed, found):
    """
    No sample of a real Nomad at rest is unknown or otherwise than catalogued, and nothing that must be there lacks; a
    label too many and another kind are found, the label of disable_hostname = false is of no metric.
    """
    text = text_of(role)
    assert changed[0] in text

    assert found == problems(text.replace(*changed), STATES[role])


def test_a_sample_that_no_entry_has_is_found_once():
    """
    However many series it has. The series of Raft peers that carry the id in their name are known; others with an id are
    not.
    """
    text = text_of("leader") + 'nomad_new{a="1"} 1\nnomad_new{a="2"} 1\n'
    text += f"nomad_raft_replication_heartbeat_{PEER}_count 3\nnomad_raft_apply_{PEER} 3\n"

    unknown = [(Problem.UNKNOWN, "nomad_new"), (Problem.UNKNOWN, f"nomad_raft_apply_{PEER}")]
    assert unknown == problems(text, STATES["leader"])


def test_a_nomad_with_access_control_agrees_too():
    """It counts calls by caller, has calls about tokens and policies, and tells of Consul; an agent of ours may not."""
    nomad = AgentState(place="s1", roles=Role.AGENT, is_outrider=False)

    assert 'identity="client:' in text_of("acl")
    assert [] == problems(text_of("acl"), nomad)
    assert {Problem.LABELS} == {problem for problem, _ in problems(text_of("acl"), replace(nomad, is_outrider=True))}


def test_a_difference_says_what_was_seen_and_a_series_of_ours_lacks_no_label():
    """
    A gauge that came as a counter breaks the rules made for it. A Nomad leaves labels out; the outrider_* series never do.
    """
    text = text_of("leader").replace(f"# TYPE {INDEX} gauge", f"# TYPE {INDEX} counter")
    (found,) = compare(read_exposition(text), STATES["leader"])

    assert Weight.ERROR is found.finding.weight
    assert f"{INDEX} is a counter, but the catalogue says gauge" == found.finding.seen
    ours = problems(
        "# TYPE outrider_raft_term gauge\noutrider_raft_term 3\n", replace(STATES["leader"], is_outrider=True)
    )
    assert (Problem.LABELS, "outrider_raft_term") in ours


def test_what_only_a_leader_says_lacks_only_on_a_leader():
    """A follower's scrape taken for a leader's lacks what the leader says, and the other way round."""
    lacking = problems(text_of("follower"), STATES["leader"])

    assert (Problem.MISSING, "nomad_nomad_autopilot_healthy") in lacking
    assert {Problem.MISSING} == {problem for problem, _ in lacking}
    assert (Problem.MISSING, "nomad_raft_rpc_processHeartbeat") in problems(text_of("leader"), STATES["follower"])


@pytest.mark.parametrize(
    ("state", "changes", "wanted", "not_wanted"),
    [
        # Replication and contact with followers are demanded of a leader that has some.
        ("leader", {"servers": 1}, ["nomad_raft_commitTime"], ["nomad_raft_replication_heartbeat", CONTACT]),
        # Nothing of the leader's is demanded before it has been one for a minute, nor anything of who just began.
        ("leader", {"seconds": 59.0}, [INDEX], ["nomad_raft_commitTime", CONTACT]),
        ("leader", {"seconds": 1.0}, [], [INDEX]),
        # A real Nomad has no outrider_*, and our agent only what it exports.
        ("client", {}, ["go_memstats_sys_bytes"], [HEARTBEAT]),
        ("client", {"is_outrider": True}, [HEARTBEAT], ["go_memstats_sys_bytes"]),
    ],
)
def test_what_is_demanded_depends_on_the_agent(state, changes, wanted, not_wanted):
    """On what it is, for how long, whom it has beside it, and who made it."""
    names = {metric.name for metric in required(replace(STATES[state], **changes))}

    assert set(wanted) <= names
    assert not names & set(not_wanted)


def test_what_was_never_seen_is_listed_with_when_it_is_there():
    """Events that the recorded moment lacked are unseen; what it had is not."""
    pairs = [(STATES[role], read_exposition(text_of(role))) for role in STATES]

    found = unseen(pairs)

    assert Presence.AFTER_FIRST_EVENT is found["nomad_raft_state_candidate"]
    assert "nomad_raft_commitTime" not in found
    assert set() == {name for name, present in found.items() if present is Presence.ALWAYS}
    assert found.keys() <= {name for metric in CATALOGUE for name in metric.names}


def test_a_word_that_our_agent_has_no_use_for_is_unseen_on_a_nomad_only():
    """Our agent has no scheduler that tidies up, so nobody waits for series of its name."""
    nothing = read_exposition("")
    nomad, ours = (AgentState(place="s", roles=Role.SERVER, is_outrider=each) for each in (False, True))

    assert "nomad_nomad_broker__core_ready" in unseen([(nomad, nothing)])
    assert "nomad_nomad_broker__core_ready" not in unseen([(ours, nothing)])
    assert "nomad_nomad_broker_batch_ready" in unseen([(ours, nothing)])
