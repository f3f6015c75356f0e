"""Chooses the changes that a reader gets."""

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from functools import cache

from compose.inspection.report_formats import date_of
from compose.serve.running.service import WatchedRegion
from telemetry.apis.nomad_api import ApiFailure
from telemetry.changes.change import OF_AGENTS, Change, ChangeKind
from telemetry.changes.comparing import ListedVariable
from telemetry.changes.topics import topics_of
from telemetry.history.change_tables import EACH_KIND_MAX, EACH_SUBJECT_MAX
from telemetry.jobs.intervals import Interval
from telemetry.jobs.jobs import JobKey
from telemetry.nomad.reader import Reader


def changes_around(
    watched: WatchedRegion, jobs: Collection[JobKey], period: Interval, may_read: Callable[[str], bool]
) -> list[Change]:
    """Return the changes that concern *jobs*, or without jobs those of the agents. Raises StoreError.

    *may_read* takes a namespace, or `OF_AGENTS`. The path of a variable is in the job that reads it.
    """
    if jobs:
        found = watched.history.changes(*period, topics_of(watched.exporter.region_state.workload, jobs))
    else:
        found = [change for change in watched.history.changes(*period) if change.namespace == OF_AGENTS]
    is_readable = cache(may_read)
    return [change for change in found if is_readable(change.namespace)]


def notes_on(changes: list[Change], known_since: float, period: Interval) -> Iterator[str]:
    """Yield what the *changes* of a period may lack."""
    if period.start < known_since < period.end:
        yield f"The list of changes is incomplete before {date_of(known_since)} UTC."
    of_kinds = Counter(change.kind for change in changes)
    of_subjects = Counter((change.kind, change.namespace, change.name) for change in changes)
    if max(of_kinds.values(), default=0) >= EACH_KIND_MAX or max(of_subjects.values(), default=0) >= EACH_SUBJECT_MAX:
        yield (
            f"Outrider keeps {EACH_KIND_MAX:,} changes of each kind, and {EACH_SUBJECT_MAX} of those for one subject."
            " Some earlier ones are gone."
        )


def with_listed_variables(changes: list[Change], theirs: Reader | None) -> list[Change]:
    """Return *changes* without the variables that Nomad does not list for the reader. It lists no deleted one."""
    try:
        listed = theirs.get("/v1/vars", list[ListedVariable], {"namespace": "*"}) if theirs else []
    except ApiFailure:
        listed = []
    paths = {(variable.Namespace, variable.Path) for variable in listed}
    return [each for each in changes if each.kind is not ChangeKind.VARIABLE or (each.namespace, each.name) in paths]
