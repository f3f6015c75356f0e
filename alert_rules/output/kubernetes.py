"""The rules as a PrometheusRule resource for the Prometheus Operator.

Source: Prometheus Operator, API monitoring.coreos.com/v1; `keep_firing_for` needs Operator 0.66 or later.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

DEFAULT_NAME = "outrider-nomad"


@dataclass(frozen=True, slots=True, kw_only=True)
class Manifest:
    """The manifest's name and namespace, and the labels by which the Operator selects it."""

    name: str = DEFAULT_NAME
    namespace: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)


def prometheus_rule(groups: Sequence[Mapping[str, Any]], manifest: Manifest) -> dict[str, Any]:
    """Return the manifest with the rule *groups*."""
    metadata: dict[str, Any] = {"name": manifest.name}
    if manifest.namespace:
        metadata["namespace"] = manifest.namespace
    metadata["labels"] = {"app.kubernetes.io/name": "outrider", **manifest.labels}
    return {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": metadata,
        "spec": {"groups": groups},
    }
