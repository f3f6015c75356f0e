"""The series with the titles of the open pages, which the dashboards show first."""

from collections.abc import Iterator, Sequence

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import Severity
from compose.serve.incidents.describing import Describer
from compose.serve.incidents.feed import IncidentFeed
from compose.serve.messages.shared import Mentioned, lead_of
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.records import AlertRecord
from telemetry.catalogue.verdicts import PAGE, PAGES
from telemetry.jobs.jobs import text_of
from telemetry.metrics.registry import Sampled

TITLES_MAX = 4
"""More tiles are too narrow to read."""
JOBS_MAX = 100
"""Each new title makes a new series for each of its jobs."""


def page_metrics(feed: IncidentFeed) -> bytes:
    """Return the series of a region's pages in Prometheus' text format."""
    state, present = feed.region_state, feed.present()
    describer = Describer(feed.table.messages, present, state.place(), instance="")
    is_blind = state.workload is not None and state.visibility.stale_reason(present.now) is not None
    return text_of(page_samples(state.alert_store.records(), describer, is_blind=is_blind)).encode()


def page_samples(records: Sequence[AlertRecord], describer: Describer, *, is_blind: bool) -> Iterator[Sampled]:
    """Yield the series of the open pages among *records*. Silenced ones count, because their fault goes on."""
    incidents = _incidents(records, describer)
    if not is_blind:
        yield Sampled(PAGES, len(incidents), ())
    of_jobs = list(filter(_is_of_jobs, incidents))
    labels = {(_title(incident, describer), "", "") for incident in incidents if not _is_of_jobs(incident)}
    jobs = {record.job for incident in of_jobs for record in incident}
    if len(jobs) > JOBS_MAX:
        labels.add((_title_of_many(of_jobs, len(jobs)), "", ""))
    elif len(of_jobs) > TITLES_MAX:
        title = _title_of_many(of_jobs, len(jobs))
        labels |= {(title, job[0], job[1]) for job in jobs}
    else:
        for incident in of_jobs:
            title = _title(incident, describer)
            labels |= {(title, record.job[0], record.job[1]) for record in incident}
    yield from (Sampled(PAGE, 1.0, each) for each in sorted(labels))


def _incidents(records: Sequence[AlertRecord], describer: Describer) -> list[list[AlertRecord]]:
    """Return the open pages of each incident, without those that another alert inhibits."""
    messages = describer.messages
    reported = [record for record in records if not record.ended_at and record.alert in messages.rules]
    names = {record.alert for record in reported}
    incidents: dict[object, list[AlertRecord]] = {}
    for record in reported:
        is_inhibited = record.alert in BY_NAME and not names.isdisjoint(BY_NAME[record.alert].silenced_by)
        if messages.severity(record) == Severity.CRITICAL.value and not is_inhibited:
            incidents.setdefault(record.incident if record.shared_incident else record.key, []).append(record)
    return list(incidents.values())


def _is_of_jobs(incident: Sequence[AlertRecord]) -> bool:
    return all(record.job for record in incident)


def _title(incident: Sequence[AlertRecord], describer: Describer) -> str:
    lead = lead_of(Mentioned(record, is_page=True) for record in incident).record
    if lead.shared_incident:
        return describer.writer(lead.shared_incident).about(lead, incident).effect
    return describer.of_record(lead).effect


def _title_of_many(incidents: Sequence[Sequence[AlertRecord]], job_count: int) -> str:
    are_down = all(record.alert == JOB_DOWN.name for incident in incidents for record in incident)
    jobs = "1 job" if job_count == 1 else f"{job_count} jobs"
    if are_down and job_count > 1:
        return f"{jobs} are down"
    return f"Critical alerts about {jobs}"
