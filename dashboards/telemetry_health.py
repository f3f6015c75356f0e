"""What all alerts rely on: targets, scrapes, fresh metrics, rules and notifications."""

from collections.abc import Callable

from alert_rules.alerts.agents import CERTIFICATE_ALMOST_EXPIRED, CERTIFICATE_EXPIRING, DESCRIPTORS, SCRAPE_SLOW
from alert_rules.alerts.blindness import BLIND, CLUSTER_REPLACED, SEES_NO_JOB
from alert_rules.choices.settings import RuleSettings
from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.panel import Choice, Color, Dashboard, Limit, Panel, PanelKind, Row, Series
from dashboards.selecting import (
    CLUSTER,
    NOT_OF_JOBS,
    PICKED,
    SHOWN_MAX,
    Seen,
    alert_notes,
    foremost,
    highest,
    last,
)
from dashboards.shared import FIRING_WORD, alert_bars
from telemetry.catalogue.metric import Unit

_WHERE = 'cluster="$cluster"'
_MINE = f'role=~"$role", {_WHERE}, {PICKED}'
_AGENTS = tuple(f'role="{role}", {_WHERE}, {PICKED}' for role in ("server", "client"))
_PROMETHEUS, _ALERTMANAGER = 'role="prometheus"', 'role="alertmanager"'


def _of_interval(share: float, settings: RuleSettings) -> float:
    """Return *share* of the scrape interval in seconds."""
    return share * settings.times.scrape_interval_seconds


def _of_each_agent(series: str) -> Callable[[Seen], str]:
    """Return a function that builds PromQL for *series* of servers and clients."""
    return lambda seen: " or ".join(seen(f"{series}{{{matchers}}}") for matchers in _AGENTS)


def _descriptors(matchers: str) -> Series:
    def used(seen: Seen) -> str:
        return f"{seen(f'process_open_fds{{{matchers}}}')} / {seen(f'process_max_fds{{{matchers}}}')}"

    return Series(highest(used), "{{instance}}")


def _samples(seen: Seen) -> str:
    return seen(f"scrape_samples_scraped{{{_MINE}}}")


def _moves() -> str:
    now, shown = (
        " or ".join(f"changes(nomad_runtime_malloc_count{{{matchers}}}[{over})" for matchers in _AGENTS)
        for over in ("$__rate_interval]", "$__range] @ end()")
    )
    return foremost(now, shown, pick="bottomk")


def _certificates(of: str) -> str:
    series = f"nomad_agent_tls_{of}_expiration_seconds{{{_MINE}}}"
    return foremost(
        f"min by (instance) ({series})", f"min by (instance) ({last(series)})", by="instance", pick="bottomk"
    )


def _of_used(counter: str) -> str:
    """Return PromQL for the rate of a *counter* of Alertmanager by type of receiver, for the types in use."""
    mine = f"{counter}{{{_ALERTMANAGER}}}"
    return f"sum by (integration) (rate({mine}[$__rate_interval])) and sum by (integration) ({mine}) > 0"


_TARGET = "cluster, region, job, instance"
_ANSWERING = foremost(f"up{{{_MINE}}}", f"1 - avg_over_time(up{{{_MINE}}}[$__range] @ end())", by=_TARGET)

_TARGETS = Row(
    "Targets and scrapes",
    (
        critical_alerts(_WHERE),
        Panel(
            title="Target availability",
            description=(
                f"Whether targets are up; at most {SHOWN_MAX}, those with the longest outages first. Check those "
                "that are down; `outrider check` finds agents that are not scraped."
            ),
            kind=PanelKind.STATE_TIMELINE,
            series=(Series(_ANSWERING, "{{job}} {{instance}}"),),
            words=((0, "down", Color.BAD), (1, "up", Color.GOOD)),
            width=16,
            height=9,
        ),
        Panel(
            title="Targets by job",
            description=(
                "Targets of each scrape job, and how many are up. If there are fewer targets than agents, run "
                "`outrider check`."
            ),
            kind=PanelKind.TABLE,
            columns=("job",),
            series=(
                Series(f"count by (job) (up{{{_WHERE}}})", "targets"),
                Series(f"sum by (job) (up{{{_WHERE}}})", "up"),
            ),
            height=9,
        ),
        Panel(
            title="Scrape duration",
            description=(
                f"Duration of the {SHOWN_MAX} slowest scrapes. Above the line, check the CPU of the agent and the "
                "number of its series."
            ),
            series=(Series(highest(_of_each_agent("scrape_duration_seconds")), "{{instance}}"),),
            limits=(Limit(SCRAPE_SLOW, "share", at=_of_interval),),
            width=12,
        ),
        Panel(
            title="Samples per scrape",
            description=(
                f"Samples of the {SHOWN_MAX} largest scrapes. If a line keeps growing, look for labels whose values "
                "never repeat."
            ),
            series=(Series(highest(_samples, _TARGET), "{{instance}}"),),
            width=12,
        ),
    ),
)

_TRUST = Row(
    "Agents",
    (
        Panel(
            title="Metric updates",
            description=(
                f"Changes in the metrics of each agent, for the {SHOWN_MAX} with the fewest. At 0 the metrics are "
                "frozen: look for a proxy that caches them, then restart the agent."
            ),
            series=(Series(_moves(), "{{instance}}"),),
        ),
        Panel(
            title="Servers without Raft metrics",
            description=(
                "Servers that are up but have no Raft metrics, or lead without the counters that show it. Look for a "
                "filter that drops them, in the agent's `telemetry` block and in Prometheus's `metric_relabel_configs`."
            ),
            series=(Series(f"outrider:servers_blind{{{_WHERE}}}", "{{region}} servers"),),
            steps=((None, Color.GOOD), (1, Color.BAD)),
        ),
        Panel(
            title="File descriptor usage",
            description=(
                f"Share of file descriptors in use, for the servers and the {SHOWN_MAX} clients with the most. Above the line, raise "
                "the limit of that process."
            ),
            series=tuple(map(_descriptors, _AGENTS)),
            limits=(Limit(DESCRIPTORS, "share"),),
        ),
        Panel(
            title="Certificate expiry",
            description=(
                "Time until the certificates of agents and CAs expire, and the certificate and token of `serve`. Renew them "
                "before they reach the lower line, unless a program does that."
            ),
            series=(
                Series(_certificates("cert"), "{{instance}} certificate"),
                Series(_certificates("ca"), "{{instance}} CA"),
                Series(f"outrider_credential_expiration_seconds{{{_WHERE}}}", "{{instance}} {{credential}}"),
            ),
            limits=(
                Limit(CERTIFICATE_EXPIRING, "left", color=Color.CAUTION, is_floor=True),
                Limit(CERTIFICATE_ALMOST_EXPIRED, "left", is_floor=True),
            ),
            when_empty="no TLS",
            width=12,
        ),
        Panel(
            title="Agent memory usage",
            description=(
                f"Resident memory of the {SHOWN_MAX} largest agents. If it grows for days, add memory before the "
                "kernel kills the agent."
            ),
            series=(Series(highest(_of_each_agent("process_resident_memory_bytes")), "{{instance}}"),),
            width=12,
        ),
    ),
)

_RULES = Row(
    "Prometheus and Alertmanager",
    (
        Panel(
            title="Prometheus series",
            description=(
                "Time series that Prometheus holds in memory. If a line keeps growing, look for labels whose values "
                "never repeat."
            ),
            series=(Series(f"prometheus_tsdb_head_series{{{_PROMETHEUS}}}", "{{instance}}"),),
        ),
        Panel(
            title="Rule evaluation duration",
            description=(
                "Time that the slowest rule group takes, and the interval of the rules. If the two come close, "
                "alerts are late: give Prometheus more CPU."
            ),
            series=(
                Series(
                    f"max by (instance) (prometheus_rule_group_last_duration_seconds{{{_PROMETHEUS}}})",
                    "{{instance}} duration",
                ),
                Series(
                    f"min by (instance) (prometheus_rule_group_interval_seconds{{{_PROMETHEUS}}})",
                    "{{instance}} interval",
                ),
            ),
        ),
        Panel(
            title="Rule evaluation failures",
            description=(
                "Rule evaluations that failed or were skipped. If there are any, alerts can be missing: the log of "
                "Prometheus names the rule."
            ),
            series=(
                Series(
                    f"sum by (instance) (increase(prometheus_rule_evaluation_failures_total{{{_PROMETHEUS}}}[$__rate_interval]))",
                    "{{instance}} failed",
                ),
                Series(
                    "sum by (instance) "
                    f"(increase(prometheus_rule_group_iterations_missed_total{{{_PROMETHEUS}}}[$__rate_interval]))",
                    "{{instance}} skipped",
                ),
            ),
        ),
        Panel(
            title="Alerts sent to Alertmanager",
            description=(
                "Alerts that Prometheus sent and dropped per second, and the Alertmanagers it found. If none are "
                "sent or some are dropped, check the connection to Alertmanager."
            ),
            unit=Unit.COUNT,
            series=(
                Series(
                    f"sum by (instance) (rate(prometheus_notifications_sent_total{{{_PROMETHEUS}}}[$__rate_interval]))",
                    "{{instance}} sent per second",
                ),
                Series(
                    f"sum by (instance) (rate(prometheus_notifications_dropped_total{{{_PROMETHEUS}}}[$__rate_interval]))",
                    "{{instance}} dropped per second",
                ),
                Series(
                    f"min by (instance) (prometheus_notifications_alertmanagers_discovered{{{_PROMETHEUS}}})",
                    "Alertmanagers found by {{instance}}",
                ),
            ),
        ),
        Panel(
            title="Notifications by receiver type",
            description=(
                "Notification requests and failures per second, by type of receiver. If some fail, `outrider alert "
                "test` shows which receiver does not answer."
            ),
            unit=Unit.COUNT,
            series=(
                Series(_of_used("alertmanager_notification_requests_total"), "{{integration}} requests per second"),
                Series(
                    _of_used("alertmanager_notification_requests_failed_total"), "{{integration}} failures per second"
                ),
            ),
            when_empty="none sent",
        ),
        Panel(
            title="Configuration reloads",
            description=(
                "Whether Prometheus and Alertmanager accepted their last configuration. If one was rejected, "
                "correct it before the next restart."
            ),
            kind=PanelKind.STATE_TIMELINE,
            series=(
                Series(f"prometheus_config_last_reload_successful{{{_PROMETHEUS}}}", "{{instance}}"),
                Series(f"alertmanager_config_last_reload_successful{{{_ALERTMANAGER}}}", "{{instance}}"),
            ),
            words=((0, "rejected", Color.BAD), (1, "accepted", Color.GOOD)),
        ),
        Panel(
            title="All firing alerts",
            description=(
                "All firing alerts, including the Watchdog. If the Watchdog is missing, no rules are evaluated and "
                "no other alert can fire."
            ),
            kind=PanelKind.TABLE,
            columns=("alertname", "severity", "namespace", "exported_job"),
            series=(
                Series(
                    'max by (alertname, severity, namespace, exported_job) (ALERTS{alertstate="firing", cluster="$cluster"}'
                    ' or outrider_alert_firing{cluster="$cluster"}'
                    ' or ALERTS{alertstate="firing", alertname=~"Outrider.+|Watchdog"})',
                    "state",
                    words=((1, "firing", Color.PLAIN),),
                ),
            ),
            runbook_label="alertname",
            width=12,
        ),
        Panel(
            title="Alertmanager alerts by state",
            description="Alerts in Alertmanager, by state. If alerts stay suppressed, look for a forgotten silence.",
            series=(Series(f"sum by (state) (alertmanager_alerts{{{_ALERTMANAGER}}})", "{{state}}"),),
            width=12,
        ),
    ),
)

_EACH = "group by (region, instance)"
_SIGHT = (
    f'0 * {_EACH} (outrider_jobs_blind{{{_WHERE}, reason=~"{SEES_NO_JOB}"}})'
    f" or {_EACH} (outrider_jobs_blind{{{_WHERE}}} or outrider_jobs_partial{{{_WHERE}}})"
    f" or 2 * {_EACH} (outrider_jobs_left_out{{{_WHERE}}})"
    f' or 0 * {_EACH} (up{{role="exporter", {_WHERE}}})'
)

_OURS = Row(
    "Reachability",
    (
        Panel(
            title="Jobs seen by serve",
            description=(
                "Whether each `serve` sees the jobs of its region. While it is blind or down, a job that goes down "
                "pages nobody: look up the reason in the next panel."
            ),
            unit=Unit.NONE,
            kind=PanelKind.STATE_TIMELINE,
            series=(
                Series(_SIGHT, "{{instance}} {{region}}"),
                alert_bars(f'alertname=~"{BLIND.alert}|{CLUSTER_REPLACED.alert}", {_WHERE}'),
            ),
            words=((0, "none", Color.BAD), (1, "some", Color.CAUTION), (2, "all", Color.GOOD), FIRING_WORD),
            when_empty="needs serve",
            width=12,
        ),
        Panel(
            title="Reasons for blindness",
            description=(
                "Why `serve` cannot see, and the sources that its token may not read. `outrider runbook "
                "OutriderJobsUnwatched` has the remedy for each reason."
            ),
            kind=PanelKind.STATE_TIMELINE,
            series=(
                Series(f"outrider_jobs_blind{{{_WHERE}}}", "{{instance}}: {{reason}}"),
                Series(f"outrider_exporter_source_denied{{{_WHERE}}} == 1", "{{instance}}: {{source}} denied"),
                Series(
                    f"group by (namespace, reason) (outrider_jobs_skipped{{{_WHERE}}})",
                    "{{namespace}}: jobs {{reason}}",
                ),
            ),
            words=((1, "blind", Color.BAD),),
            when_empty="none",
            width=12,
        ),
        Panel(
            title="Servers reached by serve",
            description=(
                "Whether `serve` reaches each server. If Prometheus reaches a server and `serve` does "
                "not, check the firewall between them."
            ),
            kind=PanelKind.STATE_TIMELINE,
            series=(Series(f"outrider_exporter_server_reachable{{{_WHERE}}}", "{{server}}"),),
            words=((0, "down", Color.BAD), (1, "up", Color.GOOD)),
            when_empty="needs serve",
            width=24,
        ),
    ),
    is_ours=True,
)

_ROWS = (_TARGETS, _TRUST, _RULES, _OURS)

TELEMETRY_HEALTH = Dashboard(
    view=views.TELEMETRY,
    description="Targets, scrapes, rules and notifications: what all other dashboards and alerts rely on.",
    choices=(
        CLUSTER,
        Choice("role", "Role", f"up{{{_WHERE}}}", "role", has_all=True),
        Choice("instance", "Instance", f'up{{{_WHERE}, role=~"$role"}}', "instance", has_all=True),
    ),
    notes=alert_notes(f"{NOT_OF_JOBS}, {_WHERE}", rows=_ROWS),
    rows=_ROWS,
)
