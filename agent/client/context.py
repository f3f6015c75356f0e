"""What all runners of a client share."""

import logging
import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from agent.client.alloc_dir import Hook
from agent.client.artifacts import Downloads
from agent.client.bridge import Bridge
from agent.client.drivers.base import Driver
from agent.client.settings import ClientSettings
from agent.client.state import StateStore
from agent.client.task_runner import Tally
from agent.client.template.renderers import Renderers
from agent.client.template.sources import ClientWatches
from agent.client.volumes import Volumes
from agent.consul.registrar import Registrar
from agent.model.alloc import Allocation
from agent.model.node import Node
from agent.rpc.caller import Caller
from agent.shared.tasks import Tasks
from agent.vault.api import VaultApi
from telemetry.metrics.recorder import NullRecorder, Recorder
from telemetry.shared.clock import Clock


@dataclass(frozen=True, slots=True)
class RunnerContext:
    """The dependencies that all runners share.

    `on_change`, `on_tally` and `on_hook` are called on the event loop. `on_hook` gets a hook's duration in seconds, or
    None if the hook failed.
    """

    settings: ClientSettings
    drivers: Mapping[str, Driver]
    store: StateStore
    node: Callable[[], Node]
    clock: Clock
    rng: random.Random
    logger: logging.Logger
    background: Tasks
    on_change: Callable[[Allocation], None]
    on_tally: Callable[[Allocation, str, Tally], None]
    on_hook: Callable[[Allocation, Hook, float | None], None]
    caller: Caller
    volumes: Volumes
    bridge: Bridge = field(default_factory=Bridge)
    consul: Registrar | None = None
    vault: VaultApi | None = None
    downloads: Downloads = field(default_factory=Downloads)
    renderers: Renderers = field(default_factory=Renderers)
    watches: ClientWatches = field(default_factory=ClientWatches)
    recorder: Recorder = field(default_factory=NullRecorder)
