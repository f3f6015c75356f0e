"""Alerts about Prometheus and Alertmanager, and the dead-man's switch for the case that neither works."""

from alert_rules.choices.settings import WATCHDOG, Severity
from alert_rules.model import budget
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import AlertSpec, Context, Number, Special, decided
from alert_rules.texts.causes import CAUSE
from alert_rules.texts.views import CLUSTER, FLEET, TELEMETRY, Also
from telemetry.alerting import alerts
from telemetry.catalogue.external import UP
from telemetry.catalogue.metric import Unit
from telemetry.watching.polling.prometheus_reader import ROUND_SECONDS, TIMEOUT_SECONDS


def _current(series: str) -> str:
    """Return PromQL for *series* without the samples that a restarted Prometheus has not marked stale."""
    return f"({series} and present_over_time({series}[$range]))"


# A moved copy leaves the series of its old address behind.
_PROMETHEUS_UP, _ALERTMANAGER_UP = _current('up{role="prometheus"}'), _current('up{role="alertmanager"}')

RULES_FAILING = AlertSpec(
    alert="OutriderRulesFailing",
    group=Group.MONITORING,
    why="A rule must keep failing for a while, or a group must skip a share of its evaluations. A group that is"
    " younger than the window has too few evaluations for a share.",
    expr="""
    sum by (instance) (
      increase(prometheus_rule_evaluation_failures_total{role="prometheus"}[$recent])
      and (changes(prometheus_rule_evaluation_failures_total[$recent]) - 1) * prometheus_rule_group_interval_seconds > $patience
    )
    or
    sum by (instance) (
      increase(prometheus_rule_group_iterations_missed_total{role="prometheus"}[$recent])
      > $share * increase(prometheus_rule_group_iterations_total[$recent])
      and prometheus_rule_group_iterations_total offset $recent
    )
    """,
    onset=budget.over(30.0),
    promise=Promise(45),
    hold_why="Not needed, because a short burst does not fire.",
    numbers=(
        Number(
            name="patience",
            default=20.0,
            unit=Unit.SECONDS,
            why="How long a rule may fail, so that a short burst on a busy host does not notify.",
        ),
        Number(
            name="share",
            default=0.1,
            unit=Unit.RATIO,
            most=1.0,
            why="The share of a group's evaluations that may be skipped. A host that stalls for 20 s skips 7 %.",
        ),
    ),
    severity=Severity.WARNING,
    summary="Prometheus {{ $labels.instance }} is failing to evaluate some of its rules.",
    description="""
    Open the "Rules" page of this Prometheus to see the rules and their errors. {{ $value | printf "%.0f" }} rule
    evaluations failed or were skipped within $recent. Alerts that depend on these rules fire late or not at all.
    """,
    dashboard=TELEMETRY,
    panels=(
        "Rule evaluation failures",
        "Rule evaluation duration",
    ),
    no_fault="Needs a rule that fails when it is evaluated.",
)

CONFIG_REJECTED = AlertSpec(
    alert="OutriderConfigRejected",
    group=Group.MONITORING,
    why="After a failed reload, the program keeps its old configuration. It will not start with the new one.",
    expr="""
    prometheus_config_last_reload_successful{role="prometheus"} == 0
    or
    alertmanager_config_last_reload_successful{role="alertmanager"} == 0
    """,
    onset=budget.SCRAPE,
    promise=Promise(75),
    hold_seconds=60.0,
    hold_why="Somebody may be correcting the mistake.",
    unit=Unit.BOOLEAN,
    severity=Severity.WARNING,
    summary="{{ $labels.instance }} rejected its new configuration and is still using the old one.",
    description="""
    Read the error in this instance's log. You can also find the error with `promtool check config` (for Prometheus) or
    `amtool check-config` (for Alertmanager). The last reload failed (`config_last_reload_successful` is {{ $value }}).
    Your recent changes have no effect. If you restart the instance now, it will fail to start.
    """,
    dashboard=TELEMETRY,
    panels=("Configuration reloads",),
    fault="configuration-refused",
)

NOTIFICATIONS_FAILING = AlertSpec(
    alert="OutriderNotificationsFailing",
    group=Group.MONITORING,
    why=(
        "Errors do not count while an Alertmanager is down or has just started, because the other one delivers. If none "
        "does, Prometheus drops alerts. Drops do not count after a restart of Prometheus, which has to find Alertmanager."
        " Prometheus 3.10 and newer counts drops for each Alertmanager, so all counters must grow at the same time."
    ),
    expr="""
    sum by (instance) (increase(alertmanager_notification_requests_failed_total{role="alertmanager"}[$recent])) >= $failures
    or
    (
      sum by (instance) (increase(prometheus_notifications_errors_total{role="prometheus"}[$recent])) >= $failures
      unless on () (
        up{role="alertmanager"} == 0
        or process_start_time_seconds{role="alertmanager"}
        unless process_start_time_seconds{role="alertmanager"} == process_start_time_seconds{role="alertmanager"} offset $events
      )
    )
    or
    (
      min by (instance) (increase(prometheus_notifications_dropped_total{role="prometheus"}[$recent])) >= $failures
      and max_over_time(min by (instance) (irate(prometheus_notifications_dropped_total[$recent]))[$recent:$scrape]) > 0
      and on (instance)
      process_start_time_seconds{role="prometheus"} == process_start_time_seconds{role="prometheus"} offset $recent
    )
    """,
    onset=budget.over(60.0),
    promise=Promise(75),
    hold_seconds=0.0,
    hold_why="Not needed, because a single failure does not fire.",
    numbers=(
        Number(
            name="failures",
            default=3.0,
            unit=Unit.COUNT,
            least=1.0,
            why="Alertmanager retries, and a receiver that restarts causes one or two failed attempts.",
        ),
    ),
    severity=Severity.WARNING,
    summary="{{ $labels.instance }} cannot deliver notifications.",
    description="""
    Read this instance's log to find the failing receiver, then run `outrider alert test`. {{ $value | printf "%.0f" }}
    notifications failed within $recent. Either Prometheus cannot deliver to Alertmanager, or Alertmanager cannot
    deliver to a receiver. Alerts may not reach anyone.
    """,
    dashboard=TELEMETRY,
    panels=("Notifications by receiver type",),
    see_also=(
        Also(
            CLUSTER,
            (
                "Alerts",
                "Firing alerts",
            ),
            "which alerts may not have been delivered",
        ),
    ),
    no_fault="The receiver that fails is the one that would be notified.",
)

ALERTMANAGER_DOWN = AlertSpec(
    alert="OutriderAlertmanagerDown",
    group=Group.MONITORING,
    why="In a pair, the other Alertmanager delivers this alert. With a single Alertmanager, only Prometheus shows it.",
    expr=f"""
    {_ALERTMANAGER_UP} == 0
    or
    {_current('prometheus_notifications_alertmanagers_discovered{role="prometheus"}')} < $alertmanagers
    """,
    onset=budget.GONE,
    promise=Promise(80),
    hold_seconds=60.0,
    hold_why="Longer than a restart.",
    unit=UP.unit,
    severity=Severity.WARNING,
    summary="An Alertmanager is down, or Prometheus has not discovered it (instance {{ $labels.instance }}).",
    description="""
    Start the Alertmanager, or check the `alerting` section of Prometheus's configuration. Either Prometheus cannot
    scrape the Alertmanager, or Prometheus has discovered too few Alertmanagers (value: {{ $value }}). Without a working
    Alertmanager, you get no notifications. Only your dead-man's switch would then warn you.
    """,
    dashboard=TELEMETRY,
    panels=(
        "Alerts sent to Alertmanager",
        "Alertmanager alerts by state",
    ),
    see_also=(
        Also(
            FLEET,
            (
                "Critical alerts",
                "Warning alerts",
                "Firing alerts",
            ),
            "which alerts are not being delivered",
        ),
    ),
    no_fault="Needs a second Alertmanager that notifies about the first.",
)

PROMETHEUS_DOWN = AlertSpec(
    alert="OutriderPrometheusDown",
    group=Group.MONITORING,
    why="Only a second Prometheus can fire this alert. Watchdog covers a single one.",
    expr=f"{_PROMETHEUS_UP} == 0",
    onset=budget.GONE,
    promise=Promise(80),
    hold_seconds=60.0,
    hold_why="Longer than a restart.",
    unit=UP.unit,
    severity=Severity.WARNING,
    summary="Prometheus {{ $labels.instance }} is down.",
    description="""
    Start the Prometheus that is down. Your other Prometheus cannot scrape it (`up` is {{ $value }}). All alerts now
    depend on that other Prometheus.
    """,
    dashboard=TELEMETRY,
    panels=(
        "Target availability",
        "Prometheus series",
    ),
    no_fault="Needs a second Prometheus that watches the first.",
)

COPY_DOWN = AlertSpec(
    alert="OutriderCopyDown",
    group=Group.MONITORING,
    why="Only the targets of a deployed job with two copies have the label `monitoring_copy`.",
    expr=f"""
    {_current('up{role="prometheus", monitoring_copy!=""}')} == 0
    and on (monitoring_copy) up{{role="alertmanager", monitoring_copy!=""}} == 0
    """,
    onset=budget.GONE,
    promise=Promise(65),
    hold_seconds=45.0,
    hold_why="Longer than a restart, and shorter than that of the alerts about the copy's programs, which it inhibits.",
    keep_firing_seconds=30.0,
    unit=UP.unit,
    severity=Severity.WARNING,
    summary="The monitoring on client {{ $labels.monitoring_copy }} ({{ $labels.instance }}) is stopped."
    " The other copy pages.",
    description="""
    Run `outrider check` to see whether the client is drained or down. Its Prometheus and its
    Alertmanager do not answer (`up` is {{ $value }}). The copy returns with its client. If the other copy stops too,
    nobody is paged.
    """,
    dashboard=TELEMETRY,
    panels=("Target availability",),
    no_fault="Needs a deployed job with two copies. `make year` drains and moves one.",
)

ALERTS = (COPY_DOWN, PROMETHEUS_DOWN, ALERTMANAGER_DOWN, CONFIG_REJECTED, RULES_FAILING, NOTIFICATIONS_FAILING)
"""The alerts that Prometheus fires about the monitoring. They belong to no region."""


def _noticed_by_serve(context: Context) -> budget.Onset:
    """Return how long the last sample or scrape counts as recent, plus a round in which two servers time out."""
    recent = max(budget.visible_seconds(context.times), budget.window_seconds(context.times))
    return budget.Onset(seconds=recent + ROUND_SECONDS + 2 * TIMEOUT_SECONDS)


PROMETHEUS_UNAVAILABLE = decided(
    alerts.PROMETHEUS_UNAVAILABLE,
    special=Special(suggests_why=False),
    onset=_noticed_by_serve,
    promise=Promise(190),
    hold_why="Longer than a restart, in which Prometheus replays its write-ahead log.",
    summary="Prometheus is down or stores nothing (Nomad cluster $cluster, region $region).",
    description=f"""
    Check that Prometheus is running, and that its disk is not full. {CAUSE} Its alerts on metrics cannot fire in any
    region. The serve process still pages for jobs, servers and clients.
    """,
    dashboard=TELEMETRY,
    panels=("Prometheus series",),
    no_fault="Only the random drill stops Prometheus.",
)
NAMES = frozenset(spec.alert for spec in ALERTS)

DEAD_MANS_SWITCH = AlertSpec(
    alert=WATCHDOG,
    group=Group.MONITORING,
    why="Always fires, once for each cluster. Send it to a service that notifies you when it stops arriving."
    " It needs a fresh recorded sample, because a Prometheus that stores nothing can fire no other alert.",
    expr="($clusters) and on () present_over_time(outrider:servers_expected[$stored])",
    onset=budget.NOTHING,
    promise=Promise(10),
    hold_why="It always fires.",
    severity=Severity.NONE,
    summary="Alerting for Nomad cluster {{ $labels.cluster }} works.",
    description="""
    Do nothing: this alert always fires (value: {{ $value }}). If this alert stops arriving, other alerts cannot reach
    you either. In that case, check Prometheus and its disk, Alertmanager, and the connection to the receiver.
    """,
    dashboard=TELEMETRY,
    panels=("Alerts sent to Alertmanager", "All firing alerts"),
    no_fault="It always fires.",
)
"""Fires once for each cluster."""
