"""Checks that an alert says "is flapping" only in a relapse, and that such a page waits for five minutes of health."""

from collections.abc import Iterator, Mapping, Sequence

from tests.drill.judge.allowances import FLAPPING, MARGIN, RECOVERY, STEADY
from tests.drill.judge.spans import Spans
from tests.drill.judge.violations import Breach
from tests.drill.randomized.findings import Finding, Flaw
from tests.drill.randomized.pager_alerts import PagerAlert
from tests.drill.randomized.truth import GroupTruth, Sight
from tests.drill.randomized.warning_subjects import MUST_END
from tests.drill.randomized.warning_truth import BATCH_FAILED, Faults


def findings(
    sight: Sight, truths: Sequence[GroupTruth], faults: Mapping[str, Faults], alerts: Sequence[PagerAlert]
) -> Iterator[Finding]:
    """Yield what is wrong with the alerts that say "is flapping". *faults* has those of each job and client."""
    by_subject = {truth.subject: truth for truth in truths}
    for alert in alerts:
        said = alert.flapping_since
        if said is None:
            continue
        others = [other for other in alerts if other.subject == alert.subject and other is not alert]
        truth = by_subject.get(alert.subject)
        if truth is not None:
            is_true = any(_is_relapse(said, others, outages, truth.blind) for outages in _readings(truth))
        elif alert.name not in MUST_END or alert.subject.name not in faults:
            continue
        elif alert.name == BATCH_FAILED:
            is_true = _is_relapse_of_runs(alert.opened, said, faults[alert.subject.name])
        else:
            is_true = _is_relapse(alert.opened, others, faults[alert.subject.name].possible, sight.blind)
        if not is_true:
            yield Finding(Flaw.TEXT, said - FLAPPING, said, 'it says "is flapping" without a relapse', alert.subject)
        elif truth is not None and _ends_early(alert, said, others, truth):
            what = f"the flapping page ended less than {FLAPPING:.0f} s after the recovery"
            yield Finding(Breach.FALSE_OVER, said, alert.closed, what, alert.subject)


def _is_relapse(at: float, others: Sequence[PagerAlert], faults: Spans, blind: Spans) -> bool:
    """Return whether the same alert had ended shortly before the last of the *faults* began, or could have."""
    begun = list(faults.within(0.0, at))
    if not begun:
        return False
    ends = [blind.after(end, RECOVERY) for _, end in begun[:-1]]
    ends += [other.closed for other in others if other.opened < at]
    return any(begun[-1][0] <= end + FLAPPING + MARGIN for end in ends)


def _is_relapse_of_runs(opened: float, said: float, faults: Faults) -> bool:
    """A periodic job may begin to flap while its warning is open."""
    since = max((start for start, _ in faults.unsteady if start <= opened), default=0.0)
    return bool(faults.relapses.within(since, said))


def _readings(truth: GroupTruth) -> tuple[Spans, Spans]:
    """Return the outages that may have paged, twice. Health of about 30 s may or may not have ended an outage."""
    long = (each for each in truth.possible if each.down.within(each.start + STEADY - MARGIN, each.end))
    outages = Spans((each.stopped, each.end) for each in long)
    return outages, _lasting(outages - _lasting(truth.serving))


def _lasting(spans: Spans) -> Spans:
    return Spans((start, end) for start, end in spans if end - start >= STEADY - MARGIN)


def _ends_early(page: PagerAlert, said: float, others: Sequence[PagerAlert], truth: GroupTruth) -> bool:
    recovered = next((each.end for each in truth.unresolvable if each.start <= said <= each.end), None)
    is_continued = any(other.opened <= page.closed < other.closed for other in others)
    if recovered is None or is_continued or truth.released.within(said - STEADY, page.closed):
        return False
    return recovered <= page.closed < recovered + FLAPPING - MARGIN
