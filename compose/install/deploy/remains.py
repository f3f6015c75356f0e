"""What `outrider deploy --destroy` leaves behind: open alerts at the receivers, and secrets on the clients."""

from collections.abc import Collection, Iterator, Sequence

from compose.alertmanager_api.firing import AlertSources
from compose.install.builder.job import FORGET
from compose.install.deploy.cluster import Body
from compose.settings.file import Settings
from telemetry.shared.address import watcher

_LISTED_MAX = 50


def open_alerts(settings: Settings) -> Iterator[str]:
    """Yield a warning for each alert that will get no "resolved", pages first."""
    # The default address may belong to any program.
    named = settings.description.alertmanagers if "alertmanager" in settings.named_watchers else ()
    problems = [] if named else ["the settings have no address of the job's Alertmanager"]
    login = settings.deploy.login.credentials()
    # Ask each copy: an Alertmanager that has just started does not have all alerts.
    answers = [AlertSources([watcher(each).url], login=login).read("", 0, problems.append) for each in named]
    if all(each is None for each in answers):
        yield f"Open pages will never resolve, so close them by hand. They cannot be listed: {'; '.join(problems)}"
    found = sorted({(not each.is_critical, each.name, each.summary) for alerts in answers for each in alerts or ()})
    for is_warning, name, summary in found[:_LISTED_MAX]:
        yield f"This {'warning' if is_warning else 'page'} will never resolve, so close it by hand. {name}: {summary}"
    if found[_LISTED_MAX:]:
        yield f"{len(found) - _LISTED_MAX} more alerts will never resolve. Alertmanager lists them."


def clients_with_secrets(allocations: Sequence[Body], with_volume: Collection[str]) -> set[str]:
    """Return the IDs of the clients that were not seen to delete the secrets. The newest of *allocations* is first.

    Only a client's last allocation counts, because it deletes the secrets of earlier ones when it starts.
    """
    last = {each["NodeID"]: (each.get("TaskStates") or {}).get(FORGET, {}) for each in reversed(allocations)}
    clean = {
        node
        for node, task in last.items()
        if any(each["Type"] == "Terminated" and not each.get("ExitCode") for each in task.get("Events") or ())
    }
    return {*last, *with_volume} - clean
