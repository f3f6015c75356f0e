"""Evaluates the servers' elections, logs, versions and gossip, for an installation without Prometheus. Pure."""

from collections.abc import Collection, Iterator, Mapping

from telemetry.alerting import alerts
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import Ending, listed
from telemetry.alerting.results import Clear, Finding, Result, Results
from telemetry.alerting.store import AlertStore
from telemetry.nomad.bodies import OwnView
from telemetry.shared.durations import duration_in_words

Views = Mapping[str, OwnView]
"""What the servers that answer say about themselves, by name."""


class Elections:
    """Remembers when each Raft term was first seen with a leader."""

    def __init__(self) -> None:
        self._seen_at: dict[int, float] = {}

    def evaluate(self, views: Views, now: float, *, limit: float, window_seconds: float) -> list[Result]:
        """Evaluate NomadLeaderFlapping.

        A term can pass unseen, or without a winner. So only the seen leaders count towards the alert, and all terms
        count against its end.
        """
        term = max((view.term for view in views.values() if view.leads or view.leader_address), default=0)
        if not term:
            return []
        self._seen_at.setdefault(term, now)
        old = [each for each, at in self._seen_at.items() if now - at >= window_seconds]
        for each in old[:-1]:
            del self._seen_at[each]
        elections = len(self._seen_at) - 1
        if elections > limit:
            return [
                Finding(text=f"There were {elections} leader elections within {duration_in_words(window_seconds)}.")
            ]
        return [Clear()] if old and term - old[-1] <= limit else []


def of_servers(views: Views, servers: Collection[str], alert_store: AlertStore) -> Results:
    """Evaluate the alerts that need no memory. *servers* are all that are watched."""
    is_complete = views.keys() >= set(servers)
    return {
        alerts.FOLLOWER_LAGGING: [*_removed(alerts.FOLLOWER_LAGGING, servers, alert_store), *_lags(views, alert_store)],
        alerts.LOG_GROWING: [*_removed(alerts.LOG_GROWING, servers, alert_store), *_logs(views, alert_store)],
        alerts.VERSION_SKEW: _differences(
            {name: view.version for name, view in views.items()},
            "{} on {}",
            "The versions are",
            is_complete=is_complete,
        ),
        alerts.MEMBERS_DISAGREE: _differences(
            {name: str(view.members["alive"]) for name, view in views.items()},
            "{} for {}",
            "The number of live members is",
            is_complete=is_complete,
        ),
    }


def _removed(alert: AlertDefinition, servers: Collection[str], alert_store: AlertStore) -> list[Result]:
    return [Clear(subject, Ending.REMOVED) for subject in alert_store.open(alert) if subject[0] not in servers]


def _lags(views: Views, alert_store: AlertStore) -> Iterator[Result]:
    limit = alert_store.thresholds.number(alerts.FOLLOWER_LAGGING, "entries")
    committed = max((view.commit_index for view in views.values() if view.leads), default=0)
    for name, view in views.items() if committed else ():
        lag = committed - view.last_index
        text = f"It is {lag:,} Raft entries behind the leader."
        yield Finding((name,), text, zone=view.datacenter) if lag > limit else Clear((name,))


def _logs(views: Views, alert_store: AlertStore) -> Iterator[Result]:
    limit = alert_store.thresholds.number(alerts.LOG_GROWING, "entries")
    for name, view in views.items():
        text = f"It has written {view.log_entries:,} Raft entries without a snapshot."
        yield Finding((name,), text, zone=view.datacenter) if view.log_entries > limit else Clear((name,))


def _differences(values: Mapping[str, str], part: str, start: str, *, is_complete: bool) -> list[Result]:
    """Return a finding if the servers report different *values*. They agree only if every server has reported one."""
    distinct = sorted(set(values.values()) - {""})
    if len(distinct) <= 1:
        return [Clear()] if is_complete and all(values.values()) else []
    parts = (part.format(value, listed(name for name in values if values[name] == value)) for value in distinct)
    return [Finding(text=f"{start} {'; '.join(parts)}.")]
