"""The table of faults: everything that the drill can do, and what it cannot do yet. Pure."""

from compose.lab.drill.fault import Fault, Later
from compose.lab.drill.faults_of_capacity import CAPACITY_FAULTS
from compose.lab.drill.faults_of_certificates import CERTIFICATE_FAULTS
from compose.lab.drill.faults_of_fleets import FLEET_FAULTS
from compose.lab.drill.faults_of_jobs import JOB_FAULTS
from compose.lab.drill.faults_of_others import CLIENT_FAULTS, WATCHING_FAULTS, WORK_FAULTS
from compose.lab.drill.faults_of_regions import REGION_FAULTS
from compose.lab.drill.faults_of_servers import SERVER_FAULTS
from compose.lab.drill.faults_of_setups import SETUP_FAULTS
from compose.lab.drill.faults_of_starting import STARTING_FAULTS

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


def find(name: str) -> Fault:
    """Return the fault called *name*; raise KeyError when there is none."""
    for fault in FAULTS:
        if fault.name == name:
            return fault
    raise KeyError(name)
