"""Words the figures of a group that has fewer serving allocations than its `min_serving`. Pure."""

from telemetry.jobs.statements import Sentence, Statement
from telemetry.jobs.timeline.model import Timeline


def too_few(timeline: Timeline, name: str) -> Sentence:
    """Return the sentence about the job *name*, or "" if it has enough allocations or needs only one."""
    least, count = timeline.minimum.number, timeline.spec.Count
    if least == 1 or timeline.instances >= least:
        return ""
    text = f"{name} has {timeline.instances} of at least {least} instances."
    if timeline.is_system or count >= least:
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
