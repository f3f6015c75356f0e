"""Which incidents Alertmanager puts into one message, if it has the routes of `alert_rules/alertmanager`. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Mapping

from alert_rules.alertmanager.routes import JOB_LABELS, TEAM
from alert_rules.choices.settings import Severity
from alert_rules.queries.dialect import ABOUT, AUDIENCE, INCIDENT
from compose.serve.incidents.incident import Incident
from telemetry.alerting.alerts import JOB_DOWN


class AlertGroups:
    """The *incidents* of one moment. A shared incident is alone in its group."""

    def __init__(self, incidents: Iterable[Incident]) -> None:
        self._groups = defaultdict[tuple[str, ...], list[Incident]](list)
        for incident in incidents:
            if incident.posts and not incident.shared:
                self._groups[group_of(incident.posts[-1].labels)].append(incident)

    def others(self, incident: Incident) -> list[Incident]:
        """Return the other incidents in the group of *incident*, also those that have just ended."""
        if incident.shared or not incident.posts:
            return []
        return [other for other in self._groups[group_of(incident.posts[-1].labels)] if other is not incident]

    def answered_with(self, incident: Incident) -> list[Incident]:
        """Return *incident* and the open ones that a person sees as the same, such as the other groups of its job."""
        firing = (other for other in self.others(incident) if any(post.is_firing for post in other.posts))
        return [incident, *(other for other in firing if _owner_of(other) == _owner_of(incident))]


def group_of(labels: Mapping[str, str]) -> tuple[str, ...]:
    """Return what all alerts in the widest group of this alert have in common. It is in no shared incident."""
    is_warning = labels.get("severity") == Severity.WARNING.value and labels.get("alertname") != JOB_DOWN.name
    names = ["alertname", AUDIENCE]
    if labels.get("exported_job") and (labels.get(ABOUT) or not is_warning):
        names += (*JOB_LABELS, INCIDENT, ABOUT)
    return tuple(labels.get(name, "") for name in names)


def _owner_of(incident: Incident) -> list[str]:
    return [incident.posts[-1].labels.get(name, "") for name in (*JOB_LABELS, TEAM, "severity")]
