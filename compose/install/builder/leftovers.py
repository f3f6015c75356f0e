"""Silences the alerts that are still active in Alertmanager when our routes stop matching them.

Prometheus does not resolve the alerts of a removed rule. They expire after some minutes, and until then they would go
to the operator's receivers: Watchdog as a page, and an open page as "resolved".
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import yaml

from alert_rules.choices.settings import NOBODY, PREFIX
from alert_rules.notifications.fragment import OWN_LABEL, prefix_of
from alert_rules.queries.dialect import END_OF, INHIBITOR
from compose.alertmanager_api.addresses import alertmanager_urls
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers, Matcher, Silence
from compose.alertmanager_api.conditions import conditions_of
from compose.install.builder.apply import NotApplied
from compose.install.builder.merged import Merged
from compose.settings.file import Settings
from compose.settings.topology import read_text
from compose.settings.yaml_lists import items_at, text_at
from compose.settings.yaml_loader import load_nodes
from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.shared.clock import SystemClock
from telemetry.shared.whole_files import NotWritten

_MARGIN = timedelta(minutes=2)
"""Prometheus may send an alert once more before it reloads."""
_INHIBITOR_SILENCE = timedelta(minutes=5)
"""A reload takes up to 3 minutes. `serve` then stops sending inhibitors, and they expire within a minute."""


@contextmanager
def silence_leftovers(
    settings: Settings, merged: Merged, urls: Sequence[str], say: Callable[[str], object]
) -> Iterator[None]:
    """Silence alerts that our routes match now but not in *merged*. Expire the silences if the block fails."""
    prefix, api, made = prefix_of(settings.rules), Alertmanagers(urls, settings.alertmanager_login.credentials()), []
    before, after = (
        _our_routes(text, (prefix, *merged.former_prefixes)) for text in (read_text(merged.theirs), merged.text)
    )
    try:
        if _drops_inhibitors(read_text(merged.theirs)) and not _drops_inhibitors(merged.text):
            made.append(api.add_silence(_inhibitor_silence()))
            if any(END_OF in alert["labels"] for alert in api.alerts() or ()):
                made.append(api.add_silence(_note_silence()))
        for alert in api.alerts() or () if before else ():
            if alert["labels"].get("alertname") == INHIBITOR:
                continue
            if _take(before, alert["labels"]) and not _take(after, alert["labels"]):
                silence = Silence(
                    matchers=tuple(Matcher(*pair) for pair in ({OWN_LABEL: ""} | alert["labels"]).items()),
                    starts_at=datetime.fromisoformat(alert["updatedAt"]),
                    ends_at=datetime.fromisoformat(alert["endsAt"]) + _MARGIN,
                    created_by=prefix,
                    comment="The rule of this alert was removed or changed. The alert expires by itself.",
                )
                made.append(api.add_silence(silence))
                say(f"silenced the old alert {alert['labels']['alertname']} until it expires; no 'resolved' is sent")
    except AlertmanagerError as error:
        say(f"WARNING: alerts of Outrider's old rules may reach your receivers once: {error}")
    try:
        yield
    except NotApplied, NotWritten:
        for each in made if merged.theirs.read_bytes() != merged.text.encode() else ():
            api.end_silence(each)
        raise


def end_silences(settings: Settings, merged: Merged, urls: Sequence[str]) -> None:
    """Expire each silence from `silence_leftovers` whose alert *merged* routes again. Raises AlertmanagerError."""
    prefix, api = prefix_of(settings.rules), Alertmanagers(urls, settings.alertmanager_login.credentials())
    routes = _our_routes(merged.text, [prefix])
    has_receivers = any(items_at(route, "routes") for route in routes)
    for silence in api.silences():
        labels = {each.name: each.value for each in silence.matchers}
        # Without routes of ours, the operator's routes deliver our alerts.
        if silence.created_by in {prefix, *merged.former_prefixes} and (not has_receivers or _take(routes, labels)):
            api.end_silence(silence.id)


def open_alerts(settings: Settings) -> list[dict[str, str]] | None:
    """Return the labels of the alerts in all Alertmanagers; None if one of them does not answer."""
    urls = alertmanager_urls(settings)
    if not urls:
        return None
    apis = Alertmanagers(urls, settings.alertmanager_login.credentials()).singly()
    try:
        return [alert.labels for api in apis for alert in api.alerts_named("(Nomad|Outrider).*")]
    except AlertmanagerError:
        return None


def _drops_inhibitors(text: str) -> bool:
    """Return whether any installation in *text* has the route for inhibitors."""
    routes = items_at(load_nodes(text), "route", "routes")
    return _take([each for each in routes if text_at(each, "receiver").startswith(PREFIX)], {"alertname": INHIBITOR})


def _inhibitor_silence() -> Silence:
    """Return a silence of all inhibitors, because `serve` can send a new one until the reload."""
    now = datetime.fromtimestamp(SystemClock().wall(), UTC)
    return Silence(
        matchers=(Matcher("alertname", INHIBITOR),),
        starts_at=now - _INHIBITOR_SILENCE,  # Alertmanager's clock may be behind.
        ends_at=now + _INHIBITOR_SILENCE,
        created_by=PREFIX,
        comment="The route that drops these alerts was removed. They expire by themselves.",
    )


def _note_silence() -> Silence:
    """Return a silence of the notes about owed ends. If `serve` has stopped, they stay for a day."""
    silence = _inhibitor_silence()
    return replace(
        silence,
        matchers=(*silence.matchers, Matcher(END_OF, ".+", is_regex=True)),
        ends_at=silence.ends_at + timedelta(seconds=RETENTION_SECONDS),
    )


def _our_routes(text: str, prefixes: Sequence[str]) -> list[yaml.Node]:
    receivers = {prefix + NOBODY for prefix in prefixes}
    return [each for each in items_at(load_nodes(text), "route", "routes") if text_at(each, "receiver") in receivers]


def _take(routes: Sequence[yaml.Node], labels: Mapping[str, str]) -> bool:
    return any(all(each.holds(labels.get(each.name, "")) for each in conditions_of(route)) for route in routes)
