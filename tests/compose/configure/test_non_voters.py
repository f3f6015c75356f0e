"""Read replicas and the spare servers of redundancy zones are scraped, and do not count towards the quorum."""

import json

import pytest

from compose.install.configure import ask_nomad
from telemetry.apis.nomad_api import ApiSettings
from tests.compose.check.fakes import Answer, agent_paths, golden, serving


@pytest.mark.parametrize(
    ("tags", "voters"),
    [([{}] * 5, 5), ([{}] * 3 + [{"nonvoter": "1"}] * 2, 3), ([{"ap_zone": zone} for zone in "abcab"], 3)],
)
def test_configure_counts_the_votes(tags, voters, monkeypatch):
    monkeypatch.setattr(ask_nomad, "_problem", lambda _: "")
    first = golden("agent-members.json")["Members"][0]
    members = [first | {"Name": f"s{at}.global", "Tags": first["Tags"] | each} for at, each in enumerate(tags)]
    bodies = {"/v1/agent/members": {"Members": members}, "/v1/regions": ["global"], "/v1/nodes": []}

    with serving(agent_paths("leader") | {path: Answer(json.dumps(body)) for path, body in bodies.items()}) as url:
        [region] = ask_nomad.ask_nomad(ApiSettings(address=url)).regions

    assert (5, voters) == (len(region.servers), region.voters)
