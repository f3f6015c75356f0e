"""Builds the routing tree, and predicts the receivers of a single alert.

Alerts are grouped by name and region, so a page never waits for the `group_interval` of a warning. Alerts about a job
are grouped by job. A shared incident is one group, but teams get a page for each of their jobs.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from alert_rules.alerts import monitoring
from alert_rules.choices.receivers import Existing, Opsgenie, PagerDuty, Raw, Webhook
from alert_rules.choices.settings import NOBODY, WATCHDOG, Receiver, RuleSettings, Severity
from alert_rules.notifications.shared_routes import names_by_route
from alert_rules.queries.dialect import ABOUT, INCIDENT, TOGETHER
from alert_rules.queries.matchers import equal, one_of
from telemetry.alerting import alerts as definitions
from telemetry.scrape.duration import format_duration

EQUAL_LABELS = ("cluster", "region")
"""The `equal` labels of inhibit rules. A label missing from both alerts counts as equal, and would inhibit everywhere."""
TEAM = "team"
"""The label that routes an alert to a team's receivers."""
JOB_LABELS = ("namespace", "exported_job")
"""The labels that identify a job within its region."""
PEER_WAIT_SECONDS = 4.0
"""How long the deployed job's second Alertmanager waits for the first to notify: 3 s for the receiver, 1 s for gossip.

The second also waits if the first has just died, and NomadQuorumLost has no more time to spare. A longer wait also
repeats more pages that have just ended, because the second sends the alerts as they were before the wait.
"""
INCIDENT_INTERVAL_SECONDS = 40.0
"""Paces the updates of a shared incident. An end is due in 100 s: this wait, and a job's 30 s of health twice.

Checks have no history, so a blind period just before the end begins those 30 s again.
"""

_WITH_ABOUT = frozenset(each.name for each in definitions.BY_NAME.values() if each.phrase or "job" not in each.subject)
"""The alerts of `serve` that have the label `about` if they name a job."""
_NOTICES = frozenset(name for name, alert in definitions.BY_NAME.items() if alert.is_notice)
_WARNINGS = (equal("severity", Severity.WARNING.value), 'alertname!="NomadJobDown"')

# Prometheus sends the alerts of one evaluation in several requests.
_BATCH_SECONDS = 2.0

# An alert that joins an existing group waits for group_interval. That wait must be short: a page is due within 60 s,
# and takes up to 41 s to reach Alertmanager. But the interval is also the time that a receiver has to answer. After that,
# Alertmanager cancels the request and sends the page again, at every interval.
_JOB_INTERVAL_SECONDS = 13.0
# The second Alertmanager of a pair waits 15 s (--cluster.peer-timeout). It then sends its notification, unless that
# matches the first Alertmanager's last notification. With a shorter group_interval, the first could send "resolved"
# during the wait, and the second would page again.
_PAIR_INTERVAL_SECONDS = 18.0

# Alertmanager checks a group every group_interval, and notifies again once repeat_interval has passed. With the shorter
# repeat_interval, every check sends a heartbeat.
_HEARTBEAT_INTERVAL_SECONDS = 60.0
_HEARTBEAT_REPEAT_SECONDS = 50.0


def start_delay(*, has_serve: bool) -> str:
    """Return the flag that lets a restarted Alertmanager wait for the open pages.

    `serve` repeats them within seconds. Prometheus takes a minute and an evaluation.
    """
    return f"--dispatch.start-delay={5 if has_serve else 70}s"


def label(settings: RuleSettings, name: str) -> str:
    """Return the operator's name for our label *name*, or "" if the alerts do not have it."""
    return settings.label_names.get(name, name)


def place_labels(names: Mapping[str, str], cluster: str, region: str) -> dict[str, str]:
    """Return the labels that name *cluster* and *region* in an alert. *names* are the operator's label names."""
    labels = {names.get("cluster", "cluster"): cluster, names.get("region", "region"): region}
    return {name: value for name, value in labels.items() if name and value}


def route_of(settings: RuleSettings, prefix: str = "", alerts: Collection[str] | None = None) -> dict[str, Any]:
    """Return the parent route for *alerts*, or for all alerts. Every name in it starts with *prefix*.

    It has only the child routes that one of these alerts can take.
    """
    times = settings.times
    children = [_heartbeat(settings, prefix)] if alerts is None or WATCHDOG in alerts else []
    if alerts is None or set(alerts) != {WATCHDOG}:
        children += (route for receiver in settings.receivers for route in _routes(settings, receiver, prefix, alerts))
    return {
        "receiver": prefix + NOBODY,
        "group_by": _group_by(settings, settings.receivers),
        "group_wait": format_duration(times.group_wait_seconds),
        "group_interval": format_duration(times.group_interval_seconds),
        "repeat_interval": format_duration(times.repeat_interval_seconds),
        "routes": children,
    }


def equal_labels(settings: RuleSettings) -> list[str]:
    """Return the operator's names for the labels that identify a region."""
    return [name for name in (label(settings, ours) for ours in EQUAL_LABELS) if name]


def job_group_by(settings: RuleSettings) -> list[str]:
    """Return the `group_by` that gives each incident of each job its own group."""
    return ["alertname", *equal_labels(settings), *JOB_LABELS, INCIDENT]


def job_alerts(alerts: Iterable[str]) -> list[str]:
    """Return *alerts* without those that never name a job or a shared incident."""
    never = {each.name for each in definitions.BY_NAME.values() if not each.can_share and "job" not in each.subject}
    never |= {WATCHDOG, *(spec.alert for spec in monitoring.ALERTS)}
    return [name for name in alerts if name not in never]


def receivers_of(
    settings: RuleSettings, alert: str, severity: str, labels: Mapping[str, str] | None = None
) -> tuple[str, ...]:
    """Return the names of the receivers that get an alert, in order, or `nobody` if there are none.

    The alert has the configured cluster and `alert_labels`; *labels* adds to or overrides them. Mute times are ignored.
    """
    own = {"cluster": settings.cluster} if label(settings, "cluster") else {}
    found = {**own, **settings.alert_labels, **(labels or {})}
    names = tuple(
        receiver.name
        for receiver in settings.receivers
        if (receiver.watchdog if alert == WATCHDOG else severity in {wanted.value for wanted in receiver.severities})
        and (not receiver.teams or found.get(TEAM) in receiver.teams)
        and (not receiver.clusters or found.get("cluster") in receiver.clusters)
    )
    return names or (NOBODY,)


def _heartbeat(settings: RuleSettings, prefix: str) -> dict[str, Any]:
    """Return the route for the dead-man's switch, which is notified immediately and then every minute."""
    only_watchdog = equal("alertname", WATCHDOG)
    heartbeat: dict[str, Any] = {
        "receiver": prefix + NOBODY,
        "matchers": [only_watchdog],
        "group_wait": "0s",
        "group_interval": format_duration(_HEARTBEAT_INTERVAL_SECONDS),
        "repeat_interval": format_duration(_HEARTBEAT_REPEAT_SECONDS),
    }
    watching = [
        {"receiver": _target(each, prefix), "matchers": [only_watchdog, *_scope(settings, each)], "continue": True}
        for each in settings.receivers
        if each.watchdog
    ]
    if watching:
        heartbeat["routes"] = watching
    return heartbeat


def _routes(
    settings: RuleSettings, receiver: Receiver, prefix: str, alerts: Collection[str] | None
) -> Iterator[dict[str, Any]]:
    """Yield the routes of one receiver. There are two if its mute times apply to warnings but not to pages."""
    never_muted = () if receiver.mute_critical or not receiver.mute else (Severity.CRITICAL,)
    for severities, mute in (
        ([each for each in receiver.severities if each in never_muted], ()),
        ([each for each in receiver.severities if each not in never_muted], receiver.mute),
    ):
        if not severities:
            continue
        matchers = [one_of("severity", (each.value for each in severities)), *_scope(settings, receiver)]
        route: dict[str, Any] = {"receiver": _target(receiver, prefix), "matchers": matchers, "continue": True}
        if (group_by := _group_by(settings, [receiver])) != _group_by(settings, settings.receivers):
            route["group_by"] = group_by
        children = _children(settings, receiver, severities, alerts)
        if mute:
            for each in (route, *children):  # A route inherits its receiver, but no mute times.
                each["mute_time_intervals"] = [prefix + name for name in mute]
        yield route | {"routes": children} if children else route


def _children(
    settings: RuleSettings, receiver: Receiver, severities: Collection[Severity], alerts: Collection[str] | None
) -> list[dict[str, Any]]:
    """Return the routes below one of *receiver*. A notice is always shared, so it needs only the route for that."""
    gets_warnings = Severity.WARNING in severities
    shared = list(_shared_routes(settings, receiver, gets_warnings=gets_warnings))
    if alerts is not None and _NOTICES.issuperset(alerts):
        return shared
    pages = list(_page_routes(settings, alerts, gets_pages=Severity.CRITICAL in severities))
    if alerts is not None and not job_alerts(alerts):
        return pages
    has_rule_warnings = gets_warnings and (alerts is None or not _WITH_ABOUT.issuperset(job_alerts(alerts)))
    return [*shared, *_job_routes(settings, receiver, has_rule_warnings=has_rule_warnings), *pages]


def _page_routes(
    settings: RuleSettings, alerts: Collection[str] | None, *, gets_pages: bool
) -> Iterator[dict[str, Any]]:
    """Yield the routes with the short interval of a page."""
    # group_wait gives an inhibiting alert time to arrive. No alert inhibits these, so they skip it at any severity.
    urgent = [each.name for each in definitions.BY_NAME.values() if each.skips_group_wait]
    for names in names_by_route(urgent):
        if alerts is None or not set(names).isdisjoint(alerts):
            yield {"matchers": [one_of("alertname", names)], "group_wait": "0s", "group_interval": _interval(settings)}
    if gets_pages:
        yield {"matchers": [equal("severity", Severity.CRITICAL.value)], "group_interval": _interval(settings)}


def _shared_routes(settings: RuleSettings, receiver: Receiver, *, gets_warnings: bool) -> Iterator[dict[str, Any]]:
    """Yield the route that groups a shared incident for *receiver*. A team gets only its warnings that way."""
    if gets_warnings or not receiver.teams:
        yield {
            "matchers": [equal(TOGETHER, "yes"), f'{ABOUT}!=""', *(_WARNINGS if receiver.teams else ())],
            "group_by": [ABOUT, *equal_labels(settings), INCIDENT],
            "group_wait": format_duration(min(_BATCH_SECONDS, settings.times.group_wait_seconds)),
            "group_interval": format_duration(min(INCIDENT_INTERVAL_SECONDS, settings.times.group_interval_seconds)),
        }


def _job_routes(settings: RuleSettings, receiver: Receiver, *, has_rule_warnings: bool) -> Iterator[dict[str, Any]]:
    """Yield the routes that group the other job alerts for *receiver*. The first matching route wins."""
    region = ["alertname", *equal_labels(settings)]
    if has_rule_warnings and not receiver.teams:
        # `serve` cannot group the warnings that Prometheus decides, and hundreds of messages would crowd out a page.
        yield {"matchers": ['exported_job!=""', equal(ABOUT, ""), *_WARNINGS], "group_by": region}
    # Prometheus resends a resolved alert for 15 minutes. If it shared a group with the next incident, each resend would
    # notify.
    yield {
        "matchers": ['exported_job!=""'],
        "group_by": [*job_group_by(settings), ABOUT],
        "group_interval": _interval(settings),
    }


def _group_by(settings: RuleSettings, receivers: Iterable[Receiver]) -> list[str]:
    """Return the `group_by` that *receivers* share for the alerts that are not about a job."""
    region = ["alertname", *equal_labels(settings)]
    return [*region, INCIDENT] if all(map(_keys_incidents, receivers)) else region


def _keys_incidents(receiver: Receiver) -> bool:
    """Return whether *receiver* deduplicates by group key, and so would merge a new outage into an old incident.

    Chat and e-mail get one group for the cluster, so that the end of an outage never arrives after the start of the
    next.
    """
    return isinstance(receiver.channel, PagerDuty | Opsgenie | Webhook | Raw | Existing)


def _interval(settings: RuleSettings) -> str:
    """Return the group_interval of a route for pages or for alerts about jobs."""
    longest = _PAIR_INTERVAL_SECONDS if settings.alertmanagers > 1 else _JOB_INTERVAL_SECONDS
    return format_duration(min(longest, settings.times.group_interval_seconds))


def _target(receiver: Receiver, prefix: str) -> str:
    """Return the name of *receiver* in routes. An `existing` receiver gets no prefix."""
    return receiver.channel.receiver if isinstance(receiver.channel, Existing) else prefix + receiver.name


def _scope(settings: RuleSettings, receiver: Receiver) -> Iterator[str]:
    """Yield the matchers of the teams and clusters that *receiver* is for."""
    if receiver.teams:
        yield one_of(TEAM, receiver.teams)
    if receiver.clusters:
        # If the alerts have no cluster label, this matcher matches none of them.
        yield one_of(label(settings, "cluster") or "cluster", receiver.clusters)
