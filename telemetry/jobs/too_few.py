"""Words the figures of a group that has fewer serving allocations than its `min_serving`. Pure."""

from telemetry.jobs.statements import Sentence, Statement
from telemetry.jobs.timeline.model import Timeline


def too_few(timeline: Timeline, name: str) -> Sentence:
    """Return the sentence about the job *name*, or "" if it has enough allocations or needs only one."""
    least, count = timeline.minimum.number, timeline.spec.Count
    if least == 1 or timeline.instances >= least:
        return ""
    text = f"{name} has {timeline.instances} of at least {least} instances."
    if not timeline.has_low_count:
        return Statement(text, text)
    change = timeline.count_change
    reason = (
        f"Version {change.version} changed the count from {change.before} to {count}."
        if change
        else f"Its count is {count}."
    )
    return Statement(
        f"{text} {reason}", f"{text} {reason}", f"Raise the count to {least} or more, or lower min_serving."
    )


def sufficient_count(timeline: Timeline) -> int | None:
    """Return the count to scale to, or None if the count is not too low. An earlier count that was enough comes first."""
    if not timeline.has_low_count:
        return None
    earlier = timeline.count_change.before if timeline.count_change else 0
    return max(earlier, timeline.minimum.number)
