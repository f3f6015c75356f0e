"""The end-to-end test of `make test`, with the shipped rules and intervals, `outrider serve` and ACLs."""

import uuid

import pytest

from tests.harness.cluster import local_settings, watched
from tests.integration.paging import pages, prove_dead_job_pages, prove_lost_quorum_pages
from tests.tools import newest_nomad

pytestmark = pytest.mark.timeout(900)


def test_a_dead_job_and_a_lost_quorum_page(tmp_path):
    """Both pages arrive, and no other. The cluster is a real Nomad, or our agent on a machine without one."""
    token = tmp_path / "token"
    token.write_text(str(uuid.uuid4()))
    access = {"acl_token": token.read_text(), "exporter_token_file": token}
    # Other tests compete for the processors, which would cost a leader with the default timings its lease.
    settings = local_settings(
        tmp_path / "cluster", serve=True, clients=1, raft_multiplier=3, nomad=newest_nomad(), **access
    )

    with watched(settings) as cluster:
        job = prove_dead_job_pages(cluster)
        quorum = prove_lost_quorum_pages(cluster)
        arrived = {(each.labels["alertname"], each.status) for each in pages(cluster)}

    assert {("NomadJobDown", "firing"), ("NomadQuorumLost", "firing")} == arrived
    assert ("shop", "shop") == (job.labels["exported_job"], job.labels["team"])
    assert ("local", "global") == (quorum.labels["cluster"], quorum.labels["region"])
