"""Predicts which alerts will fire after a merge, and which of the operator's rules will get new series."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from http import HTTPStatus
from typing import Any

from alert_rules.choices.settings import PREFIX
from alert_rules.notifications.fragment import prefix_of
from alert_rules.queries.parsing import parse
from alert_rules.queries.tree import (
    Selector,
    selectors,
)
from compose.alertmanager_api.conditions import Condition
from compose.install.builder.merged import Merged
from compose.install.builder.their_jobs import TheirJob
from compose.settings.file import Settings
from compose.settings.yaml_lists import items_at
from compose.settings.yaml_loader import load_nodes
from telemetry.apis.job_login import own_login
from telemetry.apis.nomad_api import ApiError, ApiFailure
from telemetry.apis.prometheus_api import Prometheus
from telemetry.apis.serve_api import connect_to_serve
from telemetry.catalogue.verdicts import ALERT_FIRING, SUBJECTS
from telemetry.scrape.description import Region, Target
from telemetry.shared.address import watcher
from telemetry.shared.scraped import NotAnExposition, Scrape, read_exposition

_ANSWER_SECONDS = 5.0
_OF_EVERY_TARGET = re.compile(r"up|(scrape|go|process|promhttp)_.+|")
_TARGET_LABELS = ("job", "instance", "cluster", "region", "role")


def scrape_of(settings: Settings, region: Region, target: Target) -> Scrape:
    """Return the series of one `serve`. Raises ApiFailure, NotAnExposition or ValueError."""
    assert settings.serve is not None
    connection = settings.serve.api_at(target.address, own_login(settings.serve.password_file))
    place = {"cluster": region.cluster or settings.cluster, "region": region.name}
    with connect_to_serve(replace(connection, timeout_seconds=_ANSWER_SECONDS)) as api:
        return read_exposition(api.get_text("/metrics", place))


def firing(settings: Settings) -> Iterator[str]:
    """Yield a line for each alert that `outrider serve` has open, or why that is unknown."""
    for region in settings.description.regions:
        place = {"cluster": region.cluster or settings.cluster, "region": region.name}
        where, reason = "/".join(place.values()), "`outrider serve` is not in the settings"
        for target in region.exporters:
            try:
                scrape = scrape_of(settings, region, target)
            except (ApiFailure, NotAnExposition, ValueError) as error:
                reason = f"`outrider serve` does not answer ({error})"
                if isinstance(error, ApiError) and error.status == HTTPStatus.NOT_FOUND:
                    reason = "`outrider serve` does not watch a region of that name yet"
                continue
            found = [each.labels for each in scrape.of(ALERT_FIRING.name)]
            for labels in found:
                subject = (f" {name}={labels[name]}" for name in SUBJECTS if labels.get(name))
                yield f"will fire in {where}: {labels['alertname']}{''.join(subject)}"
            yield f"open alerts of `outrider serve` in {where}: {len(found)}. Alerts on Nomad's metrics may fire too"
            break
        else:
            yield f"note: cannot tell which alerts will fire in {where}: {reason}"


def their_rules(settings: Settings) -> list[Mapping[str, Any]]:
    """Return the rules in the running Prometheus that no merge added. Raises PrometheusFailure."""
    prometheus = Prometheus(watcher(settings.description.prometheus).url, credentials=settings.login.credentials())
    ours = re.compile(rf"(.*/)?{PREFIX}[^/]+/rules/nomad\.yml")
    return [
        rule
        for group in prometheus.read("rules")["groups"]
        if not ours.fullmatch(group["file"])
        for rule in group["rules"]
    ]


def fed(rules: Sequence[Mapping[str, Any]], settings: Settings, merged: Merged) -> Iterator[str]:
    """Yield a line for each of *rules* that can select series of the scrape jobs that *merged* adds."""
    jobs = [TheirJob(node) for node in items_at(load_nodes(merged.text), "scrape_configs")]
    new = [
        job
        for job in jobs
        if job.name.startswith(prefix_of(settings.rules)) and job.name.encode() not in (merged.original or b"")
    ]
    for rule in rules if new else ():
        try:
            read = selectors(parse(rule["query"]))
        except ValueError as error:
            yield f"note: cannot tell whether the new targets feed your rule {rule['name']}: {error}"
            continue
        if names := [job.name for job in new if any(_selects(each, job) for each in read)]:
            yield f"your rule {rule['name']} (`{rule['query']}`) will also see the targets of {', '.join(names)}"


def _selects(selector: Selector, job: TheirJob) -> bool:
    name, program = selector.name, job.name.rpartition("/")[2].partition("-")[0]
    is_common = _OF_EVERY_TARGET.fullmatch(name)
    if not is_common and not name.startswith(f"{program}_"):
        return False
    for matcher in selector.matchers:
        condition = Condition(*matcher)
        values = job.values(matcher.label)
        if matcher.label not in _TARGET_LABELS:
            # Our discovery adds only the target labels, but the metric itself can have any label.
            values = values - {None} if is_common else {None}
        if not any(value is None or condition.holds(value) for value in values):
            return False
    return True
