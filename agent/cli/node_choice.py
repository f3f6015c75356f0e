"""Selects the client for a command, and formats the client list."""

from collections.abc import Mapping, Sequence
from typing import Any

from agent.cli.formats import boolean, short
from agent.cli.session import even_prefix, exit_on_error, one_of
from agent.cli.tables import columns
from telemetry.apis.nomad_api import NomadApi
from telemetry.shared.terminal import fail


def chosen(api: NomadApi, node_id: str | None, *, itself: bool, help_line: str) -> str:
    """Return the given id or prefix, or with -self the agent's own node id; exits unless exactly one is given."""
    if itself == (node_id is not None):
        fail(f"Node ID must be specified if -self isn't being used\n{help_line}")
    wanted = own_id(api) if node_id is None else node_id
    if len(wanted) == 1:
        fail("Identifier must contain at least two characters.")
    return wanted


def found(api: NomadApi, wanted: str) -> Mapping[str, Any]:
    """Return the client in the list whose id is or begins with *wanted*; exits unless exactly one matches."""
    nodes = api.get("/v1/nodes", {"prefix": even_prefix(wanted)}).value
    return one_of(nodes, wanted, "node", lambda: table(nodes, verbose=True))


def table(nodes: Sequence[Mapping[str, Any]], *, verbose: bool) -> str:
    """Return the list of clients, by name."""
    header = ("ID", "Node Pool", "DC", "Name", "Class", "Drain", "Eligibility", "Status")
    rows = [
        (
            each["ID"] if verbose else short(each["ID"]), each.get("NodePool", ""), each["Datacenter"],
            each["Name"], each["NodeClass"], boolean(each["Drain"]), each["SchedulingEligibility"],
            each["Status"],
        )
        for each in sorted(nodes, key=lambda each: (each["Name"], each["ID"]))
    ]  # fmt: skip
    return columns([header, *rows])


def own_id(api: NomadApi) -> str:
    """Return the node id of the queried agent; exits if it is not a client."""
    with exit_on_error("Error querying agent info"):
        stats = api.get("/v1/agent/self").value["stats"]
    if "client" not in stats:
        fail("Nomad not running in client mode")
    own = stats["client"].get("node_id", "")
    if not own:
        fail("Failed to determine node ID")
    return str(own)
