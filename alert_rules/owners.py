"""What the owner of a job says about its alerts, and what else is known of it: labels and texts as Prometheus' templates.

The exporter gives series of trouble the labels `team`, `severity` and `runbook` where a job's `meta` has them.
"""

from collections.abc import Mapping

from alert_rules.dialect import CLUSTER, REGION, Dialect
from telemetry.catalogue import exporter, workload
from telemetry.catalogue.metric import Metric

REASON = "{{ reason }}"
"""Stands in a description for the task that failed last and why, a sentence of its own; for nothing where none did."""

VOLUMES = "{{ volumes }}"
"""Stands for the volumes that a CSI plugin took with it, a sentence of its own; for nothing where there are none."""

RUN = "{{ run }}"
"""Stands for the last failed run of a batch job and the command for its logs; a parent job has no logs."""

_DETAILS: dict[str, tuple[Metric, tuple[str, ...], str]] = {
    REASON: (
        workload.FAILURES,
        (CLUSTER, REGION, "namespace", "exported_job", "task_group"),
        "Task {{ .Labels.task }} failed last: {{ .Labels.reason }}.",
    ),
    RUN: (
        workload.RUNS_FAILED,
        (CLUSTER, REGION, "namespace", "exported_job"),
        (
            "Last failure: {{ .Labels.reason }} in group {{ .Labels.task_group }}."
            " `nomad alloc logs -stderr -namespace {{ .Labels.namespace }} -job {{ .Labels.run }}` shows its logs."
        ),
    ),
    VOLUMES: (
        exporter.CSI_VOLUMES_UNSCHEDULABLE,
        (CLUSTER, REGION, "plugin"),
        "Unusable volumes: {{ .Value }}, such as {{ .Labels.volume }} in namespace {{ .Labels.namespace }}.",
    ),
}
"""What a sentence asks for: the series, the labels that it shares with the alert, and what is said of the first."""


def chosen_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return *labels* of a rule so that the word of the job's owner goes before them."""
    return {name: _owned(name, value) if name in workload.OWNER else value for name, value in labels.items()}


def chosen_runbook(address: str) -> str:
    """Return the address of the owner's page, or else *address*."""
    return _owned("runbook", address)


def with_details(text: str, dialect: Dialect) -> str:
    """Return *text* with `REASON`, `RUN` and `VOLUMES` as the templates that ask for them."""
    for word, (metric, labels, said) in _DETAILS.items():
        names = dialect.grouping(labels)
        matchers = ", ".join(f"{name}=%q" for name in names)
        values = "".join(f" $labels.{name}" for name in names)
        query = f'printf "topk(1, {metric.name}{{{matchers}}})"{values}'
        text = text.replace(word, f"{{{{ range query ({query}) }}}}{said}{{{{ end }}}}")
    return text


def _owned(name: str, value: str) -> str:
    return f"{{{{ with $labels.{name} }}}}{{{{ . }}}}{{{{ else }}}}{value}{{{{ end }}}}"
