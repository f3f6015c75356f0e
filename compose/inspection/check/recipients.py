"""Who is notified for each region, by the routes that the Alertmanagers have loaded; pure."""

from dataclasses import dataclass
from typing import Any

from alert_rules.choices.settings import WATCHDOG
from compose.alertmanager_api.recipients import Recipients, recipients_of
from compose.inspection.check.facts import Facts


@dataclass(frozen=True, slots=True)
class RecipientReport:
    """The *lines* to print, and the same facts as a *body* for JSON. Both are empty without settings."""

    lines: list[str]
    body: list[dict[str, Any]]


def notified(facts: Facts) -> RecipientReport:
    """Return who is notified. In the body, `regions` is null for an Alertmanager that cannot be read."""
    if facts.settings is None:
        return RecipientReport([], [])
    body = []
    urls_by_rows: dict[tuple[str, ...], list[str]] = {}
    for alertmanager in facts.alertmanagers:
        regions = None
        rows: tuple[str, ...] = ("cannot tell, because the routes cannot be read",)
        if alertmanager.routing is not None:
            # Watchdog shows the external labels that Prometheus adds to every alert.
            ours = (labels for labels, is_ours in alertmanager.alerts if is_ours)
            external = next((labels for labels in ours if labels.get("alertname") == WATCHDOG), None)
            found = recipients_of(facts.settings, alertmanager.routing, external or {})
            regions = [_region_body(recipients) for recipients in found]
            rows = tuple(map(str, found))
        body.append({"alertmanager": alertmanager.url, "regions": regions})
        urls_by_rows.setdefault(rows, []).append(alertmanager.url)
    lines = []
    for rows, urls in urls_by_rows.items():
        lines.append(f"Notifications by Alertmanager at {', '.join(urls)}:")
        lines += [f"  {row}" for row in rows]
    return RecipientReport(lines, body)


def _region_body(recipients: Recipients) -> dict[str, Any]:
    receivers = {severity.value: list(names) for severity, names in recipients.by_severity.items()}
    return {"cluster": recipients.place.cluster, "region": recipients.place.region, "receivers": receivers}
