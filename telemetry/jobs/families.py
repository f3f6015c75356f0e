"""Names the family of a one-off job, such as build-* for build-3fa91c07. Pure."""

import re
from collections.abc import Mapping
from typing import NamedTuple

from telemetry.alerting.alerts import RUN_FAILED
from telemetry.alerting.causes import JobKey
from telemetry.alerting.thresholds import Thresholds
from telemetry.jobs.owner import NO_FAMILY, Default, owner_of
from telemetry.shared.durations import short_duration

WILDCARD = "*"

_SEPARATOR = r"[-_.:+/]"
_UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_NUMBERED_NAME = r"[a-f]{1,5}\d{1,5}(?![^\W_])"
"""A short word and a number, such as db01. People write such names."""
_HASH = rf"[0-9a-f]{{8,}}|(?=[a-f]*\d)(?:[0-9a-f]{{7}}|(?!{_NUMBERED_NAME})[0-9a-f]{{4,6}})"
_NUMBER_OR_TIME = r"\d+(?:t\d+)?z?"
_PART = rf"(?:{_UUID}|{_HASH}|{_NUMBER_OR_TIME})(?![^\W_])"
_GENERATED = re.compile(rf"(?<![^\W_]){_PART}(?:{_SEPARATOR}{_PART})*|(?<=[a-z])\d{{4,}}(?![^\W_])", re.IGNORECASE)
_GENERATED_LETTERS_MIN = 3
"""People number their jobs by hand too, as in export-1 and export-2."""


def pattern_of(job_id: str) -> str | None:
    """Return *job_id* with `*` for its numbers, hashes, UUIDs and times. None if it has none, or nothing else."""

    def masked(found: re.Match[str]) -> str:
        return WILDCARD if len(found[0]) >= _GENERATED_LETTERS_MIN else found[0]

    pattern = _GENERATED.sub(masked, job_id)
    has_stem = any(letter.isalpha() for letter in pattern)
    return pattern if has_stem and pattern != job_id else None


def generated_parts(job_id: str) -> list[str]:
    """Return the numbers, hashes, UUIDs and times in *job_id*."""
    found = (each[0] for each in _GENERATED.finditer(job_id))
    parts = (part for text in found for part in re.findall(rf"{_UUID}|[^\W_]+", text, re.IGNORECASE))
    return [part for part in parts if len(part) >= _GENERATED_LETTERS_MIN]


class FamilySettings(NamedTuple):
    """The parts of outrider.yaml that decide the family of a job."""

    defaults: tuple[Default, ...] = ()
    thresholds: Thresholds = Thresholds()

    def is_stated(self, key: JobKey, meta: Mapping[str, str]) -> bool:
        """Return whether a setting names the job's family, so that its ID does not decide."""
        return bool(owner_of(*key, meta, self.defaults).family)

    def family_of(self, key: JobKey, kind: str, meta: Mapping[str, str]) -> str:
        """Return the name of the family of a one-off job, or "" if it has none.

        The jobs of a family have one type and the same settings. What differs from the usual follows the pattern.
        """
        namespace, job_id = key
        owner = owner_of(namespace, job_id, meta, self.defaults)
        is_named = any(default.expects_a_success and default.holds_for(*key) for default in self.defaults)
        if owner.family == NO_FAMILY or is_named:
            return ""
        if owner.family:
            pattern: str | None = owner.family if WILDCARD in owner.family else f"{owner.family}-{WILDCARD}"
        else:
            # Each job that pages keeps its own page.
            pattern = None if self.thresholds.is_page(RUN_FAILED, owner.severity) else pattern_of(job_id)
        if pattern is None:
            return ""
        usual = owner_of(namespace, pattern, {}, self.defaults)
        differences = (
            kind if kind != "batch" else "",
            (owner.team or "no team") if owner.team != usual.team else "",
            (owner.severity or "usual severity") if owner.severity != usual.severity else "",
            f"alerts {'on' if owner.alerts else 'off'}" if owner.alerts != usual.alerts else "",
            short_duration(owner.max_runtime_seconds) if owner.max_runtime_seconds != usual.max_runtime_seconds else "",
        )
        return f"{pattern} ({', '.join(filter(None, differences))})" if any(differences) else pattern
