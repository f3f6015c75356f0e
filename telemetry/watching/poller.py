"""The threads of an exporter: three for each server, and one for each other reader and evaluator.

A hung server therefore delays no other server's data, and a slow list does not delay leader detection.
"""

import logging
import math
import threading
from typing import Protocol

from telemetry.alerting.alerts import CONSUL_UNWATCHED, PROMETHEUS_UNAVAILABLE
from telemetry.alerting.records import Ending
from telemetry.alerting.results import Clear
from telemetry.nomad.source import LISTS, Source
from telemetry.shared.clock import Clock
from telemetry.shared.region_log import log_for
from telemetry.watching.polling.cause_readers import FailureReader, LossReader
from telemetry.watching.polling.check_readers import CatalogReader, ConsulChecksReader, NomadChecksReader
from telemetry.watching.polling.client_certificates import ClientCertificatesReader
from telemetry.watching.polling.client_events import ClientEventsReader
from telemetry.watching.polling.conditions import ConditionsReader
from telemetry.watching.polling.credentials import CredentialsReader
from telemetry.watching.polling.disconnected import DisconnectedProbe
from telemetry.watching.polling.disks import DisksReader
from telemetry.watching.polling.evaluators import ClusterEvaluation, JobsEvaluation
from telemetry.watching.polling.found_consul import FoundConsulReader
from telemetry.watching.polling.instances import InstancesReader
from telemetry.watching.polling.job_reader import JobsReader
from telemetry.watching.polling.kept_sessions import KeptSessions
from telemetry.watching.polling.peers import PeerReader
from telemetry.watching.polling.probes import (
    ClientsProbe,
    ConnectionProbe,
    ElectionProbe,
    RecoveryProbe,
    ServerProbe,
    ZonesProbe,
)
from telemetry.watching.polling.prometheus_reader import PrometheusReader
from telemetry.watching.polling.readers import AutopilotReader, ListsReader, Reading, ServerReader
from telemetry.watching.polling.room_reader import RoomReader
from telemetry.watching.polling.state_file import StateWriter
from telemetry.watching.polling.stderr_reader import StderrReader
from telemetry.watching.polling.synthetic_job import TOPICS, SyntheticJobRunner
from telemetry.watching.polling.task_probe import TaskProbe
from telemetry.watching.polling.variables import VariablesReader
from telemetry.watching.polling.version_reader import VersionReader
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.journal import Journal
from telemetry.watching.state.settings import ExporterSettings
from telemetry.watching.state.sources import ConsulSearch, ConsulSettings

log = logging.getLogger(__name__)

_SAVE_SECONDS = 3.0
FAILED_PAUSE_SECONDS = 1.0


class _Reader(Protocol):
    """The work that one thread repeats."""

    task: str

    def step(self) -> float:
        """Run the reads that are due, and return the seconds until the next step."""

    def close(self) -> None:
        """Close the connections."""


class Poller:
    """Starts and stops the readers. Not thread-safe."""

    def __init__(self, region_state: RegionState, clock: Clock) -> None:
        self._region_state = region_state
        self._clock = clock
        self._journal = Journal()
        self._kept_sessions = KeptSessions(clock)
        self._stop = threading.Event()
        self._threads: list[threading.Thread] = []

    def watch(self, settings: ExporterSettings) -> None:
        """Read the servers of *settings* from now on, and no others."""
        self._stop_readers()
        self._kept_sessions.keep_only(settings)
        self._stop = threading.Event()
        self._region_state.watch(settings, self._clock.monotonic())
        reading = Reading(self._region_state, self._journal, self._clock, self._stop, self._kept_sessions)
        self._reset_consul(settings)
        if settings.synthetic_job is None:
            for topic in TOPICS:
                self._region_state.show(topic, [])
        if settings.prometheus is None:
            self._region_state.report(PROMETHEUS_UNAVAILABLE, [Clear(ending=Ending.TURNED_OFF)], math.inf)
        else:
            self._region_state.report(PROMETHEUS_UNAVAILABLE, [], -math.inf)
        self._threads = [
            threading.Thread(target=self._run, args=(reader, self._stop, settings), name=name, daemon=True)
            for name, reader in self.readers(settings, reading)
        ]
        for thread in self._threads:
            thread.start()

    def _reset_consul(self, settings: ExporterSettings) -> None:
        region_state = self._region_state
        region_state.visibility.is_consul_lost = region_state.visibility.awaits_consul = False
        if not isinstance(settings.consul, ConsulSearch):
            region_state.found_consul = None
            region_state.visibility.consul_problem = ""
            region_state.report(
                CONSUL_UNWATCHED, [] if settings.consul else [Clear(ending=Ending.TURNED_OFF)], math.inf
            )

    @staticmethod
    def readers(settings: ExporterSettings, reading: Reading) -> list[tuple[str, _Reader]]:
        """Return the work of each thread, with the thread's name."""
        named: list[tuple[str, _Reader]] = [
            *((f"server {server.name}", ServerReader(server, settings, reading)) for server in settings.servers),
            *((f"probe {server.name}", ServerProbe(server, settings, reading)) for server in settings.servers),
            *((f"connect {server.name}", ConnectionProbe(server, settings, reading)) for server in settings.servers),
            ("probe of clients", ClientsProbe(settings, reading)),
            ("autopilot", AutopilotReader(settings, reading)),
            ("probe of zones", ZonesProbe(settings, reading)),
            ("probe after elections", ElectionProbe(settings, reading)),
            ("probe of recoveries", RecoveryProbe(settings, reading)),
            ("probe of tasks", TaskProbe(settings, reading)),
            ("probe of disconnected clients", DisconnectedProbe(settings, reading)),
            ("nodes", ListsReader(settings, reading, [Source.NODES])),
            ("lists", ListsReader(settings, reading, [each for each in LISTS if each is not Source.NODES])),
            ("jobs", JobsReader(settings, reading)),
            ("checks", NomadChecksReader(settings, reading)),
            ("catalog", CatalogReader(settings, reading)),
            ("stale instances", InstancesReader(settings, reading)),
            ("events of clients", ClientEventsReader(settings, reading)),
            ("credentials", CredentialsReader(settings, reading)),
            ("conditions", ConditionsReader(settings, reading)),
            ("causes of losses", LossReader(settings, reading)),
            ("causes of failures", FailureReader(settings, reading)),
            ("variables", VariablesReader(settings, reading)),
            ("room", RoomReader(settings, reading)),
            ("stderr", StderrReader(settings, reading)),
            ("bad versions", VersionReader(settings, reading)),
            ("judge of the cluster", ClusterEvaluation(reading)),
            ("judge of the jobs", JobsEvaluation(reading)),
            *(("peer", PeerReader(url, reading, settings.password_file, settings.peer_api)) for url in settings.peers),
        ]
        if isinstance(settings.consul, ConsulSettings):
            named.append(("consul", ConsulChecksReader(settings.consul, reading)))
        elif settings.consul:
            named.append(("consul", FoundConsulReader(settings.consul, settings, reading)))
        if settings.state_file is not None:
            named.append((StateWriter.task, StateWriter(settings.state_file, reading)))
        if settings.synthetic_job is not None:
            named.append(("test job", SyntheticJobRunner(settings.synthetic_job, settings, reading)))
        if settings.prometheus is not None:
            named.append(("prometheus", PrometheusReader(settings.prometheus, reading)))
        if settings.is_standalone:
            named.append(("disks", DisksReader(settings, reading)))
        if settings.is_standalone and settings.scheme == "https":
            named.append(("client certificates", ClientCertificatesReader(settings, reading)))
        return named

    def stop(self) -> None:
        """Stop reading, and close the connections."""
        self._stop_readers()
        self._kept_sessions.close()

    def _stop_readers(self) -> None:
        """Stop every reader after its current read. Wait only for the state file, because a server may hang."""
        self._stop.set()
        for thread in self._threads:
            if thread.name == StateWriter.task:
                thread.join(_SAVE_SECONDS)

    @property
    def is_alive(self) -> bool:
        """Whether every reader runs."""
        return bool(self._threads) and all(thread.is_alive() for thread in self._threads)

    def _run(self, reader: _Reader, stop: threading.Event, settings: ExporterSettings) -> None:
        log_for(settings.cluster, settings.region)
        pause = 0.0
        while not stop.wait(pause):
            try:
                pause = reader.step()
            except Exception:
                if stop.is_set():
                    break  # While the process ends, Python refuses new work for thread pools.
                # Top level of the thread: log and count the error, then keep running.
                log.exception("task failed task=%s", reader.task)
                self._region_state.task_failed(reader.task)
                pause = FAILED_PAUSE_SECONDS
        reader.close()
