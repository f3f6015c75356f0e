"""The table of faults: everything that the drill can do, and what it cannot do yet. Pure."""

from dataclasses import replace

from alert_rules.choices.settings import Choice, ExpectedRegion, RuleSettings
from telemetry.scrape.duration import parse_duration
from tests.drill.fault import Fault, Later, Setup
from tests.drill.faults_of_capacity import CAPACITY_FAULTS
from tests.drill.faults_of_certificates import CERTIFICATE_FAULTS
from tests.drill.faults_of_fleets import FLEET_FAULTS
from tests.drill.faults_of_jobs import JOB_FAULTS
from tests.drill.faults_of_others import CLIENT_FAULTS, WATCHING_FAULTS, WORK_FAULTS
from tests.drill.faults_of_regions import REGION_FAULTS
from tests.drill.faults_of_servers import SERVER_FAULTS
from tests.drill.faults_of_setups import SETUP_FAULTS
from tests.drill.faults_of_starting import STARTING_FAULTS

FAULTS: tuple[Fault, ...] = (
    *SERVER_FAULTS,
    *REGION_FAULTS,
    *CLIENT_FAULTS,
    *FLEET_FAULTS,
    *WORK_FAULTS,
    *JOB_FAULTS,
    *STARTING_FAULTS,
    *CAPACITY_FAULTS,
    *CERTIFICATE_FAULTS,
    *WATCHING_FAULTS,
    *SETUP_FAULTS,
)
"""In the order of the scoreboard."""

LATER: tuple[Later, ...] = ()

_OTHER_NAMES = (
    "rolling-restart-served", "kill-leader-served", "pause-leader-served", "kill-majority-served",
    "pause-majority-served", "kill-all-served", "cut-client-served",
    "kill-leader-exported", "kill-majority-exported", "kill-client-exported",
)  # fmt: skip
"""Each means the fault without the last word, on three servers with `outrider serve`."""


def find(name: str) -> Fault:
    """Return the fault called *name*; raise KeyError when there is none."""
    if name in _OTHER_NAMES:
        fault = find(name.rpartition("-")[0])
        return replace(fault, name=name, arrives={3: fault.arrives[3]}, setup=Setup.SERVED, in_containers=False)
    return {fault.name: fault for fault in FAULTS}[name]


def rule_settings(fault: Fault, servers: int) -> RuleSettings:
    """Return the settings that decide the deadlines of *fault* with the default intervals."""
    holds = {alert: parse_duration(chosen["for"]) for alert, chosen in fault.rules.items() if "for" in chosen}
    return RuleSettings(
        cluster="drill",
        regions=(ExpectedRegion(name="global", expected_servers=servers),),
        has_serve=fault.has_serve,
        choices={alert: Choice(hold_seconds=seconds) for alert, seconds in holds.items()},
    )
