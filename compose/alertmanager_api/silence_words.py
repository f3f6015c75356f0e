"""Says in words what a silence in Alertmanager covers, and whether it affects a region. Pure.

A silence stores only matchers, and anybody can edit them. So it has the kind of a silence that `maintenance.py` plans
only if it has exactly those matchers. Any other silence is `OTHER`, and its words name every further matcher.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import Enum

from alert_rules.alerts import BY_NAME, SPECS, monitoring
from alert_rules.choices.settings import Severity
from alert_rules.notifications import WATCHDOG
from alert_rules.queries.dialect import (
    ABOUT,
    CAUSED_BY,
    CLUSTER,
    HELD_BACK_BY,
    INCIDENT,
    INSTANCE,
    REGION,
    TOGETHER,
)
from alert_rules.queries.matchers import alternatives
from compose.alertmanager_api.api import Matcher, Silence
from compose.alertmanager_api.job_patterns import pattern_in, unescaped
from compose.alertmanager_api.maintenance import AT_RISK, silenceable_alerts
from compose.settings.file import Settings
from telemetry.alerting.alerts import OUTAGE
from telemetry.scrape.description import AgentRole, Target

ACKNOWLEDGED_BY, QUIET_BY = "Acknowledged by ", "Quiet for 1 hour, by "
"""The start of the comment of a silence that is a person's answer to an incident."""

_ALERTNAME, _SEVERITY, _NAMESPACE, _JOB, _GROUP = "alertname", "severity", "namespace", "exported_job", "task_group"
_JOB_DOWN = "NomadJobDown"
_OUR_NAME = re.compile(r"(Nomad|Outrider)\w+")
_SHARE_OF_ALERTS = 0.75
"""A planned silence lists at least this share of today's alerts. Releases and settings add and remove a few."""
_ALTERNATIVE = re.compile(r"(?:\\.|[^\\|])+", re.DOTALL)
_EVERY_REGION = " in every region"
_ALTERNATIVES_SHOWN = 3
_VALUE_LETTERS_MAX = 80
_VARYING_LABELS = frozenset(
    {_NAMESPACE, _JOB, _GROUP, ABOUT, CAUSED_BY, HELD_BACK_BY, INCIDENT, TOGETHER}
    | {"client", "datacenter", "plugin", "role", "server", "team"}
)
"""Labels whose values differ between our alerts, besides the instance."""


class CoverageKind(Enum):
    """The silences that `outrider silence` adds, and all others."""

    JOB = "job"
    CAUSED = "caused"
    AGENT = "agent"
    RISK = "risk"
    REGION = "region"
    OTHER = "other"


@dataclass(frozen=True, slots=True, kw_only=True)
class Coverage:
    """What a silence covers. Its *words* name the cluster and region only where the settings leave a doubt."""

    kind: CoverageKind
    subject: tuple[str, ...] = ()
    """The namespace and the job's ID or pattern for JOB and CAUSED. The agent's name for AGENT and RISK."""
    is_pattern: bool = False
    words: str


@dataclass(frozen=True, slots=True)
class _Reading:
    """The coverage that the matchers of some *labels* give, before the place and the other matchers are read."""

    coverage: Coverage
    labels: tuple[str, ...]
    names_region: bool = False


_ByLabel = Mapping[str, Matcher]


def coverage_of(silence: Silence, settings: Settings) -> Coverage:
    """Return what *silence* covers."""
    matchers = {matcher.name: matcher for matcher in silence.matchers}
    is_answer = silence.comment.startswith((ACKNOWLEDGED_BY, QUIET_BY))
    if is_answer and (words := _several_jobs(matchers)):
        return _other(words + _place_words(_place_of(matchers, settings), settings, names_region=False))
    has_repeated_label = len(matchers) < len(silence.matchers)
    reading = None if has_repeated_label else _reading_of(matchers, settings)
    if reading is None:
        return _other(_matcher_words(silence.matchers))
    place = _place_of(matchers, settings)
    read = {*reading.labels, *(settings.rules.dialect.label(name) for name in place)}
    further = [matcher for matcher in silence.matchers if matcher.name not in read]
    words = reading.coverage.words + _place_words(place, settings, names_region=reading.names_region)
    if reading.coverage.kind is CoverageKind.OTHER:
        if is_answer:
            # Its further matchers only keep it to the alerts that the person has seen.
            return _other(words)
        further = [matcher for matcher in further if not _is_implied(matcher, matchers, settings)]
    everywhere = _missing_place_words(matchers, settings, reading)
    if further:
        return _other(f"{words}{everywhere}, only with {_matcher_words(further)}")
    # `plan_unlisted` does not know the region of its agent.
    is_unlisted = reading.coverage.kind is CoverageKind.AGENT and everywhere == _EVERY_REGION
    if everywhere and not is_unlisted:
        return _other(words + everywhere)
    return replace(reading.coverage, words=words + everywhere)


def affects(silence: Silence, settings: Settings, cluster: str, region: str) -> bool:
    """Return whether *silence* can match any of Outrider's alerts about *region* of *cluster*."""
    label = settings.rules.dialect.label
    values = {name: {value} for name, value in _fixed_labels(settings).items()}
    values[label(CLUSTER)] = {cluster}
    values[label(REGION)] = {region}
    values[_ALERTNAME] = {spec.alert for spec in SPECS} - {WATCHDOG}
    values[_SEVERITY] = {severity.value for severity in Severity}
    for name, possible in values.items():
        of_label = [matcher for matcher in silence.matchers if matcher.name == name]
        if not any(_all_hold(of_label, value) for value in possible):
            return False
    of_name = [matcher for matcher in silence.matchers if matcher.name == _ALERTNAME]
    if not _all_hold(of_name, "AlertOfAnotherProgram"):
        # It names alerts of ours, and these can have any label that the operator gives to the targets.
        return True
    known = {*values, *_VARYING_LABELS, label(INSTANCE)}
    return _all_hold((matcher for matcher in silence.matchers if matcher.name not in known), "")


def _reading_of(matchers: _ByLabel, settings: Settings) -> _Reading | None:
    alert = _value_of(matchers, _ALERTNAME)
    if alert == AT_RISK and (risk := _risk(matchers)):
        return risk
    if _OUR_NAME.fullmatch(alert):
        return _one_alert(alert, matchers, settings)
    if _ALERTNAME not in matchers:
        incident = _value_of(matchers, INCIDENT)
        return _Reading(_other(f"incident {incident}"), (INCIDENT,)) if incident else None
    alerts = frozenset(_literals_in(matchers[_ALERTNAME]))
    if not _are_planned(alerts, silenceable_alerts(settings.rules)):
        return None
    return _job(matchers) or _caused(matchers) or _agent(matchers, settings) or _region(matchers, settings)


def _are_planned(alerts: frozenset[str], planned: set[str]) -> bool:
    """Return whether *alerts* is the list of a planned silence, of this release or an earlier one."""
    if not all(map(_OUR_NAME.fullmatch, alerts)) or not alerts.isdisjoint(OUTAGE):
        return False
    if _JOB_DOWN in planned and _JOB_DOWN not in alerts:
        return False
    expected = planned - monitoring.NAMES
    return len(alerts & expected) >= _SHARE_OF_ALERTS * len(expected)


def _job(matchers: _ByLabel) -> _Reading | None:
    namespace = _value_of(matchers, _NAMESPACE)
    job = _value_of(matchers, _JOB)
    pattern = pattern_in(_regex_of(matchers, _JOB))
    if not namespace or not (job or pattern):
        return None
    words = f"jobs {namespace}/{pattern}" if pattern else f"job {namespace}/{job}"
    coverage = Coverage(
        kind=CoverageKind.JOB, subject=(namespace, job or pattern), is_pattern=bool(pattern), words=words
    )
    return _Reading(coverage, (_ALERTNAME, _NAMESPACE, _JOB))


def _caused(matchers: _ByLabel) -> _Reading | None:
    regex = _regex_of(matchers, CAUSED_BY) or alternatives([_value_of(matchers, CAUSED_BY)])
    namespace_regex, _, job_regex = regex.partition("/")
    namespace = _literal_in(namespace_regex)
    job = _literal_in(job_regex)
    pattern = pattern_in(job_regex)
    if not namespace or not (job or pattern):
        return None
    coverage = Coverage(
        kind=CoverageKind.CAUSED,
        subject=(namespace, job or pattern),
        is_pattern=bool(pattern),
        words=f"the outages that {namespace}/{job or pattern} causes",
    )
    return _Reading(coverage, (_ALERTNAME, CAUSED_BY))


def _agent(matchers: _ByLabel, settings: Settings) -> _Reading | None:
    instance = settings.rules.dialect.label(INSTANCE)
    names = _literals_in(matchers[instance]) if instance in matchers else []
    if not names:
        return None
    name, *others = names
    addresses = {target.address for _, target in _agents_named(name, matchers, settings)}
    if not addresses and ":" not in name:
        # The settings do not list the agent, so only its form shows that the second value is an address.
        addresses = {other for other in others[:1] if ":" in other}
    if not addresses.issuperset(others):
        return None
    coverage = Coverage(kind=CoverageKind.AGENT, subject=(name,), words=_agent_words(name, matchers, settings))
    return _Reading(coverage, (_ALERTNAME, instance))


def _risk(matchers: _ByLabel) -> _Reading | None:
    regex = _regex_of(matchers, CAUSED_BY)
    server = _literal_in(regex.removesuffix("|"))
    if not server or regex != f"{alternatives([server])}|":
        return None
    words = f"the risk to the quorum from server {server}"
    return _Reading(Coverage(kind=CoverageKind.RISK, subject=(server,), words=words), (_ALERTNAME, CAUSED_BY))


def _region(matchers: _ByLabel, settings: Settings) -> _Reading | None:
    if matchers.get(_SEVERITY) != Matcher(_SEVERITY, "critical", is_equal=False):
        return None
    label = settings.rules.dialect.label(REGION)
    region = _value_of(matchers, label) if label else settings.description.regions[0].name
    if not region:
        return None
    coverage = Coverage(kind=CoverageKind.REGION, words=f"the warnings of region {region}")
    return _Reading(coverage, (_ALERTNAME, _SEVERITY), names_region=True)


def _one_alert(alert: str, matchers: _ByLabel, settings: Settings) -> _Reading:
    """Read the silence of a "Silence" link or of an acknowledgement."""
    namespace = _value_of(matchers, _NAMESPACE)
    job = _value_of(matchers, _JOB)
    if namespace and job:
        words = f"{alert} of job {namespace}/{job}"
        group = _value_of(matchers, _GROUP)
        if not group:
            return _Reading(_other(words), (_ALERTNAME, _NAMESPACE, _JOB))
        if group != job:
            words += f" (group {group})"
        return _Reading(_other(words), (_ALERTNAME, _NAMESPACE, _JOB, _GROUP))
    for label in ("server", "client", "plugin"):
        if name := _value_of(matchers, label):
            return _Reading(_other(f"{alert} of {label} {name}"), (_ALERTNAME, label))
    instance = settings.rules.dialect.label(INSTANCE)
    if name := _value_of(matchers, instance):
        return _Reading(_other(f"{alert} of {_agent_words(name, matchers, settings)}"), (_ALERTNAME, instance))
    if region := _place_of(matchers, settings).get(REGION):
        return _Reading(_other(f"{alert} of region {region}"), (_ALERTNAME,), names_region=True)
    return _Reading(_other(alert), (_ALERTNAME,))


def _several_jobs(matchers: _ByLabel) -> str:
    """Return the words for the answer to a shared incident, or "" if it names fewer than two jobs or alerts."""

    def values(label: str) -> list[str]:
        matcher = matchers.get(label, Matcher(label, ""))
        # An empty alternative stands for the alerts without the label.
        return _literals_in(replace(matcher, value=matcher.value.removeprefix("|")) if matcher.is_regex else matcher)

    alerts, namespaces, jobs = values(_ALERTNAME), values(_NAMESPACE), values(_JOB)
    if not alerts or not jobs or len(alerts) == len(jobs) == 1:
        return ""
    prefix = f"{namespaces[0]}/" if len(namespaces) == 1 else ""
    names = ", ".join(prefix + job for job in jobs[:_ALTERNATIVES_SHOWN])
    more = f" and {len(jobs) - _ALTERNATIVES_SHOWN} more" if len(jobs) > _ALTERNATIVES_SHOWN else ""
    return f"{' and '.join(alerts)} of {'jobs' if len(jobs) > 1 else 'job'} {names}{more}"


def _agents_named(name: str, matchers: _ByLabel, settings: Settings) -> list[tuple[AgentRole, Target]]:
    """Return the agents with this name in the place that *matchers* select, servers first."""
    place = _place_of(matchers, settings)
    found = []
    for region in settings.description.regions:
        here = {CLUSTER: region.cluster or settings.cluster, REGION: region.name}
        if not place.items() <= here.items():
            continue
        for role in (AgentRole.SERVER, AgentRole.CLIENT):
            found += [(role, target) for target in region.scraped(role) if target.name == name]
    return found


def _agent_words(name: str, matchers: _ByLabel, settings: Settings) -> str:
    roles = [role for role, _ in _agents_named(name, matchers, settings)]
    if not roles:
        return f"instance {name}"
    return f"server {name}" if roles[0] is AgentRole.SERVER else f"client {name}"


def _place_of(matchers: _ByLabel, settings: Settings) -> dict[str, str]:
    """Return the cluster and the region that *matchers* select, under our label names."""
    place = {name: _value_of(matchers, settings.rules.dialect.label(name)) for name in (CLUSTER, REGION)}
    return {name: value for name, value in place.items() if value}


def _place_words(place: Mapping[str, str], settings: Settings, *, names_region: bool) -> str:
    """Name the region and the cluster, unless they are the only ones in the settings."""
    words = ""
    regions = {region.name for region in settings.description.regions}
    if REGION in place and not names_region and regions != {place[REGION]}:
        words += f" in region {place[REGION]}"
    if CLUSTER in place and set(settings.description.clusters) != {place[CLUSTER]}:
        words += f" of cluster {place[CLUSTER]}"
    return words


def _missing_place_words(matchers: _ByLabel, settings: Settings, reading: _Reading) -> str:
    """Say that a silence is wider than its words, because it has no matcher for the cluster or the region."""
    if reading.labels == (INCIDENT,):
        return ""  # The label of a shared incident is unique.
    label = settings.rules.dialect.label
    if label(CLUSTER) and label(CLUSTER) not in matchers:
        return " in every cluster"
    if label(REGION) and label(REGION) not in matchers:
        return _EVERY_REGION
    return ""


def _is_implied(matcher: Matcher, matchers: _ByLabel, settings: Settings) -> bool:
    """Return whether *matcher* only repeats a label that the named alert has anyway."""
    implied = _fixed_labels(settings)
    alert = _value_of(matchers, _ALERTNAME)
    if alert and matcher.name == _SEVERITY and alert in BY_NAME:
        implied[_SEVERITY] = BY_NAME[alert].severity_in(settings.rules).value
    return matcher.name in implied and matcher == Matcher(matcher.name, implied[matcher.name])


def _fixed_labels(settings: Settings) -> dict[str, str]:
    """Return the labels that all our alerts have, without those that an alert can replace."""
    labels = {**settings.description.external_labels, **settings.rules.alert_labels}
    return {name: value for name, value in labels.items() if name not in _VARYING_LABELS}


def _other(words: str) -> Coverage:
    return Coverage(kind=CoverageKind.OTHER, words=words)


def _value_of(matchers: _ByLabel, label: str) -> str:
    """Return the value that *label* must equal; empty if it has no such matcher."""
    matcher = matchers.get(label)
    return matcher.value if matcher and matcher.sign == "=" else ""


def _regex_of(matchers: _ByLabel, label: str) -> str:
    """Return the expression that *label* must match; empty if it has no such matcher."""
    matcher = matchers.get(label)
    return matcher.value if matcher and matcher.sign == "=~" else ""


def _literal_in(regex: str) -> str:
    """Return the only text that *regex* matches; empty if it is more than an escaped text."""
    text = unescaped(regex)
    return text if alternatives([text]) == regex else ""


def _literals_in(matcher: Matcher) -> list[str]:
    """Return the values that *matcher* selects; empty if it is more than a list of values."""
    if not matcher.is_equal or not matcher.value:
        return []
    if not matcher.is_regex:
        return [matcher.value]
    values = [unescaped(alternative) for alternative in _ALTERNATIVE.findall(matcher.value)]
    return values if alternatives(values) == matcher.value else []


def _all_hold(matchers: Iterable[Matcher], value: str) -> bool:
    return all(matcher.holds(value) for matcher in matchers)


def _matcher_words(matchers: Iterable[Matcher]) -> str:
    """Return *matchers* on one line, with long values shortened."""
    return ", ".join(map(_shortened, matchers))


def _shortened(matcher: Matcher) -> str:
    values = _literals_in(replace(matcher, is_equal=True))
    if len(values) > _ALTERNATIVES_SHOWN:
        verb = "is" if matcher.is_equal else "is not"
        return f"{matcher.name} {verb} one of {len(values)} ({values[0]}, {values[1]}, …)"
    if len(matcher.value) > _VALUE_LETTERS_MAX:
        return str(replace(matcher, value=matcher.value[:_VALUE_LETTERS_MAX] + "…"))
    return str(matcher)
