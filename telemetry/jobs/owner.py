"""A job's alert settings: its `meta` applied on top of the defaults in outrider.yaml. Pure."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any
from urllib.parse import quote

import msgspec
from msgspec.structs import replace

from telemetry.alerting.alerts import RUN_FAILED
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.thresholds import INFO, JobRules
from telemetry.jobs import expectations
from telemetry.jobs.expectations import ONE_SERVING, MinServing
from telemetry.jobs.policies.durations import DOWN_AFTER_SECONDS
from telemetry.nomad.masking import masked_setting, public_url
from telemetry.scrape.duration import parse_duration

PREFIX = "outrider_"
DOWN_AFTER_SECONDS_MAX = 86_400.0
LETTERS_MAX = 200
DEPENDENCIES_MAX = 50
STREAK_MAX = 50
NO_FAMILY = "none"
SEVERITIES = {"critical": "critical", "warning": "warning", "info": "info", "page": "critical", "ticket": "warning"}
_LIST_ITEM = r"""[^\s,;"'\[\]]+"""
_NOT_IN_URL = re.compile(r'[ "<>\\`{|}]')
"""Characters that a URL must percent-encode. In a notification they would end the link and begin other mark-up."""


class Owner(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A job's alert settings. An empty string keeps the alert's default. *alerts* turns the job's alerts on or off."""

    team: str = ""
    severity: str = ""
    runbook: str = ""
    down_after_seconds: float = DOWN_AFTER_SECONDS
    alerts: bool = True
    max_runtime_seconds: float = 0.0
    """How long a batch run may take. With 0, the limit follows from the usual duration."""
    depends_on: tuple[str, ...] = ()
    """The jobs and services that it needs, apart from those that its job file names."""
    family: str = ""
    """The family of a one-off job, or `NO_FAMILY`. Without either, its ID decides."""
    min_serving: MinServing = ONE_SERVING
    succeeds_within_seconds: float = 0.0
    """How recently a batch job must have succeeded, or 0."""
    each: str = ""
    """The key of a dispatch's `meta` whose values are judged separately."""
    retired: tuple[str, ...] = ()
    """The values of that key for which no run is expected any more."""
    target_percent: float = 0.0
    """The availability that each calendar month must reach, or 0."""
    quotes_stderr: bool = False
    rules: JobRules = ()
    is_opted_in: bool = False
    """Whether the job's `meta` turns on the alerts that the defaults turn off."""

    def has_alert(self, alert: AlertDefinition) -> bool:
        """Return False if all its alerts are turned off, or *alert* is for this job."""
        return self.alerts and bool(dict(self.rules).get((alert.name, "enabled"), True))

    @property
    def notifies(self) -> bool:
        """Whether its alerts reach anybody."""
        return self.alerts and self.severity != INFO

    @property
    def labels(self) -> tuple[str, str, str]:
        """The owner's label values, in catalogue order."""
        return self.team, self.severity, self.runbook


NO_OWNER = Owner()
"""The settings of a job that has none. All such jobs share the object."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Default:
    """Default settings for jobs whose namespace and name match these patterns, such as "shop-*"."""

    namespace: str = "*"
    job: str = "*"
    settings: Mapping[str, str]
    rules: JobRules = ()

    @property
    def quotes_stderr(self) -> bool:
        """Whether it lets messages quote the stderr of its jobs."""
        return _with(NO_OWNER, self.settings)[0].quotes_stderr

    @property
    def expects_a_success(self) -> bool:
        """Whether it gives one job, which it names without a wildcard, a time within which that must succeed."""
        return "succeeds_within" in self.settings and not set(self.job) & set("*?[")

    def holds_for(self, namespace: str, job: str) -> bool:
        """Return whether this default applies to the job."""
        return fnmatchcase(namespace, self.namespace) and fnmatchcase(job, self.job)


def owner_of(namespace: str, job: str, meta: Mapping[str, str], defaults: tuple[Default, ...] = ()) -> Owner:
    """Return a job's alert settings. Later *defaults* override earlier ones, and *meta* overrides them all.

    Invalid values are ignored.
    """
    owner = NO_OWNER
    for default in defaults:
        if default.holds_for(namespace, job):
            owner, _ = _with(replace(owner, rules=owner.rules + default.rules), default.settings)
    own, _ = _with(owner, _chosen_in(meta))
    if own.quotes_stderr and not owner.quotes_stderr:
        own = replace(own, quotes_stderr=False)
    return replace(own, is_opted_in=True) if own.alerts and not owner.alerts else own


def problems(meta: Mapping[str, str]) -> list[str]:
    """Return a message with a fix for each invalid setting in a job's *meta*."""
    owner, wrong = _with(NO_OWNER, _chosen_in(meta))
    if owner.quotes_stderr:
        wrong.append("quote_stderr is ignored: only outrider.yaml can turn it on, because logs hold secrets")
    return [f"{PREFIX}{problem}" for problem in wrong]


def public_setting(name: str, value: str) -> str:
    """Return the *value* of the setting *name* without credentials. It reaches messages, metrics and the state."""
    if name not in SETTINGS:
        return masked_setting(f"Meta[{name}]", value)
    if "://" in value:
        return public_url(value)
    return masked_setting(name, value) if name == "runbook" else value


def _chosen_in(meta: Mapping[str, str]) -> dict[str, str]:
    return {name.removeprefix(PREFIX): value for name, value in meta.items() if name.startswith(PREFIX)}


def _with(owner: Owner, chosen: Mapping[str, str]) -> tuple[Owner, list[str]]:
    """Return *owner* with *chosen* applied, and a message for each invalid setting."""
    wrong: list[str] = []
    for name, value in chosen.items():
        problem = problem_of(name, value)
        if problem:
            wrong.append(f"{name} {problem}")
        else:
            changes = _understood(name, value.strip())
            owner = replace(owner, **changes | {"rules": owner.rules + changes.get("rules", ())})
    return owner, wrong


def problem_of(name: str, value: str) -> str:
    """Return why *value* is invalid for the setting *name* and how to fix it, or "" if it is valid."""
    try:
        _understood(name, value.strip())
    except ValueError as error:
        return f"is {value[:LETTERS_MAX]!r}: {error}"
    return ""


def _understood(name: str, value: str) -> dict[str, Any]:
    """Return the field that *name* sets; raise ValueError with what to write instead."""
    match name:
        case "team" if value and len(value) <= LETTERS_MAX and value.isprintable():
            return {"team": value}
        case "team":
            raise ValueError("write the name of a team")
        case "severity":
            if value.lower() not in SEVERITIES:
                raise ValueError("write critical, warning or info")
            return {"severity": SEVERITIES[value.lower()]}
        case "down_after":
            seconds = parse_duration(value)
            if not 0 < seconds <= DOWN_AFTER_SECONDS_MAX:
                raise ValueError('write a duration up to a day, such as "2m"')
            return {"down_after_seconds": seconds}
        case "max_runtime":
            if (seconds := parse_duration(value)) <= 0:
                raise ValueError('write a duration, such as "2h"')
            return {"max_runtime_seconds": seconds}
        case "alerts":
            if value.lower() not in {"on", "off"}:
                raise ValueError('write "on" or "off"')
            return {"alerts": value.lower() == "on"}
        case "runbook":
            if not value.startswith(("http://", "https://")) or len(value) > LETTERS_MAX or not value.isprintable():
                raise ValueError("write the URL of a page")
            return {"runbook": _NOT_IN_URL.sub(lambda found: quote(found[0]), value)}
        case "depends_on":
            return {"depends_on": _names_in(value)}
        case "quote_stderr":
            if value.lower() not in {"on", "off", "true", "false"}:
                raise ValueError('write "on" or "off"')
            return {"quotes_stderr": value.lower() in {"on", "true"}}
        case "family":
            return {"family": _family_in(value)}
        case "streak":
            return {"rules": (((RUN_FAILED.name, "streak"), _streak_in(value)),)}
        case "min_serving":
            return {"min_serving": expectations.min_serving_in(value)}
        case "succeeds_within":
            return {"succeeds_within_seconds": expectations.success_seconds_in(value)}
        case "each":
            return {"each": expectations.meta_key_in(value)}
        case "retired":
            return {"retired": tuple(re.findall(_LIST_ITEM, value))}
        case "target":
            return {"target_percent": expectations.target_in(value)}
        case _:
            raise ValueError(f"this key is unknown, so use one of {', '.join(PREFIX + each for each in SETTINGS)}")


def _names_in(value: str) -> tuple[str, ...]:
    """`meta` has only strings, so people write a list with commas, with spaces, or with `jsonencode`."""
    names = tuple(re.findall(_LIST_ITEM, value))
    if len(names) > DEPENDENCIES_MAX or any(len(name) > LETTERS_MAX for name in names):
        raise ValueError(f'write up to {DEPENDENCIES_MAX} jobs or services, such as "postgres, cache/redis"')
    return names


def _family_in(value: str) -> str:
    if not value or len(value) > LETTERS_MAX or not value.isprintable():
        raise ValueError(f'write a name such as "build-*", or "{NO_FAMILY}" to keep the job out of a family')
    return NO_FAMILY if value.lower() in {NO_FAMILY, "off", "false", "no"} else value


def _streak_in(value: str) -> float:
    if not (re.fullmatch(r"[0-9]{1,3}", value) and 1 <= int(value) <= STREAK_MAX):
        raise ValueError(f"write a number of runs from 1 to {STREAK_MAX}")
    return float(value)


SETTINGS = (
    "team",
    "severity",
    "runbook",
    "down_after",
    "alerts",
    "max_runtime",
    "depends_on",
    "family",
    "streak",
    "quote_stderr",
    *expectations.KEYS,
    "retired",
)
"""The names of the settings, without `PREFIX`."""
