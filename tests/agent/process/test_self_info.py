"""What an agent says of its configuration."""

import json
from pathlib import Path

from msgspec.structs import replace

from agent.config.schema import AgentConfig
from agent.consensus.replicator import Standing
from agent.process.self_info import config_body, server_stats
from telemetry.stanza import TelemetryConfig
from tests.agent.metrics.test_observe import LEADER, LEARNER, peer, status

RECORDED = Path(__file__).parents[2] / "golden" / "nomad-2.0.5" / "api" / "agent-self.json"


def test_the_telemetry_block_is_said_as_a_nomad_says_it():
    """Configured as the recorded agent was, each key has the recorded value; lists that are empty are not null."""
    recorded = json.loads(RECORDED.read_text())["config"]["Telemetry"]
    wanted = {
        key: [] if key in {"AllowedMetadataKeysInMetrics", "DataDogTags", "PrefixFilter"} else value
        for key, value in recorded.items()
        if not key.startswith("Circonus")
    }
    # A Nomad has null for what nobody set and acts on true; its minute has no seconds.
    wanted |= {"FilterDefault": True, "InMemoryRetentionPeriod": "1m0s"}
    telemetry = TelemetryConfig(
        disable_hostname=True, prometheus_metrics=True, publish_allocation_metrics=True, publish_node_metrics=True
    )

    assert wanted == config_body(AgentConfig(telemetry=telemetry), "1.0")["Telemetry"]


def test_statistics_say_who_votes():
    """As a Nomad's: peers are the other voters, and each server has its suffrage; a removed one is not in the list."""
    given = status(peers=(peer(2), LEARNER))
    raft = server_stats(given, LEADER, 3, 1, {})["raft"]

    assert "1" == raft["num_peers"]
    assert (
        "[{Suffrage:Voter ID:id-1 Address:127.0.0.1:11} {Suffrage:Voter ID:id-2 Address:127.0.0.1:12} "
        "{Suffrage:Nonvoter ID:id-4 Address:127.0.0.1:14}]"
    ) == raft["latest_configuration"]
    gone = server_stats(replace(given, standing=Standing.NONE), LEADER, 3, 1, {})["raft"]["latest_configuration"]
    assert "id-1" not in gone
