"""Repeats core faults on other clusters: federated, and with agents in both roles.

The expected notifications are the same. An agent with both roles is reported as a server.
"""

from dataclasses import replace

from tests.drill.actions import For, Kill
from tests.drill.fault import MAJORITY, Fault, Setup, temporary
from tests.drill.faults_of_servers import KILLED, LOST

_SHORT_SECONDS = 20.0
"""Long enough for a page, and short enough to repeat the fault twenty times."""
_CORE = {fault.name: fault for fault in KILLED}


def _again(name: str, setup: Setup, where: str) -> Fault:
    """Return the core fault *name* on three servers of another *setup*."""
    fault = _CORE[name]
    return replace(
        fault,
        name=f"{name}-{where}",
        what=f"{fault.what.removesuffix('.')}, on a cluster of {setup.value}.",
        setup=setup,
        arrives={3: fault.arrives[3]},
        in_containers=False,
    )


SETUP_FAULTS = (
    _again("rolling-restart", Setup.TWO_REGIONS, "federated"),
    _again("kill-leader", Setup.TWO_REGIONS, "federated"),
    _again("kill-follower", Setup.TWO_REGIONS, "federated"),
    _again("kill-majority", Setup.TWO_REGIONS, "federated"),
    _again("rolling-restart", Setup.BOTH_ROLES, "both"),
    _again("kill-leader", Setup.BOTH_ROLES, "both"),
    _again("kill-follower", Setup.BOTH_ROLES, "both"),
    _again("kill-majority", Setup.BOTH_ROLES, "both"),
    Fault(
        name="short-outage-served",
        what="A majority is killed and back after 20 s. The leader survives.",
        action=For(Kill(MAJORITY), _SHORT_SECONDS),
        arrives={3: (temporary(LOST),)},
        setup=Setup.SERVED,
    ),
)
