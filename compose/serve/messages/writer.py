"""Turns the records of one region into labels and messages, as the alerts' definitions and specs say. Pure."""

from collections.abc import Mapping
from functools import cache
from typing import NamedTuple
from urllib.parse import quote_plus

from alert_rules.alerts import BY_NAME as SPECS
from alert_rules.choices.settings import RuleSettings
from alert_rules.notifications.routes import TEAM
from alert_rules.queries.alert_labels import judges_of, record_labels, subject_of
from alert_rules.queries.dialect import ABOUT, CAUSED_BY, CLUSTER, INCIDENT, INSTANCE, REGION, TOGETHER
from alert_rules.rule_set import rule_set
from alert_rules.texts.causes import around_cause
from compose.serve.messages.fields import Message, began_at, effect_of, end_of, job_name, name_of
from telemetry.alerting.advice import place_word
from telemetry.alerting.alerts import BY_NAME, JOB_DOWN
from telemetry.alerting.records import AlertRecord, Ending, Subject
from telemetry.catalogue.workload import OWNER
from telemetry.shared.commands import Place, command, with_place

AFFECTED_JOBS = "affected_jobs"


class _Description(NamedTuple):
    """The description of an alert's spec, before and after the cause. It says what to do, and what is at stake."""

    step: str
    impact: str
    closing: str
    """The sentence that recommends `outrider why`, or ""."""


class Messages:
    """Writes the messages of one region. Their commands go to a *place*, and *instance* names this `serve`."""

    def __init__(self, settings: RuleSettings, cluster: str, region: str, external_labels: Mapping[str, str]) -> None:
        self.settings = settings
        self.cluster = cluster
        self.region = region
        self.external_labels = external_labels
        self.rules = {rule.alert: rule for rule in rule_set(settings).alerts if rule.alert in BY_NAME}
        """The enabled alerts that `serve` decides."""
        self._dialect = settings.dialect
        self._description = cache(self._description_of)
        self.subject_names = {name: self._dialect.grouping(subject_of(alert)) for name, alert in BY_NAME.items()}
        """The names of the labels that say what each alert is about."""
        self.own_labels = {self._dialect.label(name) for alert in BY_NAME.values() for name in record_labels(alert)}
        """The names of all labels that can replace an external label."""
        self.own_labels.update(*(rule.labels for rule in self.rules.values()))
        self._shown_place = _shown_place(settings, cluster, region)

    def message(self, record: AlertRecord, place: Place, instance: str) -> Message:
        """Return the message about *record*."""
        brief = record.brief
        advice = record.advice(place)
        description = self._description_for(record, place)
        step = " ".join(filter(None, (brief.step, advice.step))) or record.definition.step or description.step
        why = command(place, "outrider why", quote=place_word) if description.closing else ""
        impact = "" if description.impact == record.definition.step else description.impact
        first_line = record.evidence.cause or brief.cause or record.plain_cause
        evidence = brief.evidence
        if brief.remedy and not record.ended_at:
            first_line = brief.remedy
            evidence = f"{brief.cause} {brief.evidence}".strip()
        return Message(
            effect=effect_of(record),
            place="" if record.definition.is_of_every_region else self._shown_place,
            cause=_without_commands(first_line),
            step=_without_commands(step) if brief.step else step,
            command=advice.command or why,
            evidence=" ".join(filter(None, (_without_commands(evidence), advice.notes, impact))),
            since=began_at(record),
            link=self._links(record, instance).get("incident_url", ""),
            alert=record.alert,
            name=_name_in_lists(record, instance),
            end=end_of([record], name_of(record)) if record.ended_at else None,
        )

    def annotations(self, record: AlertRecord, place: Place, instance: str) -> dict[str, str]:
        """Return the annotations that Prometheus would give the alert of *record*, for other people's templates."""
        title, summary = SPECS[record.alert].headings(self.settings, self._values(record, instance))
        description = self._description_for(record, place)
        parts = (description.step, record.text(place), description.impact, description.closing)
        _, _, runbook = record.owner
        annotations = self._links(record, instance) | {
            "title": record.title or title,
            "summary": summary,
            "description": " ".join(filter(None, parts)),
            AFFECTED_JOBS: record.shared_incident.jobs if record.shared_incident else "",
        }
        if runbook:
            annotations["runbook_url"] = runbook
        return {name: text for name, text in annotations.items() if text}

    def severity(self, record: AlertRecord) -> str:
        """Return the severity that the job's owner has chosen, or else that of the alert."""
        rule = self.rules.get(record.alert)
        _, chosen, _ = record.owner
        return chosen or (rule.severity.value if rule else "")

    def team(self, record: AlertRecord) -> str:
        """Return the team that the job's owner has chosen, or else that of the alert."""
        rule = self.rules.get(record.alert)
        chosen, _, _ = record.owner
        return chosen or (rule.labels.get(TEAM, "") if rule else "")

    def labels(self, record: AlertRecord, instance: str, caused_by: Subject = ()) -> dict[str, str]:
        """Return the labels of the alert. As in Prometheus, an external label never replaces another one.

        *caused_by* is a job, or the servers that an alert about the region blames.
        """
        rule = self.rules.get(record.alert)
        of_record = {INCIDENT: record.incident, TOGETHER: record.together, ABOUT: record.about}
        if "agent" in record.definition.subject:
            of_record["datacenter"] = record.zone
        of_record[CAUSED_BY] = cause_label(record, caused_by)
        of_subject = {self._dialect.label(name): value for name, value in self._values(record, instance).items()}
        layers = (
            self.external_labels,
            of_subject,
            of_record,
            {"alertname": record.alert, "severity": rule.severity.value if rule else ""},
            rule.labels if rule else {},
            dict(zip(OWNER, record.owner, strict=True)),
        )
        return {name: value for layer in layers for name, value in layer.items() if name and value}

    def _values(self, record: AlertRecord, instance: str) -> dict[str, str]:
        """Return the labels that say what *record* is about, under our names."""
        alert = record.definition
        of_serve = {CLUSTER: self.cluster, REGION: self.region, INSTANCE: instance}
        values = (*(of_serve[name] for name in judges_of(alert)), *record.subject)
        return dict(zip(subject_of(alert), values, strict=True))

    def _links(self, record: AlertRecord, instance: str) -> dict[str, str]:
        if record.alert not in self.rules:
            return {}
        labels = self.labels(record, instance)
        return self.rules[record.alert].link_annotations(
            self.settings.links,
            self._dialect,
            frozenset(record_labels(record.definition)),
            lambda label: quote_plus(labels.get(label, ""), errors="replace"),
        )

    def _description_for(self, record: AlertRecord, place: Place) -> _Description:
        description = self._description(record.alert, place)
        if record.brief.remedy:
            return description._replace(step="")  # The record's text begins with the remedy.
        return description

    def _description_of(self, alert: str, place: Place) -> _Description:
        if alert not in BY_NAME:
            return _Description("", "", "")
        spec = SPECS[alert]
        for_seconds = self.rules[alert].hold_seconds if alert in self.rules else spec.hold_seconds
        parts = (*around_cause(spec.own_description(self.settings, for_seconds)), spec.closing)
        return _Description(*(with_place(" ".join(part.split()), place, place_word) for part in parts))


def cause_label(record: AlertRecord, caused_by: Subject) -> str:
    """Return the value of the label `caused_by`."""
    return ("/" if record.job else ",").join(caused_by)


def _name_in_lists(record: AlertRecord, instance: str) -> str:
    """A shared incident calls whole jobs down, and calls one over only when all its groups work."""
    if record.definition.is_own and instance and not record.subject:
        return f"serve {instance}"
    has_recovered_together = (
        bool(record.together) and record.definition is JOB_DOWN and record.ending is Ending.RECOVERED
    )
    return job_name(record.job) if has_recovered_together else name_of(record)


def _shown_place(settings: RuleSettings, cluster: str, region: str) -> str:
    """Return the cluster if several are watched, and the region if that cluster has several."""
    regions = {each.name for each in settings.regions if (each.cluster or settings.cluster) == cluster}
    names = (cluster if len(settings.clusters) > 1 else "", region if len(regions) > 1 else "")
    return "/".join(filter(None, names))


def _without_commands(text: str) -> str:
    """Backticks mark our commands, so a name or a quote must have none."""
    return text.replace("`", "'")
