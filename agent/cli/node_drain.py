"""`outrider node drain`: moves the work of a client elsewhere before maintenance, and follows it.

Source: Nomad, command/node_drain.go; api/nodes.go, MonitorDrain.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import click

from agent.cli.formats import NANOSECONDS, stamp, unix_seconds, wall_time
from agent.cli.node_choice import chosen, found
from agent.cli.session import World, exit_on_error, uses_api
from agent.config.units import parse_duration_nanoseconds
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, say

DEADLINE_NS = 3_600 * NANOSECONDS
"""The default deadline: one hour, as in Nomad."""

FORCE_NS = -1 * NANOSECONDS
"""A deadline that has always passed."""

POLL_SECONDS = 0.5
"""The polling interval while following a drain. Clients report stopped allocations every 0.2 s."""

_HELP = "For additional help try 'outrider node drain -h'"
_GOING = frozenset({"pending", "running"})


@click.command("drain", cls=DashedCommand)
@click.argument("node_id", metavar="NODE", required=False)
@click.option("--enable", is_flag=True, help="Drain the client.")
@click.option("--disable", is_flag=True, help="End its drain.")
@click.option("--self", "itself", is_flag=True, help="The client of the agent that is asked.")
@click.option("--deadline", metavar="DURATION", help="After this time, stop what is left. [default: 1h]")
@click.option("--no-deadline", is_flag=True, help="Set no deadline.")
@click.option("--force", is_flag=True, help="Stop everything at once.")
@click.option("--ignore-system", is_flag=True, help="Keep system jobs running. By default they stop last.")
@click.option("--keep-ineligible", is_flag=True, help="After the drain, still allow no new allocations on the client.")
@click.option("--detach", is_flag=True, help="Return at once, without waiting for the drain.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@uses_api
def node_drain(
    api: NomadApi,
    world: World,
    *,
    node_id: str | None,
    enable: bool,
    disable: bool,
    itself: bool,
    deadline: str | None,
    no_deadline: bool,
    force: bool,
    ignore_system: bool,
    keep_ineligible: bool,
    detach: bool,
    yes: bool,
) -> None:
    """Drain a client, or end its drain. The beginning of its id is enough."""
    if enable == disable:
        fail(f"Either the '-enable' or '-disable' flag must be set\n{_HELP}")
    if disable and (deadline is not None or force or no_deadline or ignore_system):
        fail(f"-disable can't be combined with flags configuring drain strategy\n{_HELP}")
    deadline_ns = _deadline_ns(deadline, force=force, no_deadline=no_deadline)
    wanted = chosen(api, node_id, itself=itself, help_line=_HELP)
    with exit_on_error("Error toggling drain mode"):
        node = found(api, wanted)
    if wanted != node["ID"] and not yes:
        _confirm("enable" if enable else "disable", node["ID"])
    spec = {"Deadline": deadline_ns, "IgnoreSystemJobs": ignore_system} if enable else None
    with exit_on_error("Error updating drain specification"):
        api.put(f"/v1/node/{node['ID']}/drain", {"DrainSpec": spec, "MarkEligible": not keep_ineligible, "Meta": {}})
    if disable or detach:
        say(f'Node "{node["ID"]}" drain strategy {"set" if enable else "unset"}')
        return
    _Follow(api, world, node["ID"], ignore_system=ignore_system).run()


def drain_text(node: Mapping[str, Any]) -> str:
    """Return whether a client drains, and how, as `node status` shows it."""
    strategy = node.get("DrainStrategy")
    if strategy is None:
        return "true" if node["Drain"] else "false"
    if strategy["Deadline"] < 0:
        text = "true; force drain"
    elif unix_seconds(strategy["ForceDeadline"]) is None:
        text = "true; no deadline"
    else:
        text = f"true; {stamp(strategy['ForceDeadline'])} deadline"
    return text + ("; ignoring system jobs" if strategy["IgnoreSystemJobs"] else "")


def _deadline_ns(deadline: str | None, *, force: bool, no_deadline: bool) -> int:
    """Return the deadline that the flags mean, in ns; exits if they contradict each other."""
    if deadline is not None and (force or no_deadline):
        fail(f"-deadline can't be combined with -force or -no-deadline\n{_HELP}")
    if force and no_deadline:
        fail(f"-force and -no-deadline are mutually exclusive\n{_HELP}")
    if force:
        return FORCE_NS
    if no_deadline:
        return 0
    if deadline is None:
        return DEADLINE_NS
    try:
        given_ns = parse_duration_nanoseconds(deadline)
    except ValueError as error:
        fail(f'Failed to parse deadline "{deadline}": {error}')
    if given_ns <= 0:
        fail("A positive drain duration must be given")
    return given_ns


def _confirm(verb: str, node_id: str) -> None:
    """Ask the operator to confirm the matched client; exits unless the answer is y."""
    question = f'Are you sure you want to {verb} drain mode for node "{node_id}"? [y/N]'
    answer = click.prompt(question, default="", show_default=False, prompt_suffix=" ")
    if answer == "y":
        return
    if not answer or answer[0].lower() == "n":
        say("Canceling drain toggle")
        raise SystemExit(0)
    say("No confirmation detected. For confirmation, an exact 'y' is required.")
    raise SystemExit(0 if answer[0].lower() == "y" else 1)


class _Follow:
    """Follows a drain until it is complete and the drained allocations have stopped."""

    def __init__(self, api: NomadApi, world: World, node_id: str, *, ignore_system: bool) -> None:
        self._api = api
        self._world = world
        self._node_id = node_id
        self._ignore_system = ignore_system
        self._seen: dict[str, Mapping[str, Any]] = {}
        self._strategy: Mapping[str, Any] | None = None
        self._was_down = False

    def run(self) -> None:
        """Print progress until the drain is complete and its allocations have stopped."""
        self._print("Ctrl-C to stop monitoring: will not cancel the node drain")
        self._print(f'Node "{self._node_id}" drain strategy set')
        is_over = is_empty = False
        while not (is_over and is_empty):
            if not is_over:
                is_over = self._report_node()
            if not is_empty:
                is_empty = self._report_allocs()
            if not (is_over and is_empty):
                self._world.pause(POLL_SECONDS)

    def _report_node(self) -> bool:
        """Print changes to the client; return whether its drain is over."""
        with exit_on_error("Error monitoring node"):
            node = self._api.get(f"/v1/node/{self._node_id}").value
        strategy = node["DrainStrategy"]
        if strategy is None:
            self._print(f"Drain complete for node {self._node_id}")
            return True
        is_down = node["Status"] == "down"
        if is_down and not self._was_down:
            self._print(f'Node "{self._node_id}" down')
        if self._strategy is not None and strategy != self._strategy:
            self._print(f'Node "{self._node_id}" drain updated: {drain_text(node)}')
        self._strategy, self._was_down = strategy, is_down
        return False

    def _report_allocs(self) -> bool:
        """Print changes to the client's allocations; return whether all that must stop have stopped."""
        with exit_on_error("Error monitoring allocations"):
            allocs: Sequence[Mapping[str, Any]] = self._api.get(f"/v1/node/{self._node_id}/allocations").value
        going = 0
        for alloc in allocs:
            before = self._seen.get(alloc["ID"])
            news = _describe_change(before, alloc) if before is not None else ""
            if news:
                self._print(f'Alloc "{alloc["ID"]}" {news}')
            self._seen[alloc["ID"]] = alloc
            ignored = self._ignore_system and (alloc.get("Job") or {}).get("Type") == "system"
            going += not ignored and alloc["ClientStatus"] in _GOING
        if not going:
            self._print(f'All allocations on node "{self._node_id}" have stopped')
        return not going

    def _print(self, text: str) -> None:
        say(f"{wall_time(int(self._world.now()) * NANOSECONDS)}: {text}")


def _describe_change(before: Mapping[str, Any], now: Mapping[str, Any]) -> str:
    """Describe the change to an allocation; "" if there is none."""
    if before["ClientStatus"] != now["ClientStatus"]:
        return f"status {before['ClientStatus']} -> {now['ClientStatus']}"
    if not _migrates(now):
        return ""
    if not _migrates(before):
        return "marked for migration"
    return "draining" if before["DesiredStatus"] != now["DesiredStatus"] == "stop" else ""


def _migrates(alloc: Mapping[str, Any]) -> bool:
    return bool((alloc.get("DesiredTransition") or {}).get("Migrate"))
