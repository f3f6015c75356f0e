"""Names the open alerts whose group a new Alertmanager configuration replaces.

A pager knows an open incident by the group key: the matchers on the route's path, and the values of `group_by`.
Alertmanager sends no "resolved" for a group that a reload has removed.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from alert_rules.choices.settings import Severity
from compose.alertmanager_api.addresses import alertmanager_urls
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers, ListedAlert
from compose.alertmanager_api.conditions import Condition
from compose.alertmanager_api.grouping import Fingerprint, fingerprint_of, grouping_in
from compose.alertmanager_api.notified import conditions_of_section
from compose.settings.file import Settings
from compose.settings.yaml_loader import load_values

_LISTED_MAX = 50


class _GroupKey(NamedTuple):
    receiver: str
    path: tuple[frozenset[Condition], ...]
    labels: Fingerprint


class _Keys:
    """The group keys of one configuration. Raises ValueError if it cannot be read."""

    def __init__(self, config: str) -> None:
        self._grouping = grouping_in(config)
        if not self._grouping.is_known:
            raise ValueError("Alertmanager's configuration cannot be read")
        self._root = load_values(config)["route"]

    def of(self, labels: Mapping[str, str]) -> set[_GroupKey]:
        """Return the keys of the groups that notify somebody of an alert."""
        groups = self._grouping.groups_of(fingerprint_of(labels))
        return {_GroupKey(group.receiver, tuple(self._path(group.route)), group.labels) for group in groups}

    def _path(self, place: Iterable[int]) -> Iterator[frozenset[Condition]]:
        route = self._root
        for number in place:
            route = route["routes"][number]
            yield frozenset(conditions_of_section(route))


class _LostEnd(NamedTuple):
    """An alert whose "resolved" will not reach *receivers* in the group that they know. Pages sort first."""

    is_warning: bool
    name: str
    summary: str
    receivers: str


def regrouping_warnings(settings: Settings, config: str) -> Iterator[str]:
    """Yield a warning for each open alert that loses a group when the running Alertmanagers load *config*."""
    lost: set[_LostEnd] = set()
    for url in alertmanager_urls(settings):
        api = Alertmanagers([url], settings.alertmanager_login.credentials())
        try:
            lost.update(_lost_ends(api.alerts_named("(Nomad|Outrider).*"), api.process().config.original, config))
        except (AlertmanagerError, ValueError) as error:
            yield f"Cannot tell whether an open page changes its group, and so never resolves: {error}"
    for alert in sorted(lost)[:_LISTED_MAX]:
        yield (
            f"This open {'warning' if alert.is_warning else 'page'} leaves its group at {alert.receivers}, and can be"
            f" sent again. Close the first notification by hand. {alert.name}: {alert.summary}"
        )
    if len(lost) > _LISTED_MAX:
        yield f"{len(lost) - _LISTED_MAX} more open alerts leave their groups. Alertmanager lists the open alerts."


def _lost_ends(alerts: Iterable[ListedAlert], loaded: str, config: str) -> Iterator[_LostEnd]:
    before, after = _Keys(loaded), _Keys(config)
    for alert in alerts:
        receivers = {key.receiver for key in before.of(alert.labels) - after.of(alert.labels)}
        if receivers and not alert.status.inhibited_by:
            yield _LostEnd(
                is_warning=alert.labels.get("severity") != Severity.CRITICAL.value,
                name=alert.labels["alertname"],
                summary=" ".join(alert.annotations.get("summary", "").split()),
                receivers=", ".join(sorted(receivers)),
            )
