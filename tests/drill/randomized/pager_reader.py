"""Reads the pager's notices as notifications: by webhook, by alert, or as the time in which any alert is open."""

import math
from collections.abc import Callable, Iterable, Iterator, Sequence

from tests.drill.judge.notifications import Notification
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN, Subject
from tests.drill.randomized.message_texts import names
from tests.drill.randomized.pager_alerts import PagerAlert, webhooks_of
from tests.drill.randomized.record import CRITICAL, Notice, Record

HANDOVER = 30.0
"""An alert that takes over from another one arrives within this time."""

SubjectOf = Callable[[Notice], Subject | None]
"""Returns None for a warning about something that the drill does not measure."""


def by_webhook(record: Record, subject_of: SubjectOf) -> Iterator[Notification]:
    """Yield a notification for each webhook. A pager opens one incident for each key."""
    for notices in webhooks_of(record.notices):
        key = notices[0].key
        firing = [notice for notice in notices if notice.is_firing]
        down = _subjects(firing, subject_of)
        others = {Subject(notice.alert) for notice in notices if subject_of(notice) is None}
        is_shared = notices[0].is_shared
        if is_shared:
            # An incident stays open for the job that caused it, which its key names.
            others |= {Subject(JOB_DOWN, job.key) for job in record.jobs if names(key, job.key)}
        yield Notification(
            at=notices[0].at,
            incident=key,
            title=", ".join(sorted({notice.alert for notice in firing or notices})),
            down=down,
            over=_subjects(notices, subject_of) - down,
            others=frozenset(others),
            is_page=any(notice.severity == CRITICAL for notice in firing),
            is_shared=is_shared,
            is_end=not firing,
        )


def _subjects(notices: Iterable[Notice], subject_of: SubjectOf) -> frozenset[Subject]:
    return frozenset(subject for notice in notices if (subject := subject_of(notice)) is not None)


def by_alert(alerts: Iterable[PagerAlert]) -> Iterator[Notification]:
    """Yield the start and the end of each alert, as an incident of its own."""
    for number, alert in enumerate(alerts):
        subjects = frozenset([alert.subject])
        yield Notification(at=alert.opened, incident=str(number), title=alert.name, down=subjects)
        if alert.end:
            yield Notification(at=alert.closed, incident=str(number), title=alert.name, over=subjects, is_end=True)


def while_any_is_open(
    subject: Subject, alerts: Sequence[PagerAlert], blind: Spans, claims_repair: Callable[[PagerAlert], bool]
) -> Iterator[Notification]:
    """Yield one incident about *subject* for each period in which *alerts* follow each other without a gap.

    Its end calls the subject over only if its last alert *claims_repair*.
    """
    for start, until in Spans((alert.opened, blind.after(alert.closed, HANDOVER)) for alert in alerts):
        own = [alert for alert in alerts if start <= alert.opened <= until]
        incident = f"{subject} {start}"
        for alert in own:
            yield Notification(at=alert.opened, incident=incident, title=alert.name, down=frozenset([subject]))
        last = max(own, key=lambda alert: alert.closed)
        if last.closed < math.inf:
            is_late = not claims_repair(last)
            title = f"RESOLVED: {last.name}"
            yield Notification(at=last.closed, incident=incident, title=title, is_end=True, is_late=is_late)
