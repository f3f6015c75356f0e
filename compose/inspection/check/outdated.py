"""Checks that the configuration loaded by Prometheus and Alertmanager matches the current outrider.yaml.

It compares contents, not timestamps. A recent reload may have read an old file, and a new comment changes nothing.
"""

from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from alert_rules.model.groups import Group
from alert_rules.notifications.fragment import prefix_of
from alert_rules.queries.promql import canonical
from alert_rules.rule_set import NOMAD_FILE, rule_files
from compose.inspection.check.check import Check, Seen, some
from compose.inspection.check.facts import AlertmanagerFacts, Facts, PrometheusFacts
from compose.inspection.check.targets import with_settings
from telemetry.scrape.duration import parse_duration
from telemetry.shared.finding import Weight


def _alerts(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    """Report loaded alerts that are out of date.

    Such an alert is disabled in the settings, or has the right expression but the wrong `for`, labels or annotations.
    """
    assert facts.settings is not None
    settings = facts.of_copies.get(urlsplit(prometheus.url).hostname or "", facts.settings)
    groups = rule_files(settings)[NOMAD_FILE]["groups"]
    written = {
        (rule["alert"], canonical(rule["expr"])): (
            parse_duration(rule.get("for", "0s")),
            rule.get("labels", {}),
            rule.get("annotations", {}),
        )
        for group in groups
        for rule in group["rules"]
        if "alert" in rule
    }
    alerts = [rule for rule in prometheus.rules if rule.details is not None]
    current = {(rule.name, rule.expr) for rule in alerts if written.get((rule.name, rule.expr)) == rule.details}
    changed = {rule.name for rule in alerts if (rule.name, rule.expr) in written.keys() - current}
    # The rules of another cluster can have the same groups in another file.
    files = {rule.group[0] for rule in alerts if (rule.name, rule.expr) in written and rule.name == "NomadQuorumLost"}
    ours = {(file, group.title) for file in files for group in Group}
    changed |= {rule.name for rule in alerts if rule.group in ours and rule.name not in facts.rules}
    if changed:
        yield Seen(
            Weight.ERROR,
            prometheus.url,
            f"the loaded rules are older than outrider.yaml. Outdated alerts: {some(sorted(changed))}",
        )


def _with_routing(facts: Facts) -> Sequence[AlertmanagerFacts]:
    return [each for each in facts.alertmanagers if each.routing is not None and facts.settings is not None]


def _routes(alertmanager: AlertmanagerFacts, facts: Facts) -> Iterator[Seen]:
    assert alertmanager.routing is not None
    assert facts.settings is not None
    names = alertmanager.routing.names
    is_merged = any(name.startswith(prefix_of(facts.settings)) for name in names)
    if is_merged and facts.fingerprint not in names:
        yield Seen(Weight.ERROR, alertmanager.url, "the loaded routes and receivers are older than outrider.yaml")


OUTDATED_CHECKS = (
    Check(
        name="loaded-alerts",
        what="The loaded alerts must match outrider.yaml. This check compares each alert's `for` duration, labels and"
        " annotations. Alerts that you disabled in outrider.yaml must not be loaded.",
        why="A change in outrider.yaml has no effect until you build and load the new rules.",
        remedy="Run `outrider build --merge-prometheus YOURS.yml --apply`. Alternatively, load"
        " generated/rules/nomad.yml again.",
        subjects=with_settings,
        look=_alerts,
    ),
    Check(
        name="loaded-routes",
        what="Alertmanager's configuration must be built from the current outrider.yaml.",
        why="Notifications go to the old receivers until you build and load the new configuration.",
        remedy="Run `outrider build --merge-alertmanager YOURS.yml --apply`. Alternatively, load"
        " generated/alertmanager.yml again.",
        subjects=_with_routing,
        look=_routes,
    ),
)
