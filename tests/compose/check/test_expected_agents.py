"""Whom a check asks, by outrider.yaml."""

from compose.inspection.check.expected_agents import agents_of
from compose.settings.file import load_settings
from telemetry.catalogue.metric import Role


def test_an_agent_that_is_server_and_client_is_asked_once(tmp_path):
    """Asked twice, its region would have two leaders."""
    file = tmp_path / "outrider.yaml"
    file.write_text("""\
cluster: home
servers: [{name: n1, address: "127.0.0.86:4646"}]
clients: [{name: n1-client, address: "127.0.0.86:4646"}, {name: w1, address: "127.0.0.87:4646"}]
""")

    agents = agents_of(load_settings(file).description, file, ())

    assert [("n1", Role.AGENT), ("w1", Role.CLIENT)] == [(agent.name, agent.role) for agent in agents]
