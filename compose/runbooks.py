"""Fills runbooks with the addresses in outrider.yaml and the labels of firing alerts, and renders them as HTML."""

import html
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from urllib.parse import urlencode, urlsplit

from alert_rules.choices.settings import RuleSettings
from alert_rules.queries.dialect import CLUSTER, INSTANCE, REGION, Dialect
from alert_rules.runbooks import Subject, runbook_page
from alert_rules.runbooks.pages import own_labels, runbook_names
from compose.alertmanager_api.firing import sent_by_serve
from compose.api_access import credentials_for
from compose.settings.file import Settings
from telemetry.apis.prometheus_api import Credentials, Prometheus, PrometheusFailure
from telemetry.shared.address import Watcher, watcher
from telemetry.shared.commands import Place

ASK_SECONDS = 3.0
"""How long a page waits for Prometheus, which may be the thing that is broken."""


def subject_of(settings: Settings, labels: Mapping[str, str], running: str = "") -> Subject:
    """Return what the settings know about an alert with *labels*. A single cluster or region needs no label.

    *running* is a URL of a copy of the monitoring that has just answered.
    """
    described = settings.description
    places = [({CLUSTER: each.cluster or described.cluster, REGION: each.name}, each) for each in described.regions]
    places = [(own, each) for own, each in places if all(labels.get(name) in {None, "", own[name]} for name in own)]
    values = {name: {own[name] for own, _ in places} for name in (CLUSTER, REGION)}
    implied = {name: found.pop() for name, found in values.items() if len(found) == 1}
    instance = labels.get(INSTANCE)
    prometheuses = [watcher(each) for each in described.prometheus_servers]
    alertmanagers = [watcher(each) for each in described.alertmanagers]
    urls = {each.address: each.url for each in (*prometheuses, *alertmanagers)}
    of_the_job = {*urls.values(), *(f"http://{each}" for each in (settings.serve.addresses if settings.serve else ()))}
    home = urlsplit(running or settings.rules.links.serve_url).hostname

    def likely_up(among: list[Watcher]) -> str:
        """Avoid the alert's instance, and prefer the copy that has answered or serves this page."""
        return min(among, key=lambda each: (each.address == instance, urlsplit(each.url).hostname != home)).url

    servers: list[str] = []
    tls_server_name = ""
    if len(places) == 1:
        region = places[0][1]
        tls_server_name = described.place_of(region).tls_server_name
        scheme = described.access_of(region).scheme
        urls |= {each.name: f"http://{each.address}" for each in region.exporters}
        urls |= {each.name: f"{scheme}://{each.address}" for each in (*region.clients, *region.servers)}
        # The alert's own instance comes last, because it is the one in trouble.
        servers = [urls[each.name] for each in sorted(region.servers, key=lambda each: each.name == instance)]
    return Subject(
        labels={**labels, **implied},
        servers=tuple(servers),
        tls_server_name=tls_server_name,
        prometheus=likely_up(prometheuses),
        alertmanager=likely_up(alertmanagers),
        address=urls.get(instance or "", ""),
        with_login=frozenset(of_the_job if settings.deploy.password_file else ()),
        demo=settings.demo,
    )


def filled_page(
    settings: Settings, alert: str, labels: Mapping[str, str], prometheus: str = "", place: Place | None = None
) -> str:
    """Return the runbook of *alert* for *labels*. *prometheus* replaces the URL in the settings.

    *place* names a server that is known to run. Prometheus is asked for the address of an instance that
    the settings do not list.
    """
    subject = subject_of(settings, {name: labels[name] for name in own_labels(alert) & labels.keys()}, prometheus)
    subject = replace(subject, prometheus=prometheus or subject.prometheus)
    if subject.labels.get(INSTANCE) and not subject.address:
        subject = replace(
            subject, address=target_url(subject, settings.rules.dialect, credentials_for(subject.prometheus, settings))
        )
    return runbook_page(alert, settings.rules, at_place(subject, place))


def standalone_page(rules: RuleSettings, alert: str, labels: Mapping[str, str], place: Place | None) -> str:
    """Return the runbook of *alert* for `serve --notify`. *place* names a server that is known to run."""
    of_place = {CLUSTER: place.cluster, REGION: place.region} if place else {}
    known = {name: labels.get(name) or of_place.get(name, "") for name in own_labels(alert)}
    return runbook_page(alert, rules, at_place(Subject(labels=known, is_standalone=True), place))


def at_place(subject: Subject, place: Place | None) -> Subject:
    """Return *subject* with its commands going to *place*, if there is one."""
    if place is None:
        return subject
    return replace(
        subject, servers=(place.public_address,), tls_server_name=place.tls_server_name, nomad_region=place.region
    )


def target_url(subject: Subject, dialect: Dialect, credentials: Credentials | None = None) -> str:
    """Return the URL at which Prometheus scrapes the instance of *subject*, or "" unless there is exactly one."""
    place = {dialect.label(name): subject.labels[name] for name in (CLUSTER, REGION) if name in subject.labels}
    # Without an answer, the page tells the reader to look the address up.
    with suppress(PrometheusFailure, KeyError, TypeError, AttributeError, ValueError):
        client = Prometheus(subject.prometheus, timeout_seconds=ASK_SECONDS, credentials=credentials)
        targets = client.read("targets", {"state": "active"})
        [url] = {
            "{}://{}".format(*urlsplit(target["scrapeUrl"])[:2])
            for target in targets["activeTargets"]
            if target["labels"].get(dialect.label(INSTANCE)) == subject.labels[INSTANCE]
            and all(target["labels"].get(name, value) == value for name, value in place.items())
        }
        return url
    return ""


def firing(
    prometheus: str, alert: str, dialect: Dialect, now: float, credentials: Credentials | None = None
) -> Iterator[dict[str, str]]:
    """Yield the labels of each firing *alert*, under our names. Raises PrometheusFailure."""
    query = f'ALERTS{{alertname="{alert}", alertstate="firing"}}'
    api = Prometheus(prometheus, timeout_seconds=ASK_SECONDS, credentials=credentials)
    sent = [labels for labels in sent_by_serve(api, dialect, now) if labels["alertname"] == alert]
    fired = [found.labels for found in api.query(query, now)]
    only_sent = [subject for subject in sent if not any(subject.items() <= labels.items() for labels in fired)]
    for labels in (*fired, *only_sent):
        theirs = {name: labels.get(dialect.label(name)) for name in sorted(own_labels(alert))}
        yield {name: value for name, value in theirs.items() if value}


def as_html(alert: str, page: str, labels: Mapping[str, str], completed: Callable[[str], str] = str) -> str:
    """Return the runbook *page* as a part of an HTML page.

    Names of other alerts link to their pages, for the same region. *completed* can add to the address of such a link.
    """
    from markdown_it import MarkdownIt  # noqa: PLC0415, only a process that serves a page pays for the import

    query = urlencode({name: labels[name] for name in (CLUSTER, REGION) if name in labels})

    def link(name: re.Match[str]) -> str:
        address = completed(f"{name[0]}.md?{query}")
        return f'<a href="{html.escape(address)}">{name[0]}</a>'

    others = re.compile(rf"\b(?:{'|'.join(name for name in runbook_names() if name != alert)})\b")
    parts = re.split(r"(<code.*?</code>)", MarkdownIt("commonmark", {"html": False}).render(page), flags=re.DOTALL)
    parts[::2] = [others.sub(link, each) for each in parts[::2]]
    return "".join(parts)
