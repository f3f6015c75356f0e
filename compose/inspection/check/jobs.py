"""Checks of the alert settings that job owners put in their jobs."""

from collections.abc import Iterator, Sequence

from compose.inspection.check.check import Check, Seen
from compose.inspection.check.facts import Facts
from telemetry.shared.finding import Weight


def _subjects(facts: Facts) -> Sequence[Facts]:
    return [facts] if facts.prometheus else []


def _problems(_: Facts, facts: Facts) -> Iterator[Seen]:
    found = {problem for prometheus in facts.prometheus for problem in prometheus.job_problems}
    for namespace, job, wrong in sorted(found):
        yield Seen(Weight.WARNING, f"job {job}, namespace {namespace}", wrong)


JOB_CHECKS = (
    Check(
        name="job-settings",
        what="The `outrider_*` settings in a job's `meta` block should be valid. Outrider should be able to parse"
        " the schedule of every periodic job.",
        why="Outrider ignores a job's invalid `outrider_*` settings. If Outrider cannot parse a job's schedule, it"
        " cannot detect a missed run.",
        remedy="Correct the job file, and run the job again.",
        subjects=_subjects,
        look=_problems,
    ),
)
