"""Alerting for Nomad: rules for Prometheus, a configuration for Alertmanager, and a runbook for each alert.

    alerts/        every alert with all that is known about it, one module a subject
    runbooks/      the page of each alert
    recording/     the series that several alerts and dashboards need
    alertmanager/  who is notified, and which alert silences which
    output/        what is written beside the rules: pages for people, the manifest for Kubernetes
    former/        the names of earlier releases

An `AlertSpec` (spec.py) and the operator's choices (settings.py) make an `AlertRule` (rule_types.py). `rule_set.py` puts
all of them into the groups of the rule file (groups.py), and `printing.py` lays out their expressions. `records.py` has the
one rule for the alerts that `outrider serve` decides.
"""

from alert_rules.former import FORMER_NAMES
from telemetry.former_names import keep_importable

keep_importable(__name__, FORMER_NAMES)
