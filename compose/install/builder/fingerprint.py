"""Adds a settings fingerprint to an Alertmanager configuration, so that `check` can detect an outdated one.

Alertmanager reports its configuration without secrets and templates, so a direct comparison is impossible. The
fingerprint is the name of an unused time interval.
"""

import hashlib
import json
import re
from collections.abc import Mapping
from typing import Any

from alert_rules.choices.settings import RuleSettings
from alert_rules.notifications.fragment import prefix_of

_PASSWORD = re.compile(r'"\w*password": "(?:[^"\\]|\\.)*"')
"""Passwords are not hashed: anybody can read the fingerprint, and could test guesses against it."""


def fingerprint(settings: RuleSettings, parts: Mapping[str, Any], templates: str) -> str:
    """Return the fingerprint of the *parts* and *templates* built from *settings*."""
    content = _PASSWORD.sub("", json.dumps(parts)) + templates
    return f"{prefix_of(settings)}built-{hashlib.sha256(content.encode()).hexdigest()[:8]}"


def marked(config: Mapping[str, Any], mark: str) -> dict[str, Any]:
    """Return *config*, a whole configuration or its parts, with *mark*."""
    return {**config, "time_intervals": [*config.get("time_intervals", []), {"name": mark, "time_intervals": []}]}
