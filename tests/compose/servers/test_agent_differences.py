"""`ok-to-stop` where Nomad and the releases of Outrider's agent differ. `make upgrade` runs the releases themselves."""

import pytest

from compose.inspection.servers.stopping import fragile_clients
from compose.inspection.servers.survey import survey
from telemetry.apis.nomad_api import ApiSettings
from telemetry.nomad.bodies import Node, typed
from tests.compose.servers.fakes import Fake, FakeRegion

CLIENT = {"ID": "1", "Name": "c1", "Status": "ready", "SchedulingEligibility": "eligible"}


@pytest.fixture(autouse=True)
def _without_settings(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)


class MixedRegion(FakeRegion):
    """Each server reports the Raft addresses with its port in *raft_ports*, or with port 1."""

    def __init__(self, raft_ports, **third):
        self._raft_ports = raft_ports
        super().__init__(Fake("s1"), Fake("s2"), Fake("s3", **third))

    def bodies(self, own):
        bodies = super().bodies(own)
        port = self._raft_ports.get(own.name, 1)
        addresses = (f"{server.raft_id}={server.name}:{port}" for server in self.servers)
        bodies["/v1/agent/self"]["stats"]["raft"]["raft_addresses"] = " ".join(addresses)
        return bodies


class RegionWithoutAclRoutes(FakeRegion):
    def __init__(self, config):
        self._config = config
        super().__init__(Fake("s1"))
        self.nodes = [CLIENT]

    def bodies(self, own):
        bodies = super().bodies(own)
        bodies["/v1/agent/self"]["config"] |= self._config
        return bodies | {"/v1/node/1/allocations": [], "/v1/namespaces": [], "/v1/allocations": []}


@pytest.mark.parametrize(
    ("raft_ports", "unlisted", "code"),
    [({}, (), 0), ({}, ("s2",), 1), ({"s3": 2}, (), 1)],
)
def test_the_servers_must_agree_on_the_raft_addresses(raft_ports, unlisted, code):
    with MixedRegion(raft_ports, unlisted=unlisted) as region:
        assert code == region.run("ok-to-stop", "s2")[0]


@pytest.mark.parametrize(
    ("config", "code"), [({"ACL": {"Enabled": False}}, 0), ({"ACL": {"Enabled": True}}, 2), ({}, 2)]
)
def test_a_missing_acl_route_is_accepted_only_if_acls_are_disabled(config, code):
    with RegionWithoutAclRoutes(config) as region:
        assert code == region.run("ok-to-stop", "--restart", "c1")[0]


@pytest.mark.parametrize(
    ("has_acls", "tags", "ids"), [(True, {}, {"2"}), (False, {}, {"2"}), (True, {"raft": "127.0.0.1:1"}, set())]
)
def test_only_the_client_of_a_nomad_server_is_fragile(has_acls, tags, ids):
    nodes = typed([CLIENT, CLIENT | {"ID": "2", "Name": "s1"}], list[Node])
    with RegionWithoutAclRoutes({"ACL": {"Enabled": has_acls}}) as region:
        (server,) = region.servers
        server.tags = tags
        found = survey(ApiSettings(address=server.url), {server.url: ""})

    assert ids == fragile_clients(found, {"s1"}, nodes)
