"""Checks of Alertmanager: whether anybody would be notified."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from alert_rules.alerts import SPECS
from alert_rules.choices.backend import Kind
from alert_rules.choices.settings import NOBODY, WATCHDOG, Severity
from alert_rules.notifications.defaults import DEFAULTS
from alert_rules.notifications.fragment import OWN_LABEL, OWN_VALUE, prefix_of
from alert_rules.notifications.routes import equal_labels, job_group_by
from alert_rules.queries.dialect import INHIBITOR, PROMETHEUS_ROLE, ROLE
from alert_rules.rule_set import rule_set
from compose.alertmanager_api.foreign_inhibitions import findings, our_alerts
from compose.alertmanager_api.grouping import grouping_in
from compose.alertmanager_api.mixed_groups import mixing_receivers
from compose.inspection.check.check import Check, Seen, some
from compose.inspection.check.facts import AlertmanagerFacts, Facts, PrometheusFacts
from compose.inspection.check.targets import of_clusters, takes
from telemetry.alerting.alerts import BY_NAME
from telemetry.scrape.duration import format_duration
from telemetry.shared.finding import Weight

_VALIDITY_SECONDS_MIN = 120.0
"""Longer than a restart of the ruler. Prometheus makes each alert valid for 240 s."""
_VALID_EVALUATIONS = 4
"""With its default flags, vmalert makes an alert valid for this many evaluations."""
_LISTS_ALERTS = re.compile(r"\brange\b[^}]*\.Alerts|__text_alert_list")
_SET_FLAG = "Start vmalert with `-rule.resendDelay=1m`."


def _answering(facts: Facts) -> Sequence[AlertmanagerFacts]:
    return [alertmanager for alertmanager in facts.alertmanagers if alertmanager.routing is not None]


def _subjects(facts: Facts) -> Sequence[Facts]:
    """Return *facts* as the only subject, or no subject if there is no settings file."""
    return [facts] if facts.settings is not None else []


def _receivers(_: Facts, facts: Facts) -> Iterator[Seen]:
    """Report critical alerts that reach no receiver. Use the loaded configuration if known, or else the settings."""
    loaded = _answering(facts)
    for labels in facts.pages:
        where = ", ".join(f"{name}={value}" for name, value in labels.items() if name not in {"alertname", "severity"})
        for alertmanager in loaded:
            if alertmanager.routing is not None and not alertmanager.routing.notified(labels):
                yield Seen(
                    Weight.ERROR,
                    alertmanager.url,
                    f"no route sends critical alerts to a receiver (alert labels: {where})",
                )
    if not loaded and facts.has_unrouted_pages:
        yield Seen(Weight.ERROR, "receivers in outrider.yaml", "no receiver gets critical alerts")


def _routes_by_target(alertmanager: AlertmanagerFacts, facts: Facts) -> Iterator[Seen]:
    """Report receivers that miss an alert about an agent because their route needs a label that only the target has."""
    routing, dialect = alertmanager.routing, facts.dialect
    if routing is None or facts.settings is None:
        return
    targets = [each for one in facts.prometheus[:1] for each in of_clusters(one.targets, facts.clusters, dialect)]
    for rule in rule_set(facts.settings).alerts:
        if not (rule.is_judged and BY_NAME[rule.alert].role):
            continue
        own = {"alertname": rule.alert, "severity": rule.severity.value, **rule.labels}
        names, missed = dialect.grouping(tuple(rule.surely_labelled)), set[str]()
        for target in (each for each in targets if takes(dialect, BY_NAME[rule.alert].role, each)):
            sent = {name: value for name, value in target.labels.items() if name in names} | own
            whole = {**target.labels, **own, ROLE: target.labels.get(ROLE, own[ROLE])}
            missed |= {*routing.notified(whole)} - {*routing.notified(sent)}
        if missed:
            seen = (
                f"{rule.alert} does not reach {some(sorted(missed))}, whose route matches a label of the scrape targets"
            )
            yield Seen(Weight.WARNING, alertmanager.url, seen)


def _silences(alertmanager: AlertmanagerFacts, facts: Facts) -> Iterator[Seen]:
    """Report silences that cover every page about a region. Peers share their silences, so each is reported once."""
    if alertmanager.silences is None:
        remedy = "Let Outrider read /api/v2/silences and /api/v2/alerts."
        yield Seen(Weight.WARNING, alertmanager.url, "cannot read the silences and alerts", remedy=remedy)
    if not alertmanager.silences or facts.settings is None:
        return
    rules = rule_set(facts.settings).alerts
    names = [each.alert for each in rules if each.severity is Severity.CRITICAL and each.alert.startswith("Nomad")]
    # Watchdog shows the external labels that Prometheus adds to every alert.
    beats = [labels for labels, is_ours in alertmanager.alerts if is_ours and labels.get("alertname") == WATCHDOG]
    pages = [{**external, **page} for page in facts.pages for external in beats or [{}]]
    peers = facts.alertmanagers[: facts.alertmanagers.index(alertmanager)]
    reported = {silence.id for peer in peers for silence in peer.silences or ()}
    for silence in (each for each in alertmanager.silences if names and each.id not in reported):
        if any(all(silence.covers(page | {"alertname": name}) for name in names) for page in pages):
            yield Seen(
                Weight.ERROR if silence.state == "active" else Weight.WARNING,
                alertmanager.url,
                f"the silence {{{', '.join(map(str, silence.matchers))}}} by {silence.created_by!r} covers every page"
                f" from {silence.starts_at:%Y-%m-%d %H:%M} until {silence.ends_at:%Y-%m-%d %H:%M} UTC (id {silence.id})",
            )


def _taken(alertmanager: AlertmanagerFacts, facts: Facts) -> Iterator[Seen]:
    """Report firing alerts of the operator that match our routes."""
    if (routing := alertmanager.routing) is None or facts.settings is None:
        return
    ours = prefix_of(facts.settings) + NOBODY
    theirs = (labels for labels, is_ours in alertmanager.alerts if not is_ours)
    if names := {labels["alertname"] for labels in theirs if routing.enters(ours, labels)}:
        yield Seen(Weight.ERROR, alertmanager.url, f"Outrider's routes take your own alerts: {some(sorted(names))}")


def _inhibitors(alertmanager: AlertmanagerFacts, facts: Facts) -> Iterator[Seen]:
    """Report receivers that get the inhibitors of `serve`, for example by a route that was put before ours."""
    if (routing := alertmanager.routing) is None or facts.settings is None:
        return
    own = {"alertname": INHIBITOR, "severity": Severity.NONE.value}
    if names := {name for page in facts.pages for name in routing.notified({**page, **own})}:
        yield Seen(Weight.WARNING, alertmanager.url, f"{INHIBITOR} is sent to {some(sorted(names))}")


def _hiding_inhibitions(alertmanager: AlertmanagerFacts, facts: Facts) -> Iterator[Seen]:
    """Report the operator's inhibit rules that can hide our alerts."""
    if not alertmanager.config or facts.settings is None:
        return
    for found in findings(alertmanager.config, our_alerts(facts.settings), equal_labels(facts.settings)):
        # Our own rules have no mark outside a merge, but each names one of our alerts as its source.
        names = {each.value for each in found.sources if each.name == "alertname" and each.sign == "="}
        if names.isdisjoint({INHIBITOR, *(spec.alert for spec in SPECS)}):
            source = ", ".join(f'{each.name}{each.sign}"{each.value}"' for each in found.sources)
            yield Seen(
                Weight.WARNING,
                alertmanager.url,
                f"the inhibition rule with the source {{{source}}} {found.effect}",
                remedy=f"Add '{found.matcher}' to the rule's target_matchers.",
            )


def _mixed_groups(alertmanager: AlertmanagerFacts, facts: Facts) -> Iterator[Seen]:
    """Report the receivers whose route puts unrelated pages into one group. Only `serve` pages for jobs."""
    routing, settings, grouping = alertmanager.routing, facts.settings, grouping_in(alertmanager.config)
    if routing is None or settings is None or not settings.has_serve or not grouping.is_known:
        return
    line = f"group_by: [{', '.join(job_group_by(settings))}]"
    for receiver, what in mixing_receivers(grouping, routing, facts.pages).items():
        yield Seen(
            Weight.WARNING,
            alertmanager.url,
            f"a route to {receiver} puts {what} into one group",
            remedy=f"Add `{line}` to that route, in place of any other `group_by`. Do so while no page is open.",
        )


def _overflowing(alertmanager: AlertmanagerFacts, facts: Facts) -> Iterator[Seen]:
    """Report the receivers of pages whose text grows with each alert, although their service has a limit."""
    if (routing := alertmanager.routing) is None:
        return
    receivers = sorted({name for labels in facts.pages for name in routing.notified(labels)})
    integrations = [(name, each) for name in receivers for each in routing.integrations.get(name, ())]
    for name, integration in integrations:
        for default in (each for each in DEFAULTS.get(integration.kind, ()) if each.letters_max):
            text = str(integration.settings.get(default.field) or default.name)
            seen = (
                f"the {integration.kind} receiver {name} lists every alert in its `{default.field}`, so a large incident"
                f" exceeds the limit of {default.letters_max:,} characters"
            )
            if default.name in text and not facts.has_outrider_texts:
                yield Seen(Weight.WARNING, alertmanager.url, seen)
            elif _LISTS_ALERTS.search(text) and '"outrider.' not in text:
                remedy = f'For Outrider\'s alerts, use {{{{ template "outrider.{default.ours}" . }}}} in that setting.'
                yield Seen(Weight.WARNING, alertmanager.url, seen, remedy=remedy)


def _senders(facts: Facts) -> Sequence[str]:
    return [prometheus.url for prometheus in facts.prometheus if prometheus.alertmanagers is not None]


def _sends(url: str, facts: Facts) -> Iterator[Seen]:
    for prometheus in facts.prometheus:
        if prometheus.url != url or prometheus.alertmanagers != 0 or facts.backend.kind is Kind.GRAFANA:
            continue
        if prometheus.kind is Kind.VICTORIAMETRICS:
            remedy = "Start vmalert with `-notifier.url=URL`, where URL is the address of your Alertmanager."
            yield Seen(Weight.ERROR, url, "no Alertmanager is configured in vmalert", remedy=remedy)
        else:
            yield Seen(Weight.ERROR, url, "no Alertmanager is configured in this Prometheus")


def _send_errors(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    """Report failed sends. One failure is only a warning, because Alertmanager may have been restarting."""
    targets = [target for target in prometheus.targets if takes(facts.dialect, PROMETHEUS_ROLE, target)]
    instances = {target.labels.get("instance") for target in targets}
    for sender in prometheus.failing_senders:
        if sender.instance in instances:
            weight = Weight.ERROR if sender.attempts > 1 else Weight.WARNING
            yield Seen(weight, sender.instance, f"Prometheus failed to send its last alerts to {sender.alertmanager}")


def _hidden_failures(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    """Report a failure that another receiver's success hides from the check `delivery`."""
    routings = [alertmanager.routing for alertmanager in facts.alertmanagers if alertmanager.routing is not None]
    if not routings:
        return
    receivers = defaultdict(list)
    for name, integrations in routings[0].integrations.items():
        for integration in integrations:
            receivers[integration.kind].append(name)
    for kind, seconds in prometheus.given_up.items():
        if len(receivers[kind]) > 1 and kind not in prometheus.undelivered:
            ago = format_duration(round(seconds))
            names = some(sorted(set(receivers[kind])))
            seen = f"a notification by {kind} failed about {ago} ago, so one of these receivers may be broken: {names}"
            yield Seen(Weight.WARNING, "Alertmanager", seen)


def _expiry(_: Facts, facts: Facts) -> Iterator[Seen]:
    if facts.backend.kind is not Kind.VICTORIAMETRICS:
        return
    known = {each.url: each.validity_seconds for each in facts.alertmanagers if each.validity_seconds is not None}
    for url, seconds in known.items():
        if seconds < _VALIDITY_SECONDS_MIN:
            yield Seen(Weight.WARNING, url, f"an alert expires if vmalert does not resend it within {seconds:.0f} s")
    interval = facts.settings.times.evaluation_interval_seconds if facts.settings else 0.0
    if not known and _VALID_EVALUATIONS * interval < _VALIDITY_SECONDS_MIN:
        yield Seen(
            Weight.WARNING,
            "vmalert",
            "cannot verify the flag `-rule.resendDelay`, because no Alertmanager in outrider.yaml shows the alert Watchdog",
            remedy=f"{_SET_FLAG} Set `alertmanager` in outrider.yaml to the address of the Alertmanager that receives"
            " vmalert's alerts.",
        )


NOTIFICATION_CHECKS = (
    Check(
        name="receivers",
        what="Critical alerts must reach a receiver.",
        why="Without a receiver, nobody is paged when a critical alert fires.",
        remedy="Add a receiver to outrider.yaml, run `outrider build`, and load alertmanager.yml into Alertmanager.",
        subjects=_subjects,
        look=_receivers,
    ),
    Check(
        name="silences",
        what="No silence may cover all pages about a region.",
        why="While the silence lasts, nobody is paged for an outage.",
        remedy="Expire the silence in Alertmanager. For maintenance, use `outrider silence`, which lets pages through.",
        subjects=_answering,
        look=_silences,
    ),
    Check(
        name="your-alerts",
        what="Outrider's routes must not match your own alerts.",
        why="An alert with the name, cluster and severity of an Outrider alert does not reach your routes.",
        remedy=f"Add `alert_labels: {{{OWN_LABEL}: {OWN_VALUE}}}` to outrider.yaml, and apply the settings.",
        subjects=_answering,
        look=_taken,
    ),
    Check(
        name="inhibitors",
        what=f"The alert {INHIBITOR} should reach no receiver.",
        why="`outrider serve` sends this alert only to inhibit others. It would be an extra message about each outage.",
        remedy="Run `outrider build --merge-alertmanager YOURS.yml --apply`. Keep Outrider's routes before your own.",
        subjects=_answering,
        look=_inhibitors,
    ),
    Check(
        name="your-inhibitions",
        what="Your inhibition rules should not match Outrider's alerts by accident.",
        why="While an unrelated alert fires, nobody is notified of the inhibited alerts.",
        remedy="Add the matcher that the finding names to the rule's target_matchers.",
        subjects=_answering,
        look=_hiding_inhibitions,
    ),
    Check(
        name="grouping",
        what="A route should not put the pages of different jobs or incidents into one group.",
        why="A pager has one incident for each group, so it can miss a page or close it too early. If other alerts can"
        " join the group, `outrider serve` offers no Acknowledge button.",
        remedy="Add the `group_by` line that the finding names to the route.",
        subjects=_answering,
        look=_mixed_groups,
    ),
    Check(
        name="route-labels",
        what="A route for NomadServerDown or NomadClientDown should match only labels that these alerts have.",
        why="These alerts do not have the label `job`, or your own labels of the scrape targets.",
        remedy="Match on `alertname`, `cluster`, `region`, `datacenter` or `instance`. Or add your label to `alert_labels`"
        " in outrider.yaml.",
        subjects=_answering,
        look=_routes_by_target,
    ),
    Check(
        name="message-size",
        what="The message about a large incident should fit each receiver. This check does not read your template files.",
        why="A message that is too long is cut, refused, or replaced by an error notice.",
        remedy="Add `outrider_texts: true` to outrider.yaml, and apply the settings.",
        subjects=_answering,
        look=_overflowing,
    ),
    Check(
        name="alertmanagers",
        what="Each Prometheus must send its alerts to an Alertmanager.",
        why="Without Alertmanager, no notification is sent.",
        remedy="Add Alertmanager under `alerting` in the Prometheus configuration. See generated/prometheus.yml for an example.",
        subjects=_senders,
        look=_sends,
    ),
    Check(
        name="prometheus-sends",
        what="Alertmanager must accept the alerts of Prometheus. This check needs a Prometheus that scrapes itself.",
        why="The alerts on metrics, the fall-backs and Watchdog do not reach that Alertmanager.",
        remedy="Read the reason in Prometheus's log. Correct `alertmanager` and `alertmanager_login` in outrider.yaml,"
        " or your own entry under `alerting` in prometheus.yml.",
        subjects=lambda facts: facts.prometheus[:1],
        look=_send_errors,
    ),
    Check(
        name="each-receiver",
        what="If several receivers have the same type, none of their notifications should have failed in the last hour.",
        why="Alertmanager counts notifications by type, so a working receiver hides a broken one.",
        remedy="Alertmanager's log names the receiver. Correct it, and run `outrider alert test`. This warning ends an"
        " hour after the last failure.",
        subjects=lambda facts: facts.prometheus[:1],
        look=_hidden_failures,
    ),
    Check(
        name="alert-expiry",
        what="An alert from vmalert should stay valid in Alertmanager for at least two minutes.",
        why="If vmalert or VictoriaMetrics is down for a short time, the alerts can expire. Alertmanager then wrongly"
        " reports every firing alert as resolved.",
        remedy=_SET_FLAG,
        subjects=_subjects,
        look=_expiry,
    ),
)
