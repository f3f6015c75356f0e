"""Gathers evidence for the cause of a recent failure. It never reads variable values."""

import logging
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from urllib.parse import quote

import msgspec

from telemetry.alerting.causes import Cause, CauseKind, JobKey
from telemetry.alerting.evidence import LossReport, Measurement
from telemetry.apis.nomad_api import ApiFailure
from telemetry.jobs.alerts.causes import could_break
from telemetry.jobs.alerts.restarts import docker_stopped_at
from telemetry.nomad.bodies import NodeDetails
from telemetry.nomad.host_stats import HostStats
from telemetry.nomad.job_bodies import NANOSECONDS
from telemetry.nomad.reader import Reader
from telemetry.shared.address import is_host_port
from telemetry.watching.polling.probes import ClientReply, answering_server, is_connected, probe_client
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import CLIENTS_ASKED, ExporterSettings

log = logging.getLogger(__name__)

ROUND_SECONDS = 5.0
FRESH_SECONDS = 120.0
"""Causes are investigated only for failures up to this age."""
READS_MAX = 50
"""Maximum reads per round for each kind: clients, disks, variable lists and jobs."""
_FEW_CLIENTS = 3
"""With this many clients at most, `serve` or a server is likely to share a machine with one."""
_STARTING_SECONDS = 1.0
_VISIT_SECONDS = 0.25
_HURRIED_SECONDS = 1.0
"""A short timeout for the requests that an alert waits for before it pages."""
_THREADS = 25


class _Variable(msgspec.Struct, frozen=True):
    Path: str
    ModifyTime: int = 0


class _Templated(msgspec.Struct, frozen=True):
    """A job, a group, a task or a template."""

    TaskGroups: list[_Templated] | None = None
    Tasks: list[_Templated] | None = None
    Templates: list[_Templated] | None = None
    EmbeddedTmpl: str = ""
    SubmitTime: int = 0

    def reads(self, path: str) -> bool:
        text, parts = self.EmbeddedTmpl, self.TaskGroups or self.Tasks or self.Templates or ()
        is_named = any(f"{mark}{path}{end}" in text for mark in '"`' for end in (mark, "@"))
        return ("nomadVar" in text and is_named) or any(each.reads(path) for each in parts)


class Asking:
    """A reader of evidence. If it fails, no alert is lost."""

    task = "causes"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._failed: set[object] = set()

    def close(self) -> None:
        """Do nothing: this reader keeps no connection open."""

    def _find[T](self, path: str, kind: type[T], **params: str) -> T | None:
        if (server := answering_server(self._settings, self._reading)) is None:
            return None
        forwarding, client = self._reading.forwarding, params.get("node_id")
        try:
            with forwarding.turn(server.name), forwarding.counting(server.name, client) if client else nullcontext():
                if client and (forwarding.is_full(server.name) or forwarding.is_frozen(server.name, client)):
                    return None
                return Reader(self._settings.api_of(server, self._settings.timeout_seconds)).find(path, kind, params)
        except ApiFailure as error:
            if (kind, type(error)) not in self._failed:
                log.warning("cannot read %r, so an incident may not name its cause error=%r", path, str(error))
            self._failed.add((kind, type(error)))
            return None


class LossReader(Asking):
    """Finds the jobs of each lost client, and asks whether its agent still runs."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._cordoned: Mapping[str, float] = {}

    def step(self) -> float:
        """Investigate newly lost clients."""
        region_state = self._reading.region_state
        lost = region_state.evidence.lost
        visits = {
            node: each
            for node, each in (region_state.evidence.visits or {}).items()
            if node in lost and each.of == lost[node].since
        }
        if new := sorted(lost.keys() - visits.keys()):
            since = min(lost[node].since for node in new)
            with ThreadPoolExecutor(1) as pool:
                asked = pool.submit(_each, self._probe, new[:CLIENTS_ASKED])
                silent = self._silent() if lost[new[0]].kind is not CauseKind.ZONE else set()
            jobs = frozenset(region_state.workload.jobs_on({*new, *silent}, since) if region_state.workload else ())
            visits |= {node: _report(lost[node].since, jobs, asked.result().get(node)) for node in new}
        region_state.evidence.visits = visits
        cordoned = region_state.evidence.cordoned
        if region_state.workload is not None and cordoned != self._cordoned:
            self._cordoned, region_state.evidence.occupied = (
                cordoned,
                region_state.workload.occupied(cordoned) if cordoned else (),
            )
        return _VISIT_SECONDS

    def _silent(self) -> set[str]:
        """Return the clients that Nomad lists as ready but that do not respond through a server.

        They may be part of the same outage: Nomad marks clients that fail together as down up to 20 s apart.
        """
        if (server := answering_server(self._settings, self._reading)) is None:
            return set()
        hurried = replace(self._settings, timeout_seconds=_HURRIED_SECONDS)
        ready = self._reading.region_state.evidence.ready[:READS_MAX]
        reached = _each(partial(is_connected, hurried, self._reading, server), list(ready))
        return {node for node, answers in reached.items() if answers is False}

    def _probe(self, node: str) -> ClientReply | None:
        found = self._find(f"/v1/node/{quote(node, safe='')}", NodeDetails)
        hurried = replace(self._settings, timeout_seconds=_HURRIED_SECONDS)
        reply = probe_client(hurried, found.HTTPAddr) if found and is_host_port(found.HTTPAddr) else None
        return reply if reply and reply.was_asked else None


def _report(lost_at: float, jobs: frozenset[JobKey], probe: ClientReply | None) -> LossReport:
    if probe is None:
        return LossReport(lost_at, jobs)
    return LossReport(lost_at, jobs, answers=probe.is_running, failure=probe.failure)


class FailureReader(Asking):
    """Measures the clients, and looks for a reboot, a restart of Docker and a changed variable behind a new failure."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._jobs: dict[tuple[JobKey, float], _Templated | None] = {}

    def step(self) -> float:
        """Investigate the recent failures."""
        region_state = self._reading.region_state
        now = self._reading.clock.wall()
        if not region_state.visibility.confirmed_at or region_state.evidence.boots_asked_at is not None:
            self._read_first_boot_times(now)
            return _STARTING_SECONDS
        breaks = region_state.workload.breaks(now - FRESH_SECONDS) if region_state.workload else []
        region_state.evidence.variables = self._variables({job: at for at, job, _ in reversed(breaks)})
        nodes = list(dict.fromkeys(node for _, _, nodes in breaks for node in nodes))[:READS_MAX]
        self._find_docker_stops(nodes)
        if now < region_state.visibility.settled_at:
            # The servers' outage may have been a reboot, and the tasks can have ended before `FRESH_SECONDS`.
            nodes += [node for node in self._few_clients() if node not in nodes]
        self._read_hosts(nodes)
        return ROUND_SECONDS

    def _few_clients(self) -> list[str]:
        ready = self._reading.region_state.evidence.ready
        return list(ready) if len(ready) <= _FEW_CLIENTS else []

    def _read_first_boot_times(self, now: float) -> None:
        """Find out whether this process has rebooted with a client. A page can be due at its first evaluation."""
        region_state = self._reading.region_state
        evidence = region_state.evidence
        if not region_state.visibility.confirmed_at:
            evidence.boots_asked_at = now  # The wait begins only when the jobs have been read.
        is_listed = evidence.expected is not None
        unread = [node for node in self._few_clients() if node not in evidence.booted]
        self._read_hosts(unread)
        is_read = is_listed and all(node in evidence.booted for node in unread)
        if is_read or not evidence.awaits_boot_times(now):
            evidence.boots_asked_at = None

    def _read_hosts(self, nodes: list[str]) -> None:
        evidence = self._reading.region_state.evidence
        asked_at = self._reading.clock.wall()
        answers = _each(lambda node: self._find("/v1/client/stats", HostStats, node_id=node), nodes)
        hosts = {node: host for node, host in answers.items() if host is not None}
        kept = {node: measurement for node, measurement in evidence.hosts.items() if node in evidence.names}
        evidence.hosts = kept | {node: Measurement(asked_at, host) for node, host in hosts.items()}
        evidence.full_disks = {node for node, host in hosts.items() if host.is_full}
        evidence.booted = self._renewed(evidence.booted, {node: host.booted_at for node, host in hosts.items()})

    def _find_docker_stops(self, nodes: list[str]) -> None:
        region_state = self._reading.region_state
        containers = region_state.workload.containers_on(nodes) if region_state.workload else {}
        found = {node: docker_stopped_at(own) for node, own in containers.items()}
        region_state.evidence.docker_stopped = self._renewed(region_state.evidence.docker_stopped, found)

    def _renewed(self, before: Mapping[str, float], found: Mapping[str, float | None]) -> dict[str, float]:
        """Keep the times of the clients that Nomad lists, because a page can open after `FRESH_SECONDS`."""
        names = self._reading.region_state.evidence.names
        kept = {node: at for node, at in before.items() if node in names}
        return kept | {node: at for node, at in found.items() if at is not None}

    def _variables(self, broken: dict[JobKey, float]) -> dict[JobKey, Cause]:
        """Return the variable that broke each job. Keep earlier findings, because the fix changes the variable again."""
        before = self._reading.region_state.evidence.variables
        found = {job: each for job, each in before.items() if job in broken and could_break(each.since, broken[job])}
        unexplained = {job: at for job, at in broken.items() if job not in found}
        changes = _each(self._changes, sorted({job[0] for job in unexplained})[:READS_MAX])
        suspects = {
            (job, at): paths
            for job, at in unexplained.items()
            if (paths := [each for each in changes.get(job[0], ()) if could_break(each[0], at)])
        }
        self._jobs = {key: spec for key, spec in self._jobs.items() if spec and key in suspects}
        for job, at in [key for key in suspects if key not in self._jobs][:READS_MAX]:
            self._jobs[job, at] = self._find(f"/v1/job/{quote(job[1], safe='')}", _Templated, namespace=job[0])
        for (job, at), spec in self._jobs.items():
            for changed_at, path in suspects[job, at]:
                # A job version submitted after the variable changed is an equally likely cause.
                if spec and spec.SubmitTime / NANOSECONDS < changed_at and spec.reads(path):
                    found[job] = Cause(CauseKind.VARIABLE, path, changed_at, namespace=job[0])
        return found

    def _changes(self, namespace: str) -> list[tuple[float, str]]:
        """Return the time and path of the latest variable changes, newest last.

        Nomad omits the variables that the token may not list.
        """
        listed = self._find("/v1/vars", list[_Variable], namespace=namespace) or ()
        return sorted((each.ModifyTime / NANOSECONDS, each.Path) for each in listed)[-READS_MAX:]


def _each[T](ask: Callable[[str], T], names: list[str]) -> dict[str, T]:
    with ThreadPoolExecutor(_THREADS) as pool:
        return dict(zip(names, pool.map(ask, names), strict=True))
