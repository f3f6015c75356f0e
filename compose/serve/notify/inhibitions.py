"""Which members an alert about a worse fault inhibits, as in the rules for Alertmanager. Pure."""

from collections import defaultdict
from collections.abc import Iterable

from alert_rules.alerts import BY_NAME as SPECS
from compose.serve.incidents.incident import Incident, Member


class Inhibitions:
    """The alerts that fire in *incidents* at one moment."""

    def __init__(self, incidents: Iterable[Incident]) -> None:
        self.firing: set[str] = set()
        self._paging = defaultdict[str, set[str]](set)
        for incident in incidents:
            for member in incident.members.values():
                if not member.has_left:
                    self.firing.add(member.record.alert)
                    if member.is_page:
                        self._paging[member.record.alert].add(incident.key)

    def hide(self, member: Member) -> bool:
        """Return whether *member* is inhibited."""
        return not self.firing.isdisjoint(inhibitors_of(member))

    def hold_end(self, incident: Incident, member: Member) -> bool:
        """Return whether the page of another incident inhibits *member*. Its end must not arrive during that page."""
        return any(self._paging[alert] - {incident.key} for alert in inhibitors_of(member))


def inhibitors_of(member: Member) -> tuple[str, ...]:
    """Return the alerts that inhibit that of *member*."""
    spec = SPECS.get(member.record.alert)
    return spec.silenced_by if spec else ()
