"""The exporter reads the recorded responses of a real Nomad 2.0.5 from a socket, with their status and headers.

Recorded in an idle cluster: all seven sources, the count of evaluations and the first page of a list. Without a leader:
the leader's address, the server's own view, autopilot's error, nodes and jobs. With ACLs and no token: the leader's
address, and every refusal except that of deployments.

Not recorded, and made up as in `test_readers`: deployments and evaluations without a leader, the refusal of
deployments, the count of one status, autopilot's 429, the later pages, and the CSI lists.
"""

from contextlib import closing

import pytest

from telemetry.apis.nomad_api import ApiSettings, NomadApi
from telemetry.catalogue import exporter, outrider
from telemetry.nomad import bodies
from telemetry.nomad.source import LISTS, Source
from telemetry.watching.polling.readers import PAGE_ITEMS
from tests.telemetry.watching.recorded import RecordedNomad, answer

AT_REST = {
    Source.LEADER.path: "api/status-leader",
    Source.SELF.path: "api/agent-self",
    Source.AUTOPILOT.path: "api/operator-autopilot-health",
    Source.NODES.path: "api/nodes",
    Source.JOBS.path: "api/jobs",
    Source.DEPLOYMENTS.path: "api/deployments",
    Source.EVALUATIONS.path: "api/evaluations",
    "/v1/evaluations/count": "api/evaluations-count",
    # These paths were not recorded. Their answer is an empty list.
    Source.PLUGINS.path: "api/vars",
    Source.VOLUMES.path: "api/vars",
}
NO_LEADER = {
    Source.LEADER.path: "api-no-leader/status-leader-stale",
    Source.SELF.path: "api-no-leader/agent-self",
    Source.AUTOPILOT.path: "api-no-leader/autopilot-health",
    Source.NODES.path: "api-no-leader/nodes-stale",
    Source.JOBS.path: "api-no-leader/jobs-stale",
}
NO_TOKEN = {
    Source.LEADER.path: "api-acl/status-leader-anon",
    Source.SELF.path: "api-acl/agent-self-anon",
    Source.AUTOPILOT.path: "api-acl/autopilot-anon",
    Source.NODES.path: "api-acl/nodes-anon",
    Source.JOBS.path: "api-acl/jobs-anon",
    Source.EVALUATIONS.path: "api-acl/evals-anon",
    # These paths were not recorded, but answer alike.
    Source.PLUGINS.path: "api-acl/jobs-anon",
    Source.VOLUMES.path: "api-acl/jobs-anon",
    Source.DEPLOYMENTS.path: "api-acl/jobs-anon",
    "/v1/evaluations/count": "api-acl/evals-anon",
}


def shown(values):
    """Return which of *values* are not 0, by the last label."""
    return {labels[-1]: value for labels, value in values.items() if value}


def test_every_source_of_an_idle_leader_is_exported(make):
    """The recording counts 18 evaluations for any filter. Each status has a series, even if it is 0."""
    world = make(RecordedNomad("s2", AT_REST)).read_all()

    indexes = outrider.RAFT_LAST_INDEX, outrider.RAFT_COMMIT_INDEX, outrider.RAFT_APPLIED_INDEX
    assert set() == world.failed()
    for expected, metrics in {
        0.0: (outrider.RAFT_LAST_CONTACT_SECONDS, outrider.NODES_DRAINING),
        1.0: (outrider.SERVER_HAS_LEADER, outrider.SERVER_IS_LEADER, exporter.AUTOPILOT_HEALTHY),
        2.0: (outrider.RAFT_TERM,),
        3.0: (outrider.RAFT_VOTERS, outrider.RAFT_VOTERS_HEALTHY, exporter.BOOTSTRAP_EXPECT),
        87.0: (*indexes, outrider.RAFT_LOG_ENTRIES),
    }.items():
        assert [{"s2": expected}] * len(metrics) == [world.of(metric) for metric in metrics]
    assert {"s2": 1.0} == world.of(exporter.AUTOPILOT_FAILURE_TOLERANCE)
    assert (
        1.0 == world.of(exporter.AUTOPILOT_MEMBER)["s2", "s1.global", "b54ee6ea-c10b-f6d4-9be7-b22702474b22", "healthy"]
    )
    assert {("s2", "2.0.5"): 1.0} == world.of(exporter.SERVER_INFO)
    assert {("s2", "alive"): 3.0, ("s2", "failed"): 0.0, ("s2", "left"): 0.0} == world.of(exporter.MEMBERS)
    assert 8 == len(world.of(outrider.NODES))
    assert {*bodies.JOB_STATUSES, "other"} == {status for _, status in world.of(exporter.JOBS)}
    assert {"eligible": 2.0} == shown(world.of(outrider.NODES))
    assert {"running": 6.0, "dead": 1.0} == shown(world.of(exporter.JOBS))
    assert {"running": 2.0, "successful": 2.0} == shown(world.of(exporter.DEPLOYMENTS))
    assert dict.fromkeys(bodies.EVALUATION_STATUSES, 18.0) == shown(world.of(exporter.EVALUATIONS))
    assert {source.value: 0.0 for source in Source} == world.of(exporter.SOURCE_DENIED)


def test_evaluations_are_read_as_a_list_where_the_server_does_not_count(make):
    """The recorded list has as many of each status as were recorded."""
    without = {path: name for path, name in AT_REST.items() if not path.endswith("/count")}
    world = make(RecordedNomad("s2", without)).read_all()

    assert {"blocked": 1.0, "complete": 16.0, "pending": 1.0} == shown(world.of(exporter.EVALUATIONS))


def test_a_server_without_a_leader_exports_its_own_view(make):
    """Its term, last contact, nodes and jobs are read. Autopilot is not asked, because it would hang."""
    world = make(RecordedNomad("s1", NO_LEADER)).read_all()

    assert {"s1": 0.0} == world.of(outrider.SERVER_HAS_LEADER) == world.of(outrider.SERVER_IS_LEADER)
    assert {"s1": 1.0} == world.of(exporter.SERVER_REACHABLE)
    assert {"s1": 7.0} == world.of(outrider.RAFT_TERM)
    assert {"s1": 556.0} == world.of(outrider.RAFT_APPLIED_INDEX)
    assert {"s1": pytest.approx(11.444595997)} == world.of(outrider.RAFT_LAST_CONTACT_SECONDS)
    assert {"s1": 1.0} == world.of(outrider.RAFT_VOTERS_HEALTHY)
    assert {"eligible": 2.0} == shown(world.of(outrider.NODES))
    assert {"running": 4.0, "dead": 17.0} == shown(world.of(exporter.JOBS))
    assert Source.AUTOPILOT.path not in world.servers[0].paths()
    assert {} == world.of(exporter.AUTOPILOT_HEALTHY)
    assert {"deployments", "evaluations", "plugins", "volumes"} == world.failed()


def test_autopilot_health_is_absent_without_a_leader(make):
    """The server still names a leader, but autopilot answers that there is none."""
    world = make(RecordedNomad("s2", AT_REST | {Source.AUTOPILOT.path: NO_LEADER[Source.AUTOPILOT.path]})).read_all()

    assert {"autopilot"} == world.failed()
    assert {} == world.of(exporter.AUTOPILOT_HEALTHY) == world.of(outrider.RAFT_VOTERS_HEALTHY)
    assert {"s2": 3.0} == world.of(outrider.RAFT_VOTERS)


def test_sources_that_need_a_token_are_reported_as_denied(make):
    """Without a token, only the leader is known. A denied source gets no series."""
    world = make(RecordedNomad("s2", NO_TOKEN)).read_all()

    denied = {source.value: float(source in {Source.SELF, Source.AUTOPILOT, *LISTS}) for source in Source}
    assert denied == world.of(exporter.SOURCE_DENIED)
    assert {"s2": 1.0} == world.of(outrider.SERVER_HAS_LEADER)
    for metric in (outrider.RAFT_TERM, exporter.AUTOPILOT_HEALTHY, outrider.NODES, exporter.JOBS, exporter.EVALUATIONS):
        assert {} == world.of(metric)


@pytest.mark.parametrize("source", LISTS[:-2], ids=lambda source: source.value)
def test_each_list_has_an_index_header(source):
    """Without it every list would be read whole each time."""
    with closing(RecordedNomad("s2", AT_REST)) as server, NomadApi(ApiSettings(address=server.url)) as api:
        found = api.get(source.path, {"per_page": 1}, stale=True)

    assert int(answer(AT_REST[source.path])[1]["X-Nomad-Index"]) == found.index > 0
    assert found.known_leader is True


def test_pagination_follows_the_next_token():
    """The recorded first page of two jobs names the third, and the client asks on from there."""
    server = RecordedNomad("s2", {"/v1/jobs": "api/jobs-paged"})
    with closing(server), NomadApi(ApiSettings(address=server.url)) as api:
        pages = api.pages("/v1/jobs", per_page=PAGE_ITEMS)
        first = [next(pages)["ID"] for _ in range(2)]
        server.names["/v1/jobs"] = "api/jobs"
        rest = [each["ID"] for each in pages]

    assert ["failing", "nodeagent"] == first
    assert 5 == len(rest)
    assert "next_token=default.once" in server.seen[1]
