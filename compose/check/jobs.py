"""Checks of what the owners of jobs say about their alerts."""

from collections.abc import Iterator, Sequence

from compose.check.check import Check, Seen
from compose.check.facts import Facts
from telemetry.finding import Weight


def _asked(facts: Facts) -> Sequence[Facts]:
    return [facts] if facts.prometheus else []


def _problems(_: Facts, facts: Facts) -> Iterator[Seen]:
    found = {problem for prometheus in facts.prometheus for problem in prometheus.job_problems}
    for namespace, job, wrong in sorted(found):
        yield Seen(Weight.WARNING, f"job {job}, namespace {namespace}", wrong)


JOB_CHECKS = (
    Check(
        name="job-settings",
        what="Every `outrider_*` in the `meta` of a job, and every periodic schedule, can be understood.",
        why="A setting that cannot be understood is ignored. Missed runs of such a schedule are not reported.",
        remedy="Correct it in the job file, and run the job again.",
        subjects=_asked,
        look=_problems,
    ),
)
