"""Finds the family of a job with a generated name. Pure."""

import re

WILDCARD = "*"

_SEPARATOR = r"[-_.:+/]"
_UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_HASH = r"[0-9a-f]{8,}|(?=[a-f]*\d)[0-9a-f]{4,7}"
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
