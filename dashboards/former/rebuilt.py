"""Former names of the dashboards."""

from operator import attrgetter
from typing import Any

from dashboards import shared
from dashboards.panel import Panel
from telemetry.catalogue.metric import Metric

SERVER_STATES = shared.SERVER_WORDS

text = property(attrgetter("description"))


def server_state(matchers: str) -> str:
    """Return PromQL with the state of each server that *matchers* select."""
    return shared.server_states(matchers)


def make_panel(self: Panel, *, about: Metric, good: str, bad: str, description: str = "", **fields: Any) -> None:
    """Initialize *self* with the unit and the meaning of *about*, and with what *good* and *bad* values look like."""
    whole = f"{description} {about.meaning} Good: {good} Bad: {bad}".strip()
    Panel.__init__(self, description=whole, **fields | {"unit": fields.get("unit") or about.unit})
