"""PromQL that keeps an old sample from counting as current, and a missing series from counting as proof.

Prometheus marks a series stale when a scrape or a rule stops returning it. A restarted Prometheus does not know which
series existed before, so it cannot mark them stale. Queries then return their last samples for five more minutes.
"""

from alert_rules.recording.phrases import lesser


def current(series: str, age: str = "$window") -> str:
    """Return PromQL for *series* without the samples that are older than *age*, by default four scrapes."""
    return f"({series} and present_over_time({series}[{age}]))"


def nested(expr: str, spaces: int) -> str:
    """Return *expr* with its continuation lines indented by *spaces*."""
    return expr.replace("\n", "\n" + " " * spaces)


OF_THE_LEADER = f"and on (cluster, region, instance) {current('outrider:leader')}"
"""Keeps only the current leader's series."""

UNLESS_OUT_OF_SERVICE = """unless on (cluster, region, instance)
      last_over_time(nomad_client_allocations_running{node_scheduling_eligibility="ineligible"}[$recent])"""
"""Excludes clients that were ineligible when they stopped. They were drained, so no work is lost."""

SCRAPED = 'count_over_time(up{role="server"}[$window]) > 2'
"""Servers with three recent scrapes, failed or not.

Once one server has three scrapes, every other server has the two scrapes that `irate()` needs.
"""

UNCOUNTED_LEADER = """(
  present_over_time(nomad_nomad_autopilot_healthy[$window])
  or present_over_time(nomad_nomad_autopilot_failure_tolerance[$window])
)
unless on (cluster, region, instance) present_over_time(nomad_raft_leader_lastContact_count[$window])
unless on (cluster, region, instance) present_over_time(nomad_nomad_eval_dequeue_count[$window])
unless on (cluster, region, instance) present_over_time(outrider:own_has_leader[$window])"""
"""Servers with a leader's gauges but not its counters. Both expire together, so a filter dropped the counters."""


def greater(one: str, other: str) -> str:
    """Return PromQL for the greater of two values per region. If one is missing, the other is used."""
    return "max" + lesser(one, other).removeprefix("min")
