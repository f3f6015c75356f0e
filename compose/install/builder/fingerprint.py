"""Marks an Alertmanager configuration with the settings that it was built from, so that `check` can tell an old one.

Alertmanager reports its configuration without secrets and templates, so that cannot be compared. The mark is a time
interval that no route uses.
"""

import hashlib
import json
import re
from collections.abc import Mapping
from typing import Any

from alert_rules.alertmanager.fragment import prefix_of
from alert_rules.choices.settings import RuleSettings

_PASSWORD = re.compile(r'"\w*password": "(?:[^"\\]|\\.)*"')
"""Left out: anybody can read the mark, and could test guesses against it."""


def fingerprint(settings: RuleSettings, parts: Mapping[str, Any], templates: str) -> str:
    """Return the mark for the *parts* and *templates* that *settings* give."""
    content = _PASSWORD.sub("", json.dumps(parts)) + templates
    return f"{prefix_of(settings)}built-{hashlib.sha256(content.encode()).hexdigest()[:8]}"


def marked(config: Mapping[str, Any], mark: str) -> dict[str, Any]:
    """Return *config*, a whole configuration or its parts, with *mark*."""
    return {**config, "time_intervals": [*config.get("time_intervals", []), {"name": mark, "time_intervals": []}]}
