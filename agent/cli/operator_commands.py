"""`outrider operator`: Raft, autopilot, metrics; gossip, snapshots and autopilot's settings have modules of their own."""

import json
import sys
from typing import Any

import click

from agent.cli.autopilot_commands import get_config, set_config
from agent.cli.debug_bundle import debug
from agent.cli.formats import boolean, stamp
from agent.cli.gossip_commands import gossip
from agent.cli.root_keyring_commands import root
from agent.cli.scheduler_commands import scheduler
from agent.cli.session import World, exit_on_error, show_json, uses_api
from agent.cli.snapshot_commands import snapshot
from agent.cli.tables import columns
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import fail, say, say_lines


@click.group(cls=DashedGroup)
def operator() -> None:
    """Manage Raft, autopilot, schedulers, keys and snapshots."""


for _command in (debug, gossip, root, scheduler, snapshot):
    operator.add_command(_command)


@operator.group(cls=DashedGroup)
def raft() -> None:
    """Show the Raft cluster, remove servers, or change the leader."""


@raft.command("list-peers")
@click.option("--stale", is_flag=True, help="Accept the answer of any server, even without a leader.")
@click.option("--json", "as_json", is_flag=True, help="Print the configuration as JSON.")
@uses_api
def list_peers(api: NomadApi, _world: World, *, stale: bool, as_json: bool) -> None:
    """List the servers in the Raft configuration."""
    with exit_on_error("Failed to retrieve raft configuration"):
        found = api.get("/v1/operator/raft/configuration", stale=stale).value
    if as_json:
        show_json(found)
        return
    rows = [
        (
            peer["Node"], peer["ID"], peer["Address"], "leader" if peer["Leader"] else "follower",
            boolean(peer["Voter"]), peer["RaftProtocol"],
        )
        for peer in sorted(found["Servers"], key=lambda peer: (peer["Node"], peer["ID"]))
    ]  # fmt: skip
    say_lines(columns([("Node", "ID", "Address", "State", "Voter", "RaftProtocol"), *rows]))


@raft.command("remove-peer")
@click.option("--peer-id", default="", help="The ID of the server, as list-peers shows it.")
@click.option("--peer-address", default="", help="The address of the server, as list-peers shows it.")
@uses_api
def remove_peer(api: NomadApi, _world: World, *, peer_id: str, peer_address: str) -> None:
    """Remove a server that is gone for good from the Raft configuration.

    A server that still runs is added again when it restarts or another server leads.
    """
    if bool(peer_id) == bool(peer_address):
        fail("Error removing peer: name it either with -peer-id or with -peer-address")
    with exit_on_error("Error removing peer"):
        api.delete("/v1/operator/raft/peer", {"id": peer_id} if peer_id else {"address": peer_address})
    say(f'Removed peer with {"id" if peer_id else "address"} "{peer_id or peer_address}"')


@raft.command("transfer-leadership")
@click.option("--peer-id", default="", metavar="ID", help="Id of the new leader.")
@click.option(
    "--peer-address", default="", metavar="IP:PORT", help="Address of the new leader, as list-peers shows it."
)
@uses_api
def transfer_leadership(api: NomadApi, _world: World, *, peer_id: str, peer_address: str) -> None:
    """Make another server the leader. Writes wait for a moment."""
    doing = "Error transferring leadership to peer"
    if not peer_id and not peer_address:
        fail(f"{doing}: an address or id is required for the destination peer")
    if peer_id and peer_address:
        fail(f"{doing}: cannot give both an address and id")
    params = {"id": peer_id} if peer_id else {"address": peer_address}
    with exit_on_error(doing):
        api.put("/v1/operator/raft/transfer-leadership", None, params)
    named = f'id "{peer_id}"' if peer_id else f'address "{peer_address}"'
    say(f"Transferred leadership to peer with {named}")


@operator.group(cls=DashedGroup)
def autopilot() -> None:
    """Show autopilot's settings and the servers' health, or change the settings."""


autopilot.add_command(get_config)
autopilot.add_command(set_config)


@autopilot.command("health")
@click.option("--json", "as_json", is_flag=True, help="Print the health as JSON.")
@uses_api
def autopilot_health(api: NomadApi, _world: World, *, as_json: bool) -> None:
    """Show the health of all servers, as the leader sees it."""
    with exit_on_error("Error querying Autopilot configuration"):
        found = api.get("/v1/operator/autopilot/health", accept={429}).value
    if as_json:
        show_json(found)
        return
    say(f"Healthy: {boolean(found['Healthy'])}")
    say(f"FailureTolerance: {found['FailureTolerance']}")
    say(f"Leader: {found['Leader']}")
    say_lines("Voters:  \n\t" + "\n".join(found["Voters"] or ()))
    say("Servers: ")
    header = (
        "ID", "Name", "Address", "SerfStatus", "Version", "Leader", "Voter", "Healthy", "LastContact", "LastTerm",
        "LastIndex", "StableSince",
    )  # fmt: skip
    say_lines(columns([header, *(_server(server) for server in found["Servers"] or ())]) + "\n")


def _server(server: dict[str, Any]) -> tuple[object, ...]:
    since = stamp(server["StableSince"]).replace("T", " ").replace("Z", " +0000 UTC")
    return (
        server["ID"], server["Name"], server["Address"], server["SerfStatus"], server["Version"],
        boolean(server["Leader"]), boolean(server["Voter"]), boolean(server["Healthy"]), server["LastContact"],
        server["LastTerm"], server["LastIndex"], since,
    )  # fmt: skip


@operator.command()
@click.option("--format", "wanted", type=click.Choice(["prometheus"]), help="Print the text Prometheus reads.")
@click.option("--pretty", is_flag=True, help="Indent the JSON.")
@click.option("--json", "pretty", is_flag=True, hidden=True)
@uses_api
def metrics(api: NomadApi, _world: World, *, wanted: str | None, pretty: bool) -> None:
    """Print the metrics of the agent."""
    with exit_on_error("Error getting metrics"):
        text = api.get_text("/v1/metrics", {"format": wanted} if wanted else None)
    if wanted and sys.stdout.isatty():
        say_lines(text, nl=False)  # unlike JSON, this format leaves control characters in labels as they are
    else:
        click.echo(json.dumps(json.loads(text), indent=4) if pretty and not wanted else text, nl=not wanted)
