"""Fetches the report of an `outrider serve` at the end of a drill, with a slice for each second."""

import math
from collections.abc import Iterator
from typing import Any

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from tests.drill.judge.spans import Span, Spans
from tests.drill.randomized.record import JobTimes, Reported

_SLICES_MAX = 5_000


def fetch_report(name: str, serve: ApiSettings, began: float, seconds: float) -> Reported:
    """Return what *serve* reports about the drill's *seconds*. *began* is the drill's start in Unix seconds."""
    period = math.ceil(seconds)
    try:
        with NomadApi(serve) as api:
            report = api.get("/report", {"since": f"{period}s", "slices": min(period, _SLICES_MAX)}).value
    except ApiFailure as error:
        return Reported(serve=name, error=str(error))
    since, until = report["since"] - began, report["until"] - began
    return Reported(serve=name, until=until, jobs=tuple(_times(each, since, until) for each in report["jobs"]))


def _times(job: dict[str, Any], since: float, until: float) -> JobTimes:
    size = (until - since) / len(job["slices"])

    def spans(field: str) -> Iterator[Span]:
        for number, each in enumerate(job["slices"]):
            start = since + number * size
            yield round(start, 2), round(start + each[field], 2)

    return JobTimes(
        job=f"{job['namespace']}/{job['job']}",
        down=tuple(Spans(spans("down_seconds"))),
        unknown=tuple(Spans(spans("unknown_seconds"))),
    )
