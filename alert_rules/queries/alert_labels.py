"""The labels of the alerts that `serve` decides."""

from alert_rules.queries.dialect import ABOUT, CLUSTER, INCIDENT, INSTANCE, REGION, TOGETHER
from telemetry.alerting.definition import AlertDefinition
from telemetry.catalogue.workload import OWNER


def judges_of(alert: AlertDefinition) -> tuple[str, ...]:
    """Return the labels that the processes which judge one record of *alert* have in common."""
    # Both processes see the same skipped jobs, so those are one alert for the region.
    return (CLUSTER, REGION, INSTANCE) if alert.is_own and not alert.subject else (CLUSTER, REGION)


def subject_of(alert: AlertDefinition) -> tuple[str, ...]:
    """Return the labels that say what a notification of *alert* is about."""
    renamed = {"job": "exported_job", "agent": "instance", "zone": "datacenter"}
    return (*judges_of(alert), *(renamed.get(name, name) for name in alert.subject))


def labels_of(alert: AlertDefinition) -> tuple[str, ...]:
    """Return the labels from `subject_of`, plus `datacenter` for routing alerts about an agent."""
    return (*subject_of(alert), *(("datacenter",) if "agent" in alert.subject else ()))


def record_labels(alert: AlertDefinition) -> tuple[str, ...]:
    """Return the labels that a record of `serve` gives to *alert*."""
    shared, owned = (TOGETHER, ABOUT) * alert.can_share, OWNER * ("job" in alert.subject)
    return (*labels_of(alert), INCIDENT, *shared, *owned)
