"""Finds the routes that put unrelated pages into one group; pure.

A pager has one incident for each group. The end of one page can close it while another page still fires.
"""

from collections.abc import Iterator, Mapping, Sequence

from alert_rules.notifications.routes import JOB_LABELS, TEAM
from alert_rules.queries.dialect import ABOUT, INCIDENT, TOGETHER
from compose.alertmanager_api.grouping import Grouping, fingerprint_of
from compose.alertmanager_api.notified import Routing
from telemetry.alerting.alerts import JOB_DOWN

_JOB = {"alertname": JOB_DOWN.name, "namespace": "default", "exported_job": "one"}
_SHARED = {TOGETHER: "yes", ABOUT: "one"}


def mixing_receivers(grouping: Grouping, routing: Routing, regions: Sequence[Mapping[str, str]]) -> dict[str, str]:
    """Map each receiver with such a route to what its groups mix. *regions* has the labels of a page in each region."""
    mixed: dict[str, str] = {}
    for region in regions:
        for owner in _owners(routing):
            page = {**region, **_JOB, **owner}
            pairs = [
                (page, {"exported_job": "other"}, "different jobs"),
                (page, {"namespace": "other"}, "different jobs"),
                (page, {INCIDENT: "2"}, "different incidents"),
                (page | _SHARED, {ABOUT: "other", "exported_job": "other"}, "different incidents"),
                *((page, {**other, **_JOB, **owner}, "different regions") for other in regions if other != region),
            ]
            for labels, difference, what in pairs:
                others = grouping.groups_of(fingerprint_of(labels | difference))
                for group in grouping.groups_of(fingerprint_of(labels)):
                    if group in others:
                        mixed.setdefault(group.receiver, f"the pages of {what}")
                    elif group.takes_foreign_alerts:
                        mixed.setdefault(group.receiver, "pages and other alerts")
    return mixed


def _owners(routing: Routing) -> Iterator[dict[str, str]]:
    """Yield the labels of a job without a route, and of one for each team, namespace and job that a route names."""
    named = (each for each in routing.conditions() if each.name in {TEAM, *JOB_LABELS} and each.sign in {"=", "=~"})
    owners = dict.fromkeys((each.name, value.strip("^()$")) for each in named for value in each.value.split("|"))
    yield {}
    yield from ({name: value} for name, value in owners if value)
