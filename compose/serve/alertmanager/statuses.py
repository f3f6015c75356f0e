"""What all regions share of the Alertmanagers, because the answers are large: their status, and their silences."""

from typing import NamedTuple

from alert_rules.queries.dialect import INHIBITOR
from compose.alertmanager_api.api import Alertmanagers
from compose.alertmanager_api.grouping import Grouping, grouping_in
from compose.serve.answering.listing import SilenceReader
from telemetry.shared.clock import SystemClock

_STARTS_MAX = 64


class Status(NamedTuple):
    """What a sender needs to know about a running Alertmanager."""

    asked_at: float
    """When the request began, in monotonic seconds."""
    started_at: str
    knows_inhibitors: bool
    """Whether it has a route for them. Otherwise they could notify somebody."""
    grouping: Grouping
    lead: float


class Statuses:
    """Thread-safe without a lock, so that a hung request delays no other region. Two regions may ask at once."""

    def __init__(self) -> None:
        self.silences = SilenceReader(SystemClock())
        self._last: dict[str, Status] = {}
        self._starts: dict[str, tuple[str, ...]] = {}

    def get(self, url: str, api: Alertmanagers, now: float, *, max_age_seconds: float) -> Status:
        """Return a status of the Alertmanager at *url* that is younger than *max_age_seconds*. Raises AlertmanagerError."""
        status = self._last.get(url)
        if status is None or abs(now - status.asked_at) >= max_age_seconds:
            process = api.process()
            started_at, config = self._newest(url, process.started_at), process.config.original
            status = Status(now, started_at, INHIBITOR in config, grouping_in(config), process.lead)
            self._last[url] = status
        return status

    def _newest(self, url: str, started_at: str) -> str:
        """Mimir answers from a random replica. So only a start time that was never seen before is a restart."""
        starts = self._starts.get(url, ())
        if started_at not in starts:
            starts = self._starts[url] = (*starts, started_at)[-_STARTS_MAX:]
        return starts[-1]
