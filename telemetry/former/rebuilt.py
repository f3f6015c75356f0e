"""Former names of `telemetry`: a constant for each deviation from Nomad's metrics, and two helpers."""

from collections.abc import Callable
from importlib import import_module
from importlib.util import find_spec
from typing import Any

import requests

from telemetry.apis.answer_time import read_slowly
from telemetry.catalogue import broker, client, leader, memberlist, raft, rpc, serf, state
from telemetry.catalogue.deviations import DEVIATIONS, Deviation
from telemetry.catalogue.metric import Metric


def _about(metric: Metric) -> Deviation:
    return next(each for each in DEVIATIONS if metric in each.metrics)


AFTER_A_START = _about(raft.APPLIED_INDEX)
HOOKS = _about(client.ALLOC_HOOK_PRERUN_ELAPSED)
KNOWN_MEMBERS = _about(serf.SNAPSHOT_APPEND_LINE)
MEASURED_WHEN_ASKED = _about(client.ALLOCATIONS_STATS)
MEMBERS_COUNTED = _about(memberlist.NODE_INSTANCES)
NOTHING_TO_APPLY = _about(raft.THREAD_FSM_SATURATION)
NO_CORE_SCHEDULER = _about(broker.SCHEDULER_READY)
NO_LONGER_BLOCKED = _about(broker.BLOCKED_CPU)
PEERS_TWICE = _about(raft.REPLICATION_HEARTBEAT)
RAFT_CONNECTIONS = _about(rpc.RPC_RAFT_HANDOFF)
RECONCILED = _about(leader.RECONCILE)
SIZE = _about(memberlist.SIZE_LOCAL)
SNAPSHOT_INDEX = _about(state.SNAPSHOT_INDEX)
SOONER = _about(serf.MEMBER_FAILED)


def attributes_of(module: str) -> Callable[[str], Any]:
    """Return a `__getattr__` for a package that took over a module's name. *module* is that module's new name."""

    def attribute(name: str) -> Any:
        own = f"{module.rpartition('.')[0]}.{name}"
        return import_module(own) if find_spec(own) else getattr(import_module(module), name)

    return attribute


def take_slowly(answer: requests.Response) -> None:
    """Call `read_slowly` for a streamed response of `requests`."""
    read_slowly(answer.raw)
