"""Performs the cascades and the routine operations of a working day on a real Nomad, with fake Docker and Vault."""

import os
import shutil
import signal
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

from tests.drill.jobs import job, with_group, with_job, with_task
from tests.drill.pause import Pause
from tests.drill.randomized.plan import NAMESPACES
from tests.drill.randomized.record import CLIENTS, VARIABLE, ZONES, Cascade, Kind, Step
from tests.drill.randomized.region import Region
from tests.drill.randomized.steps import Change, Steps
from tests.drill.randomized.witness import Witness
from tests.drill.stand_ins import StandIns

_DISK = "size=300m"
_DRAINED_SECONDS = 90.0
_RESTART_SECONDS = 10.0
_SETTLE_SECONDS = 25.0
_STAGGER_SECONDS = 2.0
_HOG = "hog"
_CRASHING = {Cascade.VARIABLE, Cascade.DISK, Cascade.WAVE, Cascade.DEPENDENCY, Cascade.LOST_PROVIDER, Cascade.STOPPED}


@contextmanager
def small_disks(directory: Path) -> Iterator[None]:
    """Give each client a file system for its allocations that the drill can fill. Needs root."""
    with ExitStack() as stack:
        for client in CLIENTS:
            folder = _allocations(directory, client)
            folder.mkdir(parents=True, exist_ok=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", _DISK, "drill", folder], check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", "--quiet", str(folder)], check=False)
        yield


def _allocations(directory: Path, client: str) -> Path:
    return directory / "data" / client / "alloc"


class StorySteps:
    """Performs the steps of a story.

    In a cascade's step, `part` is the cause, `target` is the zone, clients or namespace, and `group` lists the jobs.
    """

    def __init__(self, region: Region, steps: Steps, witness: Witness, stand_ins: StandIns, pause: Pause) -> None:
        self._region = region
        self._steps = steps
        self._witness = witness
        self._stand_ins = stand_ins
        self._pause = pause

    def prepare(self) -> dict[Kind, Change]:
        """Create the variables, enable preemption, and return the implementation of each kind of step."""
        for namespace in NAMESPACES:
            self._write(namespace, VARIABLE)
        config = {"SchedulerAlgorithm": "spread", "PreemptionConfig": {"ServiceSchedulerEnabled": True}}
        self._region.ask(lambda api: api.put("/v1/operator/scheduler/configuration", config))
        return {
            Kind.CASCADE: self._cascade,
            Kind.REBOOT: self._reboot,
            Kind.ROLLING_RESTART: self._restart_servers,
            Kind.SERVER_REPLACED: self._replace_server,
        }

    @contextmanager
    def _cascade(self, step: Step) -> Iterator[None]:
        cascade, keys, target = Cascade[step.part], step.group.split(), step.target
        parts = [(key, "frontend", "app") for key in keys if cascade is not Cascade.STOPPED or key != target]
        for namespace in NAMESPACES:
            self._write(namespace, "unused")  # No incident may blame this change.
        with ExitStack() as stack:
            for each in self._causes(cascade, target, keys):
                stack.enter_context(each)
            for part in parts if cascade in _CRASHING else ():
                stack.enter_context(self._witness.broken(part, 0.2))
                if cascade is not Cascade.VARIABLE:
                    self._witness.crash(part)
                    self._pause(_STAGGER_SECONDS)
            if cascade is Cascade.VARIABLE:
                self._write(target, VARIABLE)
            yield

    def _causes(self, cascade: Cascade, target: str, keys: list[str]) -> Iterator[AbstractContextManager[object]]:
        match cascade:
            case Cascade.ZONE | Cascade.CUT:
                yield self._steps.part(Kind.ZONE_LOST if cascade is Cascade.ZONE else Kind.CLIENTS_CUT, target)
            case Cascade.CLIENTS | Cascade.LOST_PROVIDER:
                yield from (self._steps.part(Kind.CLIENT_KILLED, name) for name in target.split(" and "))
            case Cascade.VERSION:
                yield self._steps.changed(keys[0], is_bad=True)
            case Cascade.STOPPED:
                yield self._steps.stopped(Step(at=0, kind=Kind.STOP, target=target))
            case Cascade.CONSUL if self._region.consul:
                yield self._region.consul.dead_agent()
            case Cascade.NO_ROOM:
                yield self._shrunk(target, keys)
            case Cascade.DISK:
                yield self._filled(target)
            case Cascade.PREEMPTION:
                yield self._hogged(target)
            case Cascade.REGISTRY | Cascade.DRIVER | Cascade.VAULT:
                yield self._broken_stand_in(cascade)
                needs = "vault" if cascade is Cascade.VAULT else "docker"
                yield from (self._steps.changed(key, needs=needs) for key in keys)

    def _write(self, namespace: str, path: str) -> None:
        body = {"Items": {"value": str(uuid.uuid4())}}
        self._region.ask(lambda api: api.put(f"/v1/var/{path}", body, {"namespace": namespace}))

    @contextmanager
    def _filled(self, client: str) -> Iterator[None]:
        ballast = _allocations(self._region.local.directory, client) / "ballast"
        with suppress(OSError), ballast.open("wb") as file:
            while os.path.ismount(ballast.parent):
                file.write(bytes(2**20))
        yield
        ballast.unlink()

    @contextmanager
    def _shrunk(self, client: str, keys: list[str]) -> Iterator[None]:
        """The client restarts with almost no memory, and then its allocations are replaced."""
        file = self._region.local.directory / "agents" / f"{client}.hcl"
        before = file.read_text("utf-8")
        file.write_text(before.replace("client {\n", "client {\n  memory_total_mb = 16\n", 1), "utf-8")
        self._region.restart(client)
        self._pause.until(lambda: self._memory_of(client) == 16, _DRAINED_SECONDS)
        for key in keys:
            self._steps.perform(Step(at=0, kind=Kind.ALLOC_STOP, target=key, group="frontend"))
        yield
        file.write_text(before, "utf-8")
        self._region.restart(client)

    def _memory_of(self, client: str) -> int:
        nodes = self._region.ask(lambda api: api.get("/v1/nodes", {"resources": "true"}))
        return next(int(each["NodeResources"]["Memory"]["MemoryMB"]) for each in nodes if each["Name"] == client)

    @contextmanager
    def _hogged(self, client: str) -> Iterator[None]:
        """A job with a higher priority takes all the client's memory."""
        memory = self._memory_of(client)
        body = with_task(
            job(_HOG), Resources={"CPU": 10, "MemoryMB": memory}, LogConfig={"MaxFiles": 1, "MaxFileSizeMB": 1}
        )
        pinned = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": client}]
        body = with_job(
            with_group(body, EphemeralDisk={"SizeMB": 10}), Priority=90, Constraints=pinned, Datacenters=ZONES
        )
        self._region.ask(lambda api: api.put("/v1/jobs", body))
        yield
        self._region.ask(lambda api: api.delete(f"/v1/job/{_HOG}"))

    @contextmanager
    def _broken_stand_in(self, cascade: Cascade) -> Iterator[None]:
        """Seal the fake Vault or stop the fake Docker.

        A registry failure needs no change, because pulls always fail.
        """
        self._stand_ins.vault.is_sealed = cascade is Cascade.VAULT
        if cascade is Cascade.DRIVER:
            self._stand_ins.docker.stop()
        yield
        self._stand_ins.vault.is_sealed = False
        if cascade is Cascade.DRIVER:
            self._stand_ins.docker.start()

    @contextmanager
    def _reboot(self, step: Step) -> Iterator[None]:
        with self._steps.part(Kind.DRAIN, step.target):
            self._pause.until(partial(self._is_listed, step.target, "Drain", wanted=False), _DRAINED_SECONDS)
            with self._steps.part(Kind.CLIENT_KILLED, step.target):
                yield
            self._pause.until(partial(self._is_listed, step.target, "Status", wanted="ready"), _DRAINED_SECONDS)

    def _is_listed(self, client: str, field: str, *, wanted: object) -> bool:
        return any(
            (each["Name"], each[field]) == (client, wanted)
            for each in self._region.ask(lambda api: api.get("/v1/nodes"))
        )

    @contextmanager
    def _restart_servers(self, _: Step) -> Iterator[None]:
        for name in self._region.servers:
            self._region.send(name, signal.SIGTERM)
            self._pause(_RESTART_SECONDS)
            self._region.restart(name)
            self._pause(_SETTLE_SECONDS)
        yield

    @contextmanager
    def _replace_server(self, _: Step) -> Iterator[None]:
        """The new server has the old one's name and address, and no data."""
        name = self._region.leader()
        with self._steps.part(Kind.SERVER_KILLED, name):
            yield
            shutil.rmtree(self._region.local.directory / "data" / name)
