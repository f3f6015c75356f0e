"""Checks what the messages say beyond "down" and "over": their names, cause, silence link and grouping."""

from collections.abc import Iterator, Sequence

from tests.drill.judge.allowances import MARGIN, STEADY
from tests.drill.judge.mentions import Incident
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN, topic_of
from tests.drill.randomized.cluster_subjects import LEADER, NO_LEADER, QUORUM_LOST, cut_off
from tests.drill.randomized.findings import Finding, Flaw
from tests.drill.randomized.label_reader import alert_in_title
from tests.drill.randomized.message_judging import MessageJudging
from tests.drill.randomized.message_texts import (
    is_about,
    names,
    serves_alert,
    silenced_labels,
    title_and_lists,
    words,
)
from tests.drill.randomized.pager_alerts import PagerAlert
from tests.drill.randomized.record import OWNERS, Group, Kind, Message, Record
from tests.drill.randomized.truth import GroupTruth, Sight

_PAGED_WITHIN = 60.0
"""The page about a job arrives within this time, with a margin."""
_DELIVERY = _PAGED_WITHIN - STEADY
"""How old the facts in a message may be."""
_TOGETHER = 10
"""Operators get more jobs than this as one list."""


def of_messages(
    record: Record, sight: Sight, truths: Sequence[GroupTruth], judging: MessageJudging
) -> Iterator[Finding]:
    """Yield what is wrong with the messages of one receiver."""
    by_subject = {truth.subject: truth for truth in truths}
    for mention in judging.mentions:
        page, truth = mention.first, by_subject.get(mention.subject)
        if truth is None or page.is_shared or page.is_about_unseen:  # Those are about whole jobs.
            continue
        if lacks := "; ".join(_lacks(record, judging.message_of(page), truth)):
            yield Finding(Flaw.TEXT, page.at - _PAGED_WITHIN, page.at, lacks, mention.subject, judging.receiver)
    for incident in judging.judge.incidents:
        yield from _of_incident(judging, incident)
        yield from _left_out(judging, incident)
    yield from _ungrouped(record, sight, judging)


def of_pager(record: Record, sight: Sight, alerts: Sequence[PagerAlert]) -> Iterator[Finding]:
    """Check that a page says "cut off" if the region had a leader, and only the monitoring could not reach it."""
    delay = _DELIVERY + record.rules_slower

    def delayed(spans: Spans) -> Spans:
        return Spans((start, sight.blind.after(end, delay)) for start, end in spans)

    only_cut_off = delayed(cut_off(record, sight)) - delayed(sight.leaderless.moved(MARGIN, 0))
    for alert in alerts:
        says_so = alert.name == QUORUM_LOST and "cut off" in alert.first.text
        if alert.name in {QUORUM_LOST, NO_LEADER} and only_cut_off.has(alert.opened) and not says_so:
            what = f"{alert.name} does not say that the monitoring may be cut off"
            yield Finding(Flaw.TEXT, alert.opened - delay, alert.opened, what, LEADER)


def _lacks(record: Record, page: Message, truth: GroupTruth) -> Iterator[str]:
    """Yield the details that are missing from a page about one job."""
    job, group, text = truth.job, truth.group.name, words(page.text)
    if not is_about(page, job.key, in_title=True):
        yield "the title does not name the job"
    groups = [each for each in job.groups if not _is_removed(record, job.key, each.name, page.at)]
    if len(groups) > 1 and not names(title_and_lists(page), group):
        yield "the message does not name the group"
    labels = silenced_labels(page)
    if not record.is_standalone and (labels.get("namespace"), labels.get("exported_job")) != (job.namespace, job.name):
        yield "the silence link is not for this job alone"
    cause = _only_cause(truth, page.at)
    if cause and not _is_only_task(cause, truth.group) and not names(text, cause):
        yield f"the text does not name the cause, {cause}"


def _is_removed(record: Record, job: str, group: str, time: float) -> bool:
    """Return whether *group* may have been missing from *job* when a message that arrives at *time* was written."""
    removals = (act for act in record.acts if act.kind is Kind.REMOVE_GROUP and (act.target, act.group) == (job, group))
    return any(act.began <= time <= act.ended + _DELIVERY for act in removals)


def _is_only_task(name: str, group: Group) -> bool:
    return group.tasks == (name,) and not group.has_sidecar and not group.has_prestart


def _only_cause(truth: GroupTruth, time: float) -> str:
    """Return the task or service that broke, if that is the only possible cause of the outage at *time*; else ""."""
    outage = next((outage for outage in truth.possible if outage.start <= time <= outage.end), None)
    if outage is None or truth.was_away(outage.stopped, time) or truth.blind.within(time - _DELIVERY, time):
        return ""
    if truth.has_mass_crash(outage.stopped - _PAGED_WITHIN, time):
        return ""
    acts = [act for act in truth.acts if act.began <= time and act.ended >= outage.stopped - _PAGED_WITHIN]
    causes = {Kind.CRASH, Kind.CRASH_BESIDE_SIDECAR, Kind.CHECK_FAILS}
    return acts[0].part if len(acts) == 1 and acts[0].kind in causes and acts[0].undoing > time else ""


def _of_incident(judging: MessageJudging, incident: Incident) -> Iterator[Finding]:
    """Check that a page about jobs names one, and that a team gets no list."""
    first = incident.first
    message = judging.message_of(first)
    if judging.receiver == OWNERS and first.is_shared:
        yield Finding(Flaw.TEXT, first.at, first.at, "a team got a list of jobs", receiver=OWNERS)
    is_about_jobs = topic_of(serves_alert(message) or alert_in_title(message)) == JOB_DOWN
    if is_about_jobs and not first.is_end and not (first.down or first.over):
        yield Finding(Flaw.TEXT, first.at, first.at, "no job is named", receiver=judging.receiver)


def _left_out(judging: MessageJudging, incident: Incident) -> Iterator[Finding]:
    """Check that an update lists each job of its incident that is still down, unless another page reports it."""
    for mention in incident.mentions:
        subject = mention.subject
        deadlines = judging.judge.deadlines.get(subject)
        updates = (each for each in incident.notifications if mention.first.at < each.at < mention.closed)
        update = next((each for each in updates if all(subject.name != down.name for down in each.down)), None)
        if deadlines is None or update is None or not update.is_shared:
            continue
        others = (each for each in judging.mentions if each is not mention and each.subject == subject)
        if any(other.first.at < update.at < other.closed for other in others):
            continue
        written = update.at - deadlines.truth.terms.delivery
        for outage in deadlines.truth.certain:
            if outage.down.has(written) and outage.down.has(update.at):
                what = f"{update.title!r} leaves the job out, although it has been down from {outage.stopped:.0f} s"
                yield Finding(Flaw.TEXT, outage.stopped, update.at, what, subject, judging.receiver, update)


def _ungrouped(record: Record, sight: Sight, judging: MessageJudging) -> Iterator[Finding]:
    """Check that operators get a mass crash as one list."""
    singles = [mention for mention in judging.mentions if not mention.first.is_shared]
    for act in record.acts if judging.receiver != OWNERS else ():
        until = act.began + _PAGED_WITHIN
        jobs = {mention.subject.name for mention in singles if act.began + STEADY < mention.first.at < until}
        if act.kind is Kind.MASS_CRASH and len(jobs) > _TOGETHER and not sight.blind.within(act.began, until):
            what = f"each of more than {_TOGETHER} jobs has its own notification, not one list"
            yield Finding(Flaw.TEXT, act.began, until, what, receiver=judging.receiver)
