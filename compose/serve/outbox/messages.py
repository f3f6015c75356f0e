"""Turns the records of `outrider serve` into messages, with the labels and texts that the alerts' specs define. Pure."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote_plus

from alert_rules.alerts import BY_NAME as SPECS
from alert_rules.choices.settings import RuleSettings
from alert_rules.queries.dialect import ABOUT, CAUSED_BY, CLUSTER, INCIDENT, INSTANCE, REGION, TOGETHER
from alert_rules.queries.series import judges_of, record_labels, subject_of
from alert_rules.rule_set import rule_set
from alert_rules.texts.causes import CAUSE, with_cause
from telemetry.alerting.advice import place_word
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.records import AlertRecord
from telemetry.catalogue.workload import OWNER
from telemetry.shared.commands import Place, with_place

AFFECTED_JOBS = "affected_jobs"

_LABEL = re.compile(r"\{\{ \$labels\.(\w+)( \| urlquery)? \}\}")
_IF_LABELLED = re.compile(r"\{\{ with (\$labels\.\w+) \}\}(.*?)\{\{ \. \}\}\{\{ else \}\}.*?\{\{ end \}\}")
"""Only a fall-back can lack the label."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """The alert for one record. The annotations have its title, text and links."""

    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    starts_at: float
    ends_at: float | None = None


class Messages:
    """Writes the messages of one region."""

    def __init__(self, settings: RuleSettings, cluster: str, region: str, external_labels: Mapping[str, str]) -> None:
        self.settings = settings
        self.cluster = cluster
        self.region = region
        self.external_labels = external_labels
        self.rules = {rule.alert: rule for rule in rule_set(settings).alerts if rule.alert in BY_NAME}
        """The enabled alerts that `serve` decides."""
        self._dialect = settings.dialect
        self._templates = {name: self._templates_of(name) for name in self.rules}
        self.subject_names = {name: self._dialect.grouping(subject_of(alert)) for name, alert in BY_NAME.items()}
        """The names of the labels that say what each alert is about."""
        self.own_labels = {self._dialect.label(name) for alert in BY_NAME.values() for name in record_labels(alert)}
        """The names of all labels that can replace an external label."""
        self.own_labels.update(*(rule.labels for rule in self.rules.values()))

    def message(self, record: AlertRecord, place: Place, instance: str) -> Message:
        """Return the message about *record*. Its commands go to *place*, and *instance* names this `serve`."""
        labels = self.labels(record, instance)
        templates = dict(self._templates[record.alert])
        before, _, after = with_place(templates.pop("description"), place, place_word).partition(CAUSE)
        annotations = {name: _filled(template, labels) for name, template in templates.items()}
        annotations["description"] = _filled(before, labels) + record.text(place) + _filled(after, labels)
        if record.title:
            annotations["title"] = record.title
        if record.shared_incident and record.shared_incident.jobs:
            annotations[AFFECTED_JOBS] = record.shared_incident.jobs
        _, _, runbook = record.owner
        if runbook:
            annotations["runbook_url"] = runbook
        return Message(
            labels=labels, annotations=annotations, starts_at=record.opened_at, ends_at=record.ended_at or None
        )

    def labels(self, record: AlertRecord, instance: str) -> dict[str, str]:
        """Return the labels of the alert. As in Prometheus, an external label never replaces another one."""
        rule = self.rules[record.alert]
        of_record = {INCIDENT: record.incident, TOGETHER: record.together, ABOUT: record.about}
        if "agent" in BY_NAME[record.alert].subject:
            of_record["datacenter"] = record.zone
        if record.details and record.details.caused_by != record.job:
            of_record[CAUSED_BY] = "/".join(record.details.caused_by)
        layers = (
            self.external_labels,
            self._subject_labels(record, instance),
            of_record,
            {"alertname": record.alert, "severity": rule.severity.value},
            rule.labels,
            dict(zip(OWNER, record.owner, strict=True)),
        )
        return {name: value for layer in layers for name, value in layer.items() if value}

    def _subject_labels(self, record: AlertRecord, instance: str) -> dict[str, str]:
        """Return the labels that say what *record* is about, under the operator's names."""
        alert = BY_NAME[record.alert]
        of_serve = {CLUSTER: self.cluster, REGION: self.region, INSTANCE: instance}
        values = (*(of_serve[name] for name in judges_of(alert)), *record.subject)
        names = map(self._dialect.label, subject_of(alert))
        return {name: value for name, value in zip(names, values, strict=True) if name}

    def _templates_of(self, alert: str) -> dict[str, str]:
        spec = SPECS[alert]
        rule = self.rules[alert]
        summary, description = spec.texts(self.settings, rule.hold_seconds)
        texts = {
            "title": spec.wording(self.settings).title,
            "summary": _IF_LABELLED.sub(r"\2{{ \1 }}", summary),
            "description": " ".join(with_cause(description, lambda _: CAUSE).split()),
        }
        links = rule.link_annotations(self.settings.links, self._dialect, frozenset(record_labels(BY_NAME[alert])))
        return {name: self._dialect.text(text) for name, text in texts.items() if text} | links


def _filled(template: str, labels: Mapping[str, str]) -> str:
    """Fill in *template* in one pass, so that a value is never read as a template."""

    def value(found: re.Match[str]) -> str:
        text = labels.get(found[1], "")
        return quote_plus(text, errors="replace") if found[2] else text

    return _LABEL.sub(value, template)
