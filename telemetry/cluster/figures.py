"""Alerts that follow from a single response of Nomad's API. `serve` reads and evaluates each entry of `FIGURES`."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

from telemetry.alerting.alerts import BROKER_PAUSED
from telemetry.alerting.definition import AlertDefinition
from telemetry.nomad.source import Source

ROUND_SECONDS = 10.0
"""The interval between two reads of a figure."""

Faults = Mapping[tuple[str, ...], str]
"""One sentence for each fault, and "" for each subject that is good, by the values of the alert's `subject` labels.

The region has the key `()`. A subject that is left out is unknown, and its alert stays open.
"""


@dataclass(frozen=True, slots=True)
class Figure[Body]:
    """How an alert is read and evaluated. If the alert has a `series`, that series gets the number of faults."""

    alert: AlertDefinition
    source: Source
    body: type[Body]
    """The type of the response, with only the fields that `faults` needs."""
    faults: Callable[[Body, Mapping[str, float]], Faults]
    """Takes the response and the alert's thresholds."""


class _Scheduler(msgspec.Struct, frozen=True):
    PauseEvalBroker: bool = False


class _SchedulerAnswer(msgspec.Struct, frozen=True):
    SchedulerConfig: _Scheduler | None
    """Null until a new region's first leader has written it."""


def _paused(answer: _SchedulerAnswer, _: Mapping[str, float]) -> Faults:
    if answer.SchedulerConfig is None:
        return {}
    return {(): "The scheduler configuration has `PauseEvalBroker` set." * answer.SchedulerConfig.PauseEvalBroker}


FIGURES: tuple[Figure[Any], ...] = (Figure(BROKER_PAUSED, Source.SCHEDULER, _SchedulerAnswer, _paused),)
