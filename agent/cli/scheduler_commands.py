"""`outrider operator scheduler get-config|set-config`."""

from typing import Any

import click

from agent.cli.formats import boolean
from agent.cli.session import AS_JSON, World, exit_on_error, show, uses_api
from agent.cli.tables import key_values
from agent.model.base import nomad_name
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import fail, say

_PATH = "/v1/operator/scheduler/configuration"


@click.group(cls=DashedGroup)
def scheduler() -> None:
    """Show or change the settings of the schedulers."""


@scheduler.command("get-config")
@AS_JSON
@uses_api
def get_config(api: NomadApi, _world: World, *, as_json: bool) -> None:
    """Show the settings."""
    with exit_on_error("Error querying scheduler configuration"):
        found = api.get(_PATH).value
    config = found["SchedulerConfig"]
    rows = [
        ("Scheduler Algorithm", config["SchedulerAlgorithm"]),
        ("Memory Oversubscription", boolean(config["MemoryOversubscriptionEnabled"])),
        ("Reject Job Registration", boolean(config["RejectJobRegistration"])),
        ("Pause Eval Broker", boolean(config["PauseEvalBroker"])),
        *(
            (f"Preemption {name} Scheduler", boolean(config["PreemptionConfig"].get(f"{name}SchedulerEnabled")))
            for name in ("System", "Service", "Batch", "SysBatch")
        ),
        ("Modify Index", config["ModifyIndex"]),
    ]
    show(found, lambda _: key_values(rows), as_json=as_json)


@scheduler.command("set-config")
@click.option(
    "--scheduler-algorithm", type=click.Choice(["binpack", "spread"]), help="Prefer full nodes, or empty ones."
)
@click.option("--reject-job-registration", type=bool, help="Take new work only from management tokens: true or false.")
@click.option("--pause-eval-broker", type=bool, help="Schedule nothing: true or false.")
@click.option("--preempt-system-scheduler", type=bool, help="System jobs may evict allocations: true or false.")
@click.option("--preempt-sysbatch-scheduler", type=bool, help="Sysbatch jobs may evict allocations: true or false.")
@click.option("--check-index", type=int, metavar="N", help="Only if the settings' modify index is N.")
@uses_api
def set_config(api: NomadApi, _world: World, *, check_index: int | None, **options: Any) -> None:
    """Change some settings. The others stay unchanged."""
    preempts = {
        f"{name}SchedulerEnabled": value
        for name in ("System", "SysBatch")
        if (value := options.pop(f"preempt_{name.lower()}_scheduler")) is not None
    }
    wanted = {nomad_name(name): value for name, value in options.items() if value is not None}
    with exit_on_error("Error setting scheduler configuration"):
        found = api.get(_PATH).value["SchedulerConfig"]
        found["PreemptionConfig"] |= preempts
        index = found["ModifyIndex"] if check_index is None else check_index
        if not api.put(_PATH, found | wanted, {"cas": index}).value["Updated"]:
            fail("Scheduler configuration could not be atomically updated, please try again")
    say("Scheduler configuration updated!")
