"""Generated files in a form that a Nomad `template` block renders back to the file itself; pure.

Rules and notification texts contain `{{ }}` for Prometheus and Alertmanager. Nomad would run these as its own template
actions, fail, and kill the task.
"""

import re
from collections.abc import Mapping

from alert_rules.notifications.templates import TEMPLATES_FILE
from alert_rules.rule_set import NOMAD_FILE

FOLDER = "nomad-templates"
_NAMES = {NOMAD_FILE: "rules.yml", TEMPLATES_FILE: TEMPLATES_FILE, "alertmanager.yml": "alertmanager.yml"}
_OPENING = re.compile(r"[{$%]+\{[$%]*")
"""Matches `{{`, `${` or `%{` with all adjacent `{`, `$` and `%`. A leftover character could form a new delimiter."""


def literal(text: str) -> str:
    """Return a template that renders to *text* with the default delimiters.

    It has no `${` and no `%{` either, so it also passes through an HCL heredoc and Terraform's `templatefile`.
    """
    return _OPENING.sub(lambda run: '{{"' + run[0].replace("$", r"\x24").replace("%", r"\x25") + '"}}', text)


def nomad_templates(files: Mapping[str, str]) -> dict[str, str]:
    """Return the template for each of the generated *files* that contains `{{ }}`, by its name in the output folder."""
    return {f"{FOLDER}/{name}.tpl": literal(files[source]) for source, name in _NAMES.items() if source in files}
