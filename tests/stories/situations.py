"""Counts the situations that the stories really meet. An event that changes nothing for a person counts for nothing."""

from collections import Counter

from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN
from tests.stories.events import Kind, Setup
from tests.stories.observer import Fact
from tests.stories.people import UNDONE
from tests.stories.record import OPERATORS
from tests.stories.routes import is_own_route
from tests.telemetry.recovery.installations import TEAM

_DURING_A_PAGE = {
    "restart": Kind.SERVE_STOPS,
    "crash": Kind.SERVE_CRASHES,
    "lost state": Kind.STATE_LOST,
    "full state disk": Kind.DISK_FULL,
    "wrong clock": Kind.CLOCK_WRONG,
    "denied token": Kind.TOKEN_DENIED,
    "cut from Nomad": Kind.CUT_FROM_NOMAD,
    "cut from Alertmanager": Kind.CUT_FROM_ALERTMANAGER,
    "cut between two serve processes": Kind.PEERS_SPLIT,
    "stopped Alertmanager": Kind.ALERTMANAGER_STOPS,
    "crash of Alertmanager": Kind.ALERTMANAGER_CRASHES,
    "failing service": Kind.SERVICE_FAILS,
    "lost quorum": Fact.NO_QUORUM,
    "silence": Kind.SILENCE_JOB,
    "silence by hand": Kind.SILENCE_BY_HAND,
    "quiet hour": Fact.QUIET,
    "client that reports late": Fact.ON_SLOW_CLIENT,
    "dead client": Fact.ON_DEAD_CLIENT,
    "client that is cut off": Fact.ON_CUT_CLIENT,
    "dozen of lost clients": Fact.DOZEN_MARKED,
}
_NORMAL_WORK = {
    "slow deployment": Kind.UPDATE,
    "canary": Kind.CANARY,
    "drain": Kind.DRAIN,
    "scale-out": Kind.SCALE_OUT,
    "restart by a template": Kind.TEMPLATE_RESTARTS,
    "job with a generated name": Kind.BUILD,
    "preview that is purged": Kind.PREVIEW,
    "dispatched run": Kind.DISPATCH,
}


def situations_of(verdict):
    """Return how often each situation occurs in a story. Those that do not occur have 0."""
    record = verdict.record
    incidents, when, answers = verdict.judges[OPERATORS].incidents, record.when, record.answers
    mentions = [mention for incident in incidents for mention in incident.mentions if mention.subject.topic == JOB_DOWN]
    paging = Spans((mention.first.at, mention.closed) for mention in mentions)
    shared = [incident for incident in incidents if incident.first.is_shared and len(incident.mentions) > 1]
    updates = [each for incident in shared for each in incident.notifications[1:] if not each.is_end]
    jobs = [truth for truth in verdict.truths[OPERATORS].subjects if truth.subject.topic == JOB_DOWN]
    relapses = [(truth, outage) for truth in jobs for outage in truth.certain[1:]]
    kinds = Counter(event.kind for event in verdict.plan.events)
    return {
        "story": 1,
        "story with two serve processes": int(verdict.plan.setup is Setup.TWO_SERVES),
        "step of less than a second": record.short_steps,
        "message": len(verdict.texts),
        "message to a team": len(record.received[TEAM]),
        "message through a user's own route": len(record.received[TEAM]) * is_own_route(verdict.plan, TEAM),
        "message with the fall-back of Prometheus": sum(
            any(alert.get("decided_by") for alert in message.alerts) for message in record.received[OPERATORS]
        ),
        "outage that goes on through the calm period": sum(duty.outage.end >= record.end for duty in verdict.duties()),
        "shared incident": len(shared),
        "update in which one job recovers before the others": sum(bool(each.over and each.down) for each in updates),
        "incident of a job and its dependants": sum("that need" in incident.first.title for incident in shared),
        "page about too few instances": sum("of at least" in text for _, text in verdict.texts),
        "relapse": len(relapses),
        "relapse while Outrider is blind": sum(truth.obstacles.blind.has(outage.start) for truth, outage in relapses),
        "paged job that is stopped on purpose": sum(
            "not fixed" in text or "not recovered" in text for _, text in verdict.texts
        ),
        "warning about a failed run": sum("has a failed run" in text for _, text in verdict.texts),
        "acknowledgement with --notify": 0 if record.has_alertmanager else answers[Kind.ACKNOWLEDGE],
        "acknowledgement through Alertmanager": answers[Kind.ACKNOWLEDGE] if record.has_alertmanager else 0,
        UNDONE: answers[UNDONE],
        "silence of a server": answers[Kind.SILENCE_SERVER],
        **{f"{name} during a page": _overlaps(when(fact), paging) for name, fact in _DURING_A_PAGE.items()},
        **{name: kinds[kind] for name, kind in _NORMAL_WORK.items()},
    }


def _overlaps(spans, others):
    return sum(bool(others.within(start, end)) for start, end in spans)
