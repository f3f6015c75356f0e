"""Alerting for Nomad: rules for Prometheus, a configuration for Alertmanager, and a runbook for each alert.

    alerts/        every alert with all that is known about it, one module a subject
    runbooks/      the page of each alert
    recording/     the series that several alerts and dashboards need
    alertmanager/  who is notified, and which alert silences which
    output/        what is written beside the rules: pages for people, the manifest for Kubernetes

An `AlertSpec` (spec.py) and the operator's choices (settings.py) make an `AlertRule` (rule_types.py). `rule_set.py` puts
all of them into the groups of the rule file (groups.py), and `printing.py` lays out their expressions.
"""

from telemetry.former_names import keep_importable

FORMER_NAMES = {
    "gossip": "alerts.gossip",
    "kubernetes": "output.kubernetes",
    "nodes": "alerts.clients",
    "quorum": "alerts.quorum",
    "raft": "alerts.raft",
    "receivers_page": "output.receivers_page",
    "recorded": "recording.series",
    "reference": "output.alerts_page",
    "render": "output.yaml_files",
    "rule": "rule_types",
    "rules": "rule_set",
    "scheduler": "alerts.scheduler",
    "trust": "alerts.agents",
    "watchers": "alerts.monitoring",
}
keep_importable(__name__, FORMER_NAMES)
