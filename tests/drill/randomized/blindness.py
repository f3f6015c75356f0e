"""Predicts when a plan blinds Outrider, and keeps that time within its share."""

from collections.abc import Iterable, Sequence

from tests.drill.judge.allowances import RECOVERY
from tests.drill.judge.spans import Span, Spans
from tests.drill.randomized.record import NO_QUORUM, WITH_LEADER, Kind, Step
from tests.drill.randomized.scenes import BACK_SECONDS
from tests.drill.randomized.truth import REPOSTED

BLIND_SHARE = 1 / 3
_ELECTION = 6.0
_START = 3.0
"""Usual times in the drill's cluster: an election, and the start of a program."""
_ELECTING = {Kind.LEADER_KILLED, Kind.MACHINE_LOST, Kind.ZONE_LOST}
_HIDING = {Kind.TOKEN_REVOKED, Kind.TOKEN_STRIPPED, Kind.SERVERS_HIDDEN, Kind.MONITORING_CUT, Kind.PACKET_LOSS}
_STOPPING_SERVE = {Kind.EXPORTER_KILLED, Kind.EXPORTER_RESTARTED, Kind.MONITORING_RESTARTED}


def predicted(steps: Iterable[Step]) -> Spans:
    """Return when the judge will count Outrider as blind."""
    return Spans(span for step in steps for span in _blind_spans(step))


def within_share(steps: Sequence[Step], seconds: float) -> list[Step]:
    """Return *steps* without the last ones that would blind a drill of *seconds* for more than its share."""
    kept = list(steps)
    while predicted(kept).seconds > BLIND_SHARE * seconds:
        kept.remove(max(filter(_blind_spans, kept), key=lambda step: step.at))
    return kept


def _blind_spans(step: Step) -> list[Span]:
    end = step.at + step.seconds
    if step.kind is Kind.QUORUM_LOST_TWICE:
        back = end + _ELECTION + _START
        again = back + BACK_SECONDS
        return [(step.at, back + RECOVERY), (again, again + step.seconds + _ELECTION + RECOVERY)]
    if step.kind in NO_QUORUM:
        until = end + _ELECTION + RECOVERY
    elif step.kind in _ELECTING or step.part == WITH_LEADER:
        until = step.at + _ELECTION + RECOVERY
    elif step.kind in _HIDING:
        until = end + RECOVERY
    elif step.kind in _STOPPING_SERVE:
        until = end + _START + RECOVERY
    elif step.kind in {Kind.DELIVERY_CUT, Kind.RECEIVER_REFUSES, Kind.ALERTMANAGER_RESTARTED}:
        until = end + REPOSTED
    else:
        return []
    return [(step.at, until)]
