"""The sentences with which the home page sums up one region for one visitor."""

from compose.serve.web.views import RegionView
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.causes import counted


def headline(view: RegionView) -> str:
    """Return the worst thing that the visitor may know, in one sentence. What is unknown never reads as well."""
    if view.status.quorum.is_leaderless:
        return "Nomad has no leader"
    if view.status.quorum.is_blocked:
        return "No server accepts new connections"
    if view.is_dark:
        return "No server answers"
    records = [record for row in view.open_rows for record in row.whole.records if not record.ended_at]
    pages = [record for record in records if record.alert == JOB_DOWN.name]
    down = {page.job for page in pages if not (view.works_again([page]) or view.is_recovering([page]))}
    if down:
        return f"{len(down)} of {counted(max(len(down), _job_count(view)), 'job')} {'is' if len(down) == 1 else 'are'} down"
    if view.open_rows:
        return f"{counted(len(view.open_rows), 'incident')} {'is' if len(view.open_rows) == 1 else 'are'} open"
    if not view.is_readable:
        return "The state of the jobs is hidden"
    if view.problems:
        return "Outrider cannot see everything"
    return f"No incident{'' if view.rights.is_management() else ' that you may read'} is open"


def servers_line(view: RegionView) -> str:
    """Return the state of the servers."""
    quorum = view.status.quorum
    answering = f"{len(quorum.servers) - len(quorum.gone)} of {len(quorum.servers)} answer."
    if quorum.tolerated is None:
        return f"{answering} {view.need or 'The leader is unknown.'}"
    return f"{answering} Leader: {view.status.leader or 'unknown'}. Failures tolerated: {quorum.tolerated}."


def clients_line(view: RegionView) -> str:
    """Return the state of the clients."""
    troubles = view.status.clients
    if view.clients is None or troubles is None:
        return "Unknown."
    ready = sum(client.status == "ready" for client in view.clients.values())
    named = [f"{name} {state}." for name, state in troubles[:2]]
    more = [f"{len(troubles) - len(named)} more."] if troubles[2:] else []
    return " ".join((f"{ready} of {len(view.clients)} are ready.", *named, *more))


def delivery_line(view: RegionView) -> str:
    """Return where the notifications go. The page shows the reasons for a failure elsewhere."""
    standalone = view.plan.standalone
    has_problems = bool(view.watched.delivery.problems())
    if standalone is None:
        return "Sending to Alertmanager fails." if has_problems else "Sent to Alertmanager."
    if not standalone.services:
        return "Nobody is notified."
    names = ", ".join(service.name for service in standalone.services)
    return f"Sent to {names}. {'Sending fails.' if has_problems else 'None has failed.'}"


def _job_count(view: RegionView) -> int:
    """Count the services and system jobs that the visitor may read."""
    workload = view.region_state.workload
    jobs = workload.long_running() if workload else []
    readable = view.rights.readable({namespace for namespace, _ in jobs})
    return sum(namespace in readable for namespace, _ in jobs)
