"""PromQL that reads the verdicts of `outrider serve`. A verdict is absent while no exporter knows it.

Where several exporters know, one that says yes is enough.
"""

from alert_rules.budget import Onset
from alert_rules.recording.evidence import current
from telemetry.exporting.probes import PROBE_SECONDS

_PAGE_MEMORY = "1d"
_WARNING_MEMORY = "15m"
"""OutriderBlind pages by then. A longer memory would keep warning of a removed server or client, which never gets a 0."""
_TIMEOUT_SECONDS = 2.0


def recent(series: str, age: str = "$window") -> str:
    """Return the last value of each region, if it is at most *age* old."""
    return f"max by (cluster, region) (last_over_time({series}[{age}]))"


def last_known(series: str) -> str:
    """Return the value of each region. While no exporter knows one, it is the last known value."""
    return f"({recent(series)} or {recent(series, _PAGE_MEMORY)})"


def until_led(series: str) -> str:
    """Return the regions whose verdict about the leader says yes, until the exporter sees a leader again.

    The exporter holds a verdict for slow scrapers. Once the rules have seen the verdict, a count of the failures tolerated
    in the same scrape ends it. An older count does not: its staleness marker may be lost.
    """
    return f"""(
      {last_known(series)} == 1
      unless on (cluster, region) (
        timestamp(outrider_verdict_failures_tolerated) >= timestamp({series}) and {series} offset $seen == 1
      )
    )"""


def warned(series: str, subject: str = "") -> str:
    """Return the verdicts that say yes, for a warning. The label *subject* becomes `instance`."""
    last = f"last_over_time({series}[{_WARNING_MEMORY}])"
    if not subject:
        return f"max by (cluster, region) ({last}) == 1"
    return f'max by (cluster, region, instance) (label_replace({last}, "instance", "$1", "{subject}", "(.+)")) == 1'


def paged(series: str, alert: str) -> str:
    """Return the regions whose verdict opens the page *alert* or keeps it open, beside a rule on Nomad's metrics.

    Such rules are scraped often, so the page need not last as long as the verdict: it ends once the exporter sees a leader
    and counts the failures tolerated. While no exporter knows, it ends when Nomad's metrics show a leader. A verdict
    that came with such a count in each recent scrape was only held, so it does not count again when its exporter dies.
    """
    return f"""
    (
        max by (cluster, region) (
          last_over_time({series}[$window])
          unless count_over_time(outrider_verdict_failures_tolerated[$window]) >= count_over_time({series}[$window])
        ) == 1
      or
        (
          {recent(series, _PAGE_MEMORY)} == 1
          and on (cluster, region) ALERTS{{alertname="{alert}", alertstate="firing"}}
          unless outrider:leader_signals > 0
        )
    )
    unless on (cluster, region) {current("outrider_verdict_failures_tolerated", "$bridge")}
    """


def after(seconds: float) -> Onset:
    """Return the onset of a verdict that waits for *seconds*, about a server that may hang."""
    return Onset(scrapes=1, seconds=2 * PROBE_SECONDS + _TIMEOUT_SECONDS + seconds)
