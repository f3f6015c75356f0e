"""Decides which changes concern a job: its own, and those of its dependencies, its variables and its clients."""

from collections.abc import Collection, Iterator

from telemetry.changes.change import client_topic, job_topic, variable_topic
from telemetry.jobs.job_table import JobTable
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.offers import Offer, declared_needs, needs_of, offers_of


def topics_of(table: JobTable | None, jobs: Collection[JobKey]) -> set[Offer]:
    """Return the topics of the changes that concern *jobs*."""
    topics = {job_topic(*key) for key in jobs}
    if table is None:
        return topics
    own = set(table.of_jobs(_own_topics, only=jobs))
    needs = set(table.of_jobs(_needs, only=jobs))

    def of_provider(key: JobKey, job: JobState) -> Iterator[Offer]:
        offers = (offers_of(key, group.spec, group.registered) for group in job.groups.values())
        if not all(map(needs.isdisjoint, offers)):
            yield from _own_topics(key, job)

    of_providers = table.of_jobs(of_provider) if needs else []
    return {*topics, *own, *needs, *of_providers}


def _needs(key: JobKey, job: JobState) -> Iterator[Offer]:
    yield from declared_needs(key[0], job.owner.depends_on)
    for group in job.groups.values():
        yield from needs_of(key[0], group.spec, ())


def _own_topics(key: JobKey, job: JobState) -> Iterator[Offer]:
    namespace, name = key
    yield job_topic(*key)
    yield variable_topic(namespace, f"nomad/jobs/{name}")
    for group in job.groups.values():
        paths = [path for template in group.spec.templates for path in template.paths]
        yield from (variable_topic(namespace, path) for path in (*paths, *group.spec.required_variables(namespace)))
        yield from (client_topic(allocation.node) for allocation in group.observed.allocations.values())
