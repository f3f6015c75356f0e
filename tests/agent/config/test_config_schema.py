import dataclasses
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.config.schema import (
    AclSettings,
    AgentConfig,
    ArtifactLimits,
    AutopilotSettings,
    ClientConfig,
    ConsulSettings,
    DefaultIdentity,
    DockerSettings,
    HostNetwork,
    Ports,
    Reserved,
    ServerConfig,
    ServerJoin,
    StaticVolume,
    TemplateLimits,
    VaultSettings,
)
from agent.config.schema_agent import AGENT
from agent.config.schema_keys import BlockSpec, Key, KeySupport, Kind
from agent.config.schema_telemetry import TELEMETRY
from agent.tls.settings import TlsSettings
from telemetry.stanza import TelemetryConfig

# The dataclass that holds the fields of each block; what is not here is put together by hand in build.
HOLDERS = {
    "": AgentConfig,
    "acl": AclSettings,
    "consul": ConsulSettings,
    "vault": VaultSettings,
    "vault.default_identity": DefaultIdentity,
    "ports": Ports,
    "server": ServerConfig,
    "server.server_join": ServerJoin,
    "autopilot": AutopilotSettings,
    "client": ClientConfig,
    "client.server_join": ServerJoin,
    "client.reserved": Reserved,
    "client.host_volume": StaticVolume,
    "client.host_network": HostNetwork,
    "client.artifact": ArtifactLimits,
    "client.template": TemplateLimits,
    "plugin.docker.config": DockerSettings,
    "plugin.docker.config.volumes": DockerSettings,
    "telemetry": TelemetryConfig,
    "tls": TlsSettings,
    "plugin.raw_exec.config": AgentConfig,
}

PYTHON_TYPES = {
    Kind.STRING: (str,),
    Kind.BOOL: (bool,),
    Kind.INT: (int, type(None)),
    Kind.SIZE: (int,),
    Kind.FLOAT: (float,),
    Kind.DURATION: (float,),
    Kind.STRINGS: (tuple,),
    Kind.STRING_MAP: (dict,),
    Kind.PATH: (Path, type(None)),
}


def keys(spec: BlockSpec = AGENT, path: str = "") -> Iterator[tuple[str, Key]]:
    """Yield every key of the schema with the path of its block."""
    for key in spec.keys:
        yield path, key
    for block in spec.blocks:
        yield from keys(block, f"{path}.{block.name}".lstrip("."))


@pytest.mark.parametrize(("path", "key"), [(path, key) for path, key in keys() if key.field])
def test_a_key_fits_the_field_that_takes_it(path, key):
    """Every key with a field has one of that name, whose default has the type of the key."""
    defaults = HOLDERS[path]()

    assert isinstance(getattr(defaults, key.field), PYTHON_TYPES[key.kind])


def test_every_field_can_be_set_from_a_file():
    """No field of the server, client, autopilot, join, reserved, telemetry or tls block is out of reach of its key."""
    reachable = {(HOLDERS[path], key.field) for path, key in keys() if key.field}

    unreachable = {
        f"{holder.__name__}.{field.name}"
        for holder in (
            ServerConfig,
            AutopilotSettings,
            ClientConfig,
            ServerJoin,
            Reserved,
            TelemetryConfig,
            TlsSettings,
            Ports,
        )
        for field in dataclasses.fields(holder)
        if (holder, field.name) not in reachable
    }
    blocks = ("server_join", "reserved", "artifact", "template", "host_volumes", "host_networks")
    assert {
        "ServerConfig.server_join",
        "ServerJoin.srv_names",
        *(f"ClientConfig.{name}" for name in blocks),
    } == unreachable


def test_names_are_unique_in_their_block():
    """No name stands twice in a block, as a key or as an inner block."""
    pending = [AGENT]
    repeated = []
    while pending:
        spec = pending.pop()
        names = [entry.name for entry in (*spec.keys, *spec.blocks)]
        repeated += [f"{spec.name}.{name}" for name in names if names.count(name) > 1]
        pending += spec.blocks

    assert [] == repeated


def test_what_protects_is_never_passed_over():
    """The limits of raw_exec and a choice of ciphers are errors while they are not there."""
    protective = {f"{path}.{key.name}" for path, key in keys() if key.state is KeySupport.PROTECTIVE}

    assert {
        "tls.rpc_upgrade_mode",
        "tls.tls_cipher_suites",
        "plugin.raw_exec.config.denied_envvars",
        "plugin.raw_exec.config.denied_host_gids",
        "plugin.raw_exec.config.denied_host_uids",
    } == protective


def test_no_key_of_the_telemetry_block_is_kept_without_an_effect():
    """Each works, or says why there is nothing to switch off, or why it is refused."""
    states = {state: {key.name for key in TELEMETRY.keys if key.state is state} for state in KeySupport}

    assert not states[KeySupport.ACCEPTED] | states[KeySupport.PROTECTIVE]
    assert {"disable_quota_utilization_metrics", "disable_rpc_rate_metrics_labels"} == states[KeySupport.MOOT]
    assert {name for name in states[KeySupport.REFUSED] if not name.startswith("circonus_")} == set()
    assert {key.name for key in TELEMETRY.keys if not key.field} == states[KeySupport.REFUSED]
    assert 14 == len(states[KeySupport.REFUSED])
