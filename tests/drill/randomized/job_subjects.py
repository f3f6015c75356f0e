"""Gives the judge the truth about each task group, with the promise of NomadJobDown."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from tests.drill.judge.allowances import STEADY, Terms, of_job
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN, Obstacles, Outage, SubjectTruth
from tests.drill.randomized import terms
from tests.drill.randomized.message_texts import is_about
from tests.drill.randomized.pager_alerts import PagerAlert
from tests.drill.randomized.record import Record
from tests.drill.randomized.truth import GroupTruth, Sight, promised


def of_group(record: Record, sight: Sight, truth: GroupTruth, alerts: Sequence[PagerAlert]) -> SubjectTruth:
    """Return the group's outages and obstacles."""
    return SubjectTruth(
        subject=truth.subject,
        terms=_terms(record, truth, alerts),
        certain=truth.certain,
        possible=[part for outage in truth.possible for part in _with_alerts_on(outage, truth.alerts_off)],
        unresolvable=truth.unresolvable,
        released=truth.released,
        obstacles=Obstacles(
            blind=truth.undecided,
            undelivered=sight.undelivered,
            muted=truth.undecided,
        ),
    )


def _terms(record: Record, truth: GroupTruth, alerts: Sequence[PagerAlert]) -> Terms:
    promise = of_job(promised(JOB_DOWN))
    if not _is_called_flapping(record, truth, alerts):
        promise = replace(promise, flapping=0.0)
    return terms.on_stack(promise, record)


def _is_called_flapping(record: Record, truth: GroupTruth, alerts: Sequence[PagerAlert]) -> bool:
    """A page may stay open for a relapse only if it says so. A team can get its page before the pager does."""
    titled = (message for message in record.messages if "flapping" in message.title)
    if any(is_about(message, truth.job.key, in_title=True) for message in titled):
        return True
    return any(alert.is_flapping for alert in alerts if alert.subject == truth.subject)


def _with_alerts_on(outage: Outage, alerts_off: Spans) -> Iterator[Outage]:
    """Yield the parts of *outage* that may page. It may page at once when its alerts are turned on again."""
    for stopped, end in Spans([(outage.stopped, outage.end)]) - alerts_off:
        start = max(outage.start, stopped - STEADY)
        if start <= end:
            yield Outage(min(stopped, start), start, end, outage.down.within(start, end))
