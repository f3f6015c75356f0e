"""Writes to the cluster every second, and notes how Nomad lists the clients and the services with `canary_tags`."""

import math
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from dataclasses import replace
from itertools import cycle

import msgspec

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from tests.drill.pause import Pause, Stopped
from tests.drill.randomized.jobspec import LIVE_TAG
from tests.drill.randomized.record import CLIENTS, Job, Listing, Mark

_ANSWER_SECONDS = 3.0
_NEXT_SERVER_SECONDS = 0.2


class Prober:
    """`run` fills `writes`. Without *has_variables* it writes a namespace instead of a variable."""

    def __init__(
        self,
        servers: Iterable[ApiSettings],
        jobs: Iterable[Job],
        now: Callable[[], float],
        pause: Pause,
        *,
        has_variables: bool,
    ) -> None:
        self._servers = [replace(server, timeout_seconds=_ANSWER_SECONDS) for server in servers]
        self._tagged_jobs = [job for job in jobs if job.has_canary_tags]
        self._live_at: dict[str, float] = {}
        self._now = now
        self._pause = pause
        self._has_variables = has_variables
        self._down_since: dict[str, float] = {}
        self._marks: list[Mark] = []
        self._listings: list[Listing] = []
        self._current: dict[tuple[str, str, bool], int] = {}
        """The index in `_listings` of each entry in Nomad's latest list."""
        self.writes: list[float] = []

    def listings(self) -> tuple[Listing, ...]:
        """Return every state of every client. Ongoing states get the current time as their end."""
        now = self._now()
        return tuple(msgspec.structs.replace(each, end=min(each.end, now)) for each in tuple(self._listings))

    def marks(self) -> tuple[Mark, ...]:
        """Return the periods in which clients with jobs were not ready. Ongoing periods end at the current time."""
        return (*self._marks, *(Mark(name, since, self._now()) for name, since in dict(self._down_since).items()))

    def live_at(self) -> dict[str, float]:
        """Return when each allocation was first listed with `LIVE_TAG`."""
        return dict(self._live_at)

    def run(self) -> None:
        """Probe until the drill stops, and change the server after each failure."""
        with ExitStack() as stack, suppress(Stopped):
            for api in cycle([stack.enter_context(NomadApi(server)) for server in self._servers]):
                with suppress(ApiFailure):
                    while True:
                        began = self._now()
                        self._probe(api)
                        self._pause(began + 1.0 - self._now())
                self._pause(_NEXT_SERVER_SECONDS)

    def _probe(self, api: NomadApi) -> None:
        stamp = f"{self._now():.3f}"
        if self._has_variables:
            api.put("/v1/var/drill/probe", {"Path": "drill/probe", "Items": {"at": stamp}})
        else:
            api.put("/v1/namespace/default", {"Name": "default", "Description": stamp})
        self.writes.append(round(self._now(), 2))
        nodes = api.get("/v1/nodes").value
        self._note({(node["Name"], node["Status"], node["SchedulingEligibility"] == "eligible") for node in nodes})
        for job in self._tagged_jobs:
            self._read_tags(api, job)

    def _read_tags(self, api: NomadApi, job: Job) -> None:
        for service in {service for group in job.groups for service in group.services}:
            for entry in api.get(f"/v1/service/{service}", {"namespace": job.namespace}).value:
                if LIVE_TAG in (entry["Tags"] or ()):
                    self._live_at.setdefault(entry["AllocID"], self._now())

    def _note(self, entries: set[tuple[str, str, bool]]) -> None:
        now = self._now()
        for entry in self._current.keys() - entries:
            place = self._current.pop(entry)
            self._listings[place] = msgspec.structs.replace(self._listings[place], end=now)
        for name, status, is_eligible in entries - self._current.keys():
            self._current[name, status, is_eligible] = len(self._listings)
            self._listings.append(Listing(name, status, now, math.inf, is_eligible))
            if status != "ready" and name in CLIENTS:
                self._down_since.setdefault(name, now)
            elif name in self._down_since:
                self._marks.append(Mark(name, self._down_since.pop(name), now))
