"""Finds the scrape jobs in an operator's prometheus.yml that already supply targets to the rules; pure.

The file shows the labels of static targets and those that relabelling sets to a constant. Other labels are unknown.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

import yaml

from alert_rules.queries.dialect import CLIENT_ROLE, CLUSTER, INSTANCE, SERVER_ROLE, holds, matchers_of
from compose.settings.file import Settings
from compose.settings.yaml_lists import as_written, items_at, node_at, text_at
from telemetry.scrape.description import DiscoveryMode

_NOMADS_PATH = "/v1/metrics"


@dataclass(frozen=True, slots=True)
class TheirJob:
    """One entry of `scrape_configs`."""

    node: yaml.Node

    @property
    def name(self) -> str:
        """Its `job_name`."""
        return text_at(self.node, "job_name")

    @property
    def targets(self) -> set[str]:
        """The addresses under `static_configs`."""
        return {text_at(each) for group in items_at(self.node, "static_configs") for each in items_at(group, "targets")}

    @property
    def scrapes_nomad(self) -> bool:
        """Whether the job scrapes Nomad's metrics path."""
        paths = (text_at(self.node, "metrics_path"), *self.values("__metrics_path__"))
        return any(path and path.partition("?")[0].rstrip("/").endswith(_NOMADS_PATH) for path in paths)

    def values(self, label: str) -> set[str | None]:
        """Return the possible values of *label* on the job's targets. None means a value that the file does not show."""
        default = self.name if label == "job" else ""
        found: set[str | None] = {
            text_at(group, "labels", label) or default for group in items_at(self.node, "static_configs")
        }
        if any(name.endswith("_sd_configs") for name in as_written(self.node)):
            is_labelled = node_at(self.node, "file_sd_configs") or node_at(self.node, "http_sd_configs")
            found |= {default, None} if is_labelled and label != "job" else {default}
        for rule in items_at(self.node, "relabel_configs"):
            action, replacement = text_at(rule, "action").lower() or "replace", text_at(rule, "replacement") or "$1"
            is_set = text_at(rule, "target_label") == label
            if is_set and action == "replace" and "$" not in replacement.replace("$$", ""):
                constant = replacement.replace("$$", "$")
                found = found | {constant} if items_at(rule, "source_labels") else {constant}
            elif is_set or (action == "labelmap" and label != "job"):
                found.add(None)
        return found


def selected(jobs: Sequence[TheirJob], role: str, settings: Settings) -> list[TheirJob]:
    """Return the *jobs* whose targets the rules select for *role*: agent, exporter, Prometheus or Alertmanager."""
    dialect = settings.rules.dialect
    matchers = matchers_of(dialect.selectors.get(role, f'role="{role}"'))
    matchers = [each for each in matchers if each[0] != dialect.label(INSTANCE)]
    if role not in {"prometheus", "alertmanager"} and dialect.label(CLUSTER):
        matchers.append((dialect.label(CLUSTER), "=~", "|".join(map(re.escape, settings.rules.clusters))))
    is_agent = role in {SERVER_ROLE, CLIENT_ROLE}
    # If `discovery` is not static, the operator wants our jobs to find the agents.
    takes_unknown = is_agent and settings.description.discovery is DiscoveryMode.STATIC

    def is_met(job: TheirJob, label: str, operator: str, pattern: str) -> bool:
        values = job.values(label)
        return any(takes_unknown if value is None else holds(operator, pattern, value) for value in values)

    return [job for job in jobs if job.scrapes_nomad == is_agent and all(is_met(job, *each) for each in matchers)]
