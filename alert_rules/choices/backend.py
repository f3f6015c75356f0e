"""The back end that stores the series and evaluates the rules."""

from dataclasses import dataclass
from enum import Enum


class Kind(Enum):
    """A program that evaluates rules; the value is the word in outrider.yaml."""

    PROMETHEUS = "prometheus"
    VICTORIAMETRICS = "victoriametrics"
    MIMIR = "mimir"
    """This also covers Grafana Cloud's ruler."""
    GRAFANA = "grafana"
    """Grafana-managed alerting."""

    @property
    def title(self) -> str:
        """The name of the product."""
        return "VictoriaMetrics" if self is Kind.VICTORIAMETRICS else self.value.title()


class Form(Enum):
    """The values of `backend.form`.

    The rules have the same form for every value. `standard` allows a long evaluation interval without `serve`.
    """

    STANDARD = "standard"
    VERDICTS = "verdicts"
    PORTABLE = "portable"


DELAY_SECONDS = {Kind.PROMETHEUS: 0.0, Kind.VICTORIAMETRICS: 30.0, Kind.MIMIR: 60.0, Kind.GRAFANA: 60.0}
"""The defaults of vmalert's `-rule.evalDelay`, Mimir's `-ruler.evaluation-delay-duration` and Grafana's `rule_query_offset`."""

RESEND_ADVICE = (
    "Start vmalert with `-rule.resendDelay=1m`. Without that flag, a restart of vmalert can make Alertmanager report open"
    " pages as resolved."
)

GAP_SECONDS = 120.0
"""How long remote write may stall without effect on any alert: longer than a restart of the receiving side."""

FAST_SECONDS = 15.0
"""The longest scrape or evaluation interval at which Nomad's metrics suffice without `serve`.

Nomad exports an event's series for 60 s, and four scrapes must see that series.
"""

SLOWEST_SECONDS = 60.0
"""The longest interval with `serve` or an exporter. Four scrapes still fit into a query's five-minute look-back."""

GRAFANA_STEP_SECONDS = 10.0
"""Grafana's scheduler tick. Grafana rejects a group whose interval is not a multiple of it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Backend:
    """The back end's settings. *remote_write* means that other processes scrape the series and send them to it."""

    kind: Kind = Kind.PROMETHEUS
    remote_write: bool = False
    form: Form | None = None

    @property
    def is_plain_prometheus(self) -> bool:
        """Whether one Prometheus both scrapes and evaluates."""
        return self.kind is Kind.PROMETHEUS and not self.remote_write
