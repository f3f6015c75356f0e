"""Alertmanager versions, which determine the settings that a configuration may use."""

import re
from dataclasses import dataclass

_VERSION = re.compile(r"v?(\d+)\.(\d+)(?:\.\d+)?\Z")


@dataclass(frozen=True, slots=True, order=True)
class AlertmanagerVersion:
    """A major and minor version. Patch releases add no settings."""

    major: int
    minor: int

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}"


OLDEST = AlertmanagerVersion(0, 25)
"""The version in Debian 12. All later versions accept a configuration generated for it."""


def parse_version(text: str) -> AlertmanagerVersion:
    """Parse a version such as "0.25" or "v0.33.1". Raises ValueError."""
    found = _VERSION.match(text)
    if found is None:
        raise ValueError(f"{text!r} is not a version of Alertmanager")
    return AlertmanagerVersion(int(found[1]), int(found[2]))
