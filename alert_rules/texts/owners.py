"""Prometheus templates that apply a job owner's alert settings.

A record has the labels `team`, `severity` and `runbook` if the job's `meta` sets them.
"""

from collections.abc import Mapping

from telemetry.catalogue import workload


def chosen_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return a rule's *labels* as templates in which the job owner's values take precedence."""
    return {name: _owned(name, value) if name in workload.OWNER else value for name, value in labels.items()}


def chosen_runbook(address: str) -> str:
    """Return a template for the owner's runbook URL, with *address* as the default."""
    return _owned("runbook", address)


def _owned(name: str, value: str) -> str:
    return f"{{{{ with $labels.{name} }}}}{{{{ . }}}}{{{{ else }}}}{value}{{{{ end }}}}"
