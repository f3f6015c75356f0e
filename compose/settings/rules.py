"""The parts of outrider.yaml about rules: `rules`, `windows`, `labels`, `selectors`, `alert_labels`, `kubernetes`.

rules:
  NomadCommitSlow: {limit: 50ms, for: 5m, severity: critical, labels: {team: storage}}
  NomadVersionSkew: {enabled: false}
alert_labels: {team: platform}
labels: {cluster: nomad_cluster, region: ""}
selectors: {servers: 'job="nomad", tier="server"'}
"""

import re
from dataclasses import asdict
from difflib import get_close_matches
from functools import cache

from alert_rules.alerts import SPECS
from alert_rules.choices.backend import FAST_SECONDS
from alert_rules.choices.settings import SEVERITY_ALIASES, Choice, Severity, Times, Windows
from alert_rules.model.budget import rounded, window_seconds
from alert_rules.model.spec import AlertSpec, Number
from alert_rules.output.kubernetes import DEFAULT_NAME, Manifest
from alert_rules.queries.dialect import (
    ALERTMANAGER_ROLE,
    CLIENT_ROLE,
    CLUSTER,
    EXPORTER_ROLE,
    INSTANCE,
    PROMETHEUS_ROLE,
    REGION,
    SERVER_ROLE,
    SHIPPED_SELECTORS,
    matchers_of,
)
from alert_rules.queries.promql import is_selector
from compose.settings.yaml_reader import Section
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.thresholds import JobRules
from telemetry.catalogue.metric import Unit
from telemetry.scrape.duration import format_duration, parse_duration
from telemetry.shared.go_patterns import InvalidPattern, go_pattern

_SEVERITIES: dict[str, Severity] = {
    **{severity.value: severity for severity in Severity if severity is not Severity.NONE},
    **SEVERITY_ALIASES,
}
_LABEL = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*\Z")
_MILLISECONDS = 1_000.0
_ROLES = {
    "servers": SERVER_ROLE,
    "clients": CLIENT_ROLE,
    "exporters": EXPORTER_ROLE,
    "prometheus": PROMETHEUS_ROLE,
    "alertmanager": ALERTMANAGER_ROLE,
}


def windows_of(top: Section, times: Times) -> Windows:
    """Return the rules' range windows. Each must cover at least four scrapes."""
    shipped, least = Windows(), window_seconds(times)
    if times.gap_seconds or times.scrape_interval_seconds > FAST_SECONDS:
        shipped = Windows(**{name: max(seconds, rounded(least)) for name, seconds in asdict(shipped).items()})
    section = top.section("windows")
    if section is None:
        return shipped
    chosen = Windows(
        mean_seconds=section.seconds("mean", shipped.mean_seconds),
        recent_seconds=section.seconds("recent", shipped.recent_seconds),
        events_seconds=section.seconds("events", shipped.events_seconds),
        servers_seconds=section.seconds("servers", shipped.servers_seconds),
    )
    section.finish()
    gap = " and a gap in remote write" if times.gap_seconds else ""
    for name in ("mean", "recent", "events", "servers"):
        value = getattr(chosen, f"{name}_seconds")
        if value < least:
            raise section.error(
                name,
                f"is {format_duration(value)}; it must be at least {format_duration(least)}, so that the window covers"
                f" four scrapes{gap}",
            )
    return chosen


def manifest_of(top: Section) -> Manifest:
    """Return the name, namespace and labels of the PrometheusRule."""
    section = top.fields("kubernetes")
    manifest = Manifest(
        name=section.optional_text("name") or DEFAULT_NAME,
        namespace=section.optional_text("namespace") or "",
        labels=label_texts(section, "labels"),
    )
    section.finish()
    return manifest


def label_texts(top: Section, name: str) -> dict[str, str]:
    """Return any labels with their values, such as those of a Kubernetes object."""
    section = top.section(name)
    return {} if section is None else {label: section.text(label) for label in section.names()}


@cache
def _specs() -> dict[str, AlertSpec]:
    """Return the alerts by name. A file without `rules` never needs them, so commands skip their import."""
    return {spec.alert: spec for spec in SPECS}


def rule_choices(top: Section) -> dict[str, Choice]:
    """Return the overrides under `rules`, by alert. Raise SettingsError for an invalid alert, parameter or value."""
    section = top.fields("rules")
    choices = {}
    for name in section.names():
        if name not in _specs():
            near = get_close_matches(name, _specs(), n=1, cutoff=0.0)
            raise section.error(
                name, f"is not an alert; did you mean {near[0]!r}? `outrider alert list` shows all alerts"
            )
        chosen = section.fields(name)
        choices[name] = _choice(chosen, _specs()[name])
        chosen.finish()
    return choices


def job_rules(entry: Section, top: Section) -> JobRules:
    """Return the thresholds under `rules` in an *entry* of `jobs`. Raise SettingsError as `rule_choices` does."""
    section = entry.fields("rules")
    of_jobs = [name for name, alert in BY_NAME.items() if alert.is_of_job]
    rules: dict[tuple[str, str], float] = {}
    for name in section.names():
        if name not in of_jobs:
            near = get_close_matches(name, of_jobs, n=1, cutoff=0.0)
            remedy = "set it under `rules` at the top level" if name in _specs() else f"did you mean {near[0]!r}?"
            raise section.error(name, f"is not an alert that `outrider serve` decides for each job; {remedy}")
        chosen = section.fields(name)
        if chosen.has("severity"):
            raise chosen.error("severity", "cannot be set for one alert of a job; write it beside `rules`")
        if chosen.has("for"):
            rules[name, "for"] = chosen.duration("for")
        if chosen.has("enabled"):
            rules[name, "enabled"] = float(chosen.boolean("enabled", default=True))
            if rules[name, "enabled"] and not rule_choices(top).get(name, Choice()).enabled:
                raise chosen.error(
                    "enabled", "cannot turn on an alert that is off under `rules`; turn it off here instead"
                )
        numbers = (number for number in _specs()[name].numbers if chosen.has(number.name))
        rules |= {(name, number.name): _number(chosen, number) for number in numbers}
        chosen.finish()
    return tuple(rules.items())


def _choice(section: Section, spec: AlertSpec) -> Choice:
    severity = section.choice("severity", _SEVERITIES, spec.severity)
    hold = None
    if section.has("for"):
        hold = section.duration("for")
    numbers = {number.name: _number(section, number) for number in spec.numbers if section.has(number.name)}
    return Choice(
        enabled=section.boolean("enabled", default=True),
        severity=severity if severity is not spec.severity else None,
        hold_seconds=hold,
        numbers=numbers,
        labels=label_values(section, "labels"),
    )


def _number(section: Section, number: Number) -> float:
    text = section.text(number.name)
    value = _read(text, number)
    if value is None:
        raise section.error(number.name, f"is {text!r}; write {_EXAMPLES.get(number.unit, 'a number such as 3')}")
    if not number.least <= value <= number.most:
        raise section.error(
            number.name,
            f"is {text!r}; it must be between {number.shown(number.least)} and {number.shown(number.most)}",
        )
    return value


_EXAMPLES = {
    Unit.SECONDS: 'a duration such as "90s" or "14d"',
    Unit.MILLISECONDS: 'a duration such as "100ms", or the number of milliseconds',
    Unit.RATIO: 'a fraction such as 0.8 or "80%"',
}


def _read(text: str, number: Number) -> float | None:
    """Parse *text* in the unit of *number*; None if it is invalid."""
    try:
        match number.unit:
            case Unit.SECONDS:
                return parse_duration(text)
            case Unit.MILLISECONDS if not text[-1:].isdigit():
                return parse_duration(text) * _MILLISECONDS
            case Unit.RATIO if text.endswith("%"):
                return float(text[:-1]) / 100
            case _:
                return float(text)
    except ValueError:
        return None


def label_values(top: Section, name: str, *, is_external: bool = False) -> dict[str, str]:
    """Return labels with their values, such as `{team: platform}`. An external label never replaces one of ours."""
    section = top.fields(name)
    values = {}
    for label in section.names():
        _check_label(section, label, label)
        if label in _RESERVED and not is_external:
            raise section.error(label, "is a label that Outrider's rules already set; choose another name")
        values[label] = section.text(label)
    return values


_RESERVED = {"alertname", "alertstate", "severity", CLUSTER, REGION, INSTANCE}


def label_names(top: Section) -> dict[str, str]:
    """Return the custom names of the labels `cluster`, `region` and `instance`. "" means that targets omit the label."""
    section = top.fields("labels")
    names = {}
    for label in (CLUSTER, REGION, INSTANCE):
        if not section.has(label) and not section.is_null(label):
            continue
        name = section.raw_text(label)
        if name:
            _check_label(section, label, name)
        elif label == INSTANCE:
            raise section.error(
                label,
                "cannot be empty, because every Prometheus target has an instance label; write the name that your"
                " targets use for it",
            )
        names[label] = name
    section.finish()
    used = [name for name in names.values() if name]
    if len(set(used)) != len(used):
        raise top.error("labels", f"has a duplicate among the label names {', '.join(used)}; use each name only once")
    return names


def selectors(top: Section) -> dict[str, str]:
    """Return the matchers that pick each role out of all targets, by role."""
    chosen = dict(SHIPPED_SELECTORS)
    section = top.fields("selectors")
    for word, role in _ROLES.items():
        text = section.optional_text(word)
        if text is None:
            continue
        if not is_selector(text):
            raise section.error(
                word, f"""is {text!r}; write PromQL label matchers without the braces, such as 'job="nomad"'"""
            )
        try:
            for _, operator, value in matchers_of(text):
                if "~" in operator:
                    go_pattern(value)
        except InvalidPattern as error:
            raise section.error(word, f"is not valid: {error}") from None
        chosen[role] = text
    section.finish()
    return chosen


def _check_label(section: Section, field: str, name: str) -> None:
    if not _LABEL.match(name):
        raise section.error(field, f"is {name!r}; a label name may contain only letters, digits and underscores")
