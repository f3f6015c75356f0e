"""What the owner of a job chose about its alerts, in the job's `meta`, over the defaults of outrider.yaml. Pure."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from fnmatch import fnmatchcase
from typing import Any
from urllib.parse import quote

from telemetry.scrape.duration import parse_duration

PREFIX = "outrider_"
DOWN_AFTER_SECONDS = 30.0
"""A task that ends once runs again within it: Nomad waits 15 s, and up to a quarter more, before it restarts one."""
DOWN_AFTER_SECONDS_MAX = 86_400.0
LETTERS_MAX = 200
SEVERITIES = {"critical": "critical", "warning": "warning", "info": "info", "page": "critical", "ticket": "warning"}
_NOT_IN_URL = re.compile(r'[ "<>\\`{|}]')
"""Characters that a URL must percent-encode. In a notification they would end the link and begin other mark-up."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Owner:
    """What was chosen; an empty text leaves what the alert says. *alerts* tells whether there are any."""

    team: str = ""
    severity: str = ""
    runbook: str = ""
    down_after_seconds: float = DOWN_AFTER_SECONDS
    alerts: bool = True

    @property
    def labels(self) -> tuple[str, str, str]:
        """What its series carry, in the order of the catalogue."""
        return self.team, self.severity, self.runbook


@dataclass(frozen=True, slots=True, kw_only=True)
class Default:
    """What holds for jobs whose namespace and name match these patterns, such as "shop-*"."""

    namespace: str = "*"
    job: str = "*"
    settings: Mapping[str, str]

    def holds_for(self, namespace: str, job: str) -> bool:
        """Say whether it is about that job."""
        return fnmatchcase(namespace, self.namespace) and fnmatchcase(job, self.job)


def owner_of(namespace: str, job: str, meta: Mapping[str, str], defaults: tuple[Default, ...] = ()) -> Owner:
    """Return what was chosen for a job: by the defaults that match it, later ones first, and by its own *meta* above all.

    A value that cannot be understood changes nothing.
    """
    owner = Owner()
    for default in defaults:
        if default.holds_for(namespace, job):
            owner, _ = _with(owner, default.settings)
    chosen = {name.removeprefix(PREFIX): value for name, value in meta.items() if name.startswith(PREFIX)}
    return _with(owner, chosen)[0]


def problems(meta: Mapping[str, str]) -> list[str]:
    """Return what is wrong with the settings in a job's *meta*, each as a phrase that says what to write."""
    chosen = {name.removeprefix(PREFIX): value for name, value in meta.items() if name.startswith(PREFIX)}
    return [f"{PREFIX}{problem}" for problem in _with(Owner(), chosen)[1]]


def _with(owner: Owner, chosen: Mapping[str, str]) -> tuple[Owner, list[str]]:
    """Return *owner* with what *chosen* sets, and what of it cannot be."""
    wrong: list[str] = []
    for name, value in chosen.items():
        problem = problem_of(name, value)
        if problem:
            wrong.append(f"{name} {problem}")
        else:
            owner = replace(owner, **_understood(name, value.strip()))
    return owner, wrong


def problem_of(name: str, value: str) -> str:
    """Return what is wrong with *value* for the setting *name*, and what to write; nothing for a good one."""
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
        case "alerts":
            if value.lower() not in {"on", "off"}:
                raise ValueError('write "on" or "off"')
            return {"alerts": value.lower() == "on"}
        case "runbook":
            if not value.startswith(("http://", "https://")) or len(value) > LETTERS_MAX or not value.isprintable():
                raise ValueError("write the URL of a page")
            return {"runbook": _NOT_IN_URL.sub(lambda found: quote(found[0]), value)}
        case _:
            raise ValueError(f"there is no such setting; there are {', '.join(SETTINGS)}")


SETTINGS = tuple(field.name.removesuffix("_seconds") for field in fields(Owner))
"""What may be chosen, by its name behind the prefix."""
