"""Cuts a failing story down to the events that its finding needs, and prints it."""

from tests.stories.story import tell

AFTER_SECONDS = 30.0
"""A shorter story may have its finding this much later."""


def shrunk(verdict, finding, findings_of):
    """Return a story from which no single event can be removed, and its finding of the same kind.

    *findings_of* returns those of a story that count. That keeps the search from drifting to another fault.
    """

    def attempt(events):
        shorter = tell(verdict.plan._replace(events=tuple(events), calm_from=0.0))
        for other in findings_of(shorter):
            if (other.breach, other.subject, other.audience) == (finding.breach, finding.subject, finding.audience):
                return shorter, other
        return None

    best = attempt(verdict.plan.until(finding.at + AFTER_SECONDS).events) or (verdict, finding)
    events = list(best[0].plan.events)
    size = len(events) // 2
    while size:
        count = len(events)
        for first in reversed(range(0, count, size)):
            rest = events[:first] + events[first + size :]
            if found := attempt(rest):
                events, best = rest, found
        if size > 1 or len(events) == count:
            size //= 2
    return best


def narration(verdict, finding=None):
    """Return the events and the messages in their order. With a *finding*, only those of its audience until then."""
    lines = [(event.at, str(event)) for event in verdict.plan.events]
    for audience, messages in verdict.record.received.items():
        if finding is None or audience == finding.audience:
            lines += [(each.at, f"{audience}> " + each.text.replace("\n", "\n         > ")) for each in messages]
    if finding is not None:
        lines = [line for line in lines if line[0] <= finding.at]
    lines += [
        (each.at, f"VIOLATION at the pager of the {each}") for each in ([finding] if finding else verdict.findings)
    ]
    timeline = (f"{at:7.1f}  {text}" for at, text in sorted(lines, key=lambda line: line[0]))
    return "\n".join((str(verdict.plan), *timeline))
