"""What the owner of a job chooses for its alerts, as Prometheus' templates.

A record has the labels `team`, `severity` and `runbook` where the job's `meta` has them.
"""

from collections.abc import Mapping

from telemetry.catalogue import workload


def chosen_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return *labels* of a rule so that the word of the job's owner goes before them."""
    return {name: _owned(name, value) if name in workload.OWNER else value for name, value in labels.items()}


def chosen_runbook(address: str) -> str:
    """Return the address of the owner's page, or else *address*."""
    return _owned("runbook", address)


def _owned(name: str, value: str) -> str:
    return f"{{{{ with $labels.{name} }}}}{{{{ . }}}}{{{{ else }}}}{value}{{{{ end }}}}"
