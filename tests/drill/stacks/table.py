"""The stacks that a drill can run. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum


class Scrapers(Enum):
    """Which processes scrape."""

    NONE = "none"
    """The Prometheus that stores the series also scrapes them."""
    ONE = "one"
    """One scraper sends all series by remote write."""
    PER_HOST = "per host"
    """Each Nomad agent has a scraper on its host. One more scrapes the monitoring itself."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stack:
    """One way to scrape, store and evaluate. *settings* are what an operator of it writes into outrider.yaml."""

    name: str
    what: str
    scrapers: Scrapers = Scrapers.NONE
    is_victoria: bool = False
    vmalert_flags: tuple[str, ...] = ()
    delay_seconds: float = 0.0
    """How far in the past Prometheus evaluates its rules."""
    settings: Mapping[str, object] = field(default_factory=dict, hash=False)


STACKS = {
    stack.name: stack
    for stack in (
        Stack(name="prometheus", what="Prometheus at the default intervals."),
        Stack(
            name="victoriametrics",
            what="VictoriaMetrics, vmagent and vmalert, with their default flags.",
            scrapers=Scrapers.ONE,
            is_victoria=True,
            settings={"backend": "victoriametrics"},
        ),
        Stack(
            name="victoriametrics-resend",
            what="The same, but Alertmanager keeps vmalert's alerts for four minutes, as it keeps those of Prometheus.",
            scrapers=Scrapers.ONE,
            is_victoria=True,
            vmalert_flags=("-rule.resendDelay=1m",),
            settings={"backend": "victoriametrics"},
        ),
        Stack(
            name="agents",
            what="One Prometheus agent on each host, with remote write. An agent dies with its host.",
            scrapers=Scrapers.PER_HOST,
            settings={"backend": {"remote_write": True}},
        ),
        Stack(
            name="slow",
            what="Prometheus that scrapes and evaluates every 60 s.",
            settings={"scrape_interval": "60s", "evaluation_interval": "60s"},
        ),
        Stack(
            name="delayed",
            what="The rules for Mimir, on a Prometheus with remote write and Mimir's delay of one minute.",
            scrapers=Scrapers.ONE,
            delay_seconds=60.0,
            settings={"backend": "mimir", "scrape_interval": "15s", "evaluation_interval": "15s"},
        ),
    )
}
