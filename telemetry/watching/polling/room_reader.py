"""Finds out what the clients lack for a group, so that its alert can say so. No alert waits for it."""

import logging
import math

from telemetry.alerting.causes import JobKey
from telemetry.apis.nomad_api import ApiFailure
from telemetry.nomad.capacity import Demand, read_demands, read_rooms, read_surveys
from telemetry.nomad.reader import Reader
from telemetry.watching.polling.cause_readers import READS_MAX, ROUND_SECONDS, Asking
from telemetry.watching.polling.probes import answering_server
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import ExporterSettings
from telemetry.watching.state.sources import LIST_TIMEOUT_SECONDS

log = logging.getLogger(__name__)

AGAIN_SECONDS = 60.0
SOONEST_SECONDS = 15.0
"""The time between two reads if a further job lacks room."""


class RoomReader(Asking):
    """Sends no request while every group finds its clients."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._demands: dict[tuple[JobKey, int], dict[str, Demand]] = {}
        self._read_at = -math.inf

    def step(self) -> float:
        """Explain the jobs without room, those that were changed last first."""
        region_state = self._reading.region_state
        waiting = region_state.workload.without_room() if region_state.workload else {}
        versions = sorted(waiting.items(), key=lambda each: -each[1])[:READS_MAX]
        self._demands = {version: self._demands[version] for version in versions if version in self._demands}
        region_state.evidence.room = {
            job: region_state.evidence.room[job] for job, _ in self._demands if job in region_state.evidence.room
        }
        unread = [version for version in versions if version not in self._demands]
        server = answering_server(self._settings, self._reading)
        now = self._reading.clock.monotonic()
        if not versions or server is None or now - self._read_at < (SOONEST_SECONDS if unread else AGAIN_SECONDS):
            return ROUND_SECONDS
        self._read_at = now
        try:
            self._read(Reader(self._settings.api_of(server, LIST_TIMEOUT_SECONDS)), unread)
        except ApiFailure as error:
            if type(error) not in self._failed:
                log.warning("cannot read the free room, so an alert may lack its figures error=%r", str(error))
            self._failed.add(type(error))
            region_state.evidence.room = {}
        return ROUND_SECONDS

    def _read(self, reader: Reader, unread: list[tuple[JobKey, int]]) -> None:
        rooms = read_rooms(reader)
        for job, index in unread:
            self._demands[job, index] = read_demands(reader, *job)
        self._reading.region_state.evidence.room = {
            job: read_surveys(reader, *job, rooms, demands) for (job, _), demands in self._demands.items()
        }
