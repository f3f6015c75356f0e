"""Evaluates the warnings about what this process cannot see. Pure."""

import dataclasses
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertEvidence, AlertRecord, Brief, listed
from telemetry.alerting.results import Clear, Finding, Result, Results
from telemetry.alerting.store import AlertStore
from telemetry.jobs.skipped import Neglect
from telemetry.jobs.visibility import StaleReason, Visibility

_EXPLANATIONS = {
    StaleReason.STARTING: Brief(
        cause="The serve process has not finished reading the jobs.", step="Read the log of the serve process."
    ),
    StaleReason.DENIED: Brief(
        cause="The current token expired, was revoked or lacks permissions.",
        step="Give the serve process a token that has the read-only policy from Outrider's manual.",
    ),
    StaleReason.UNREACHABLE: Brief(
        cause="The serve process cannot reach any Nomad server.",
        step="Check the server addresses, the TLS settings and the firewall.",
    ),
    StaleReason.NO_LEADER: Brief(
        cause="The servers report that the cluster has no leader.",
        step="Check that most Nomad servers run, and that they reach each other.",
    ),
    StaleReason.UNREADABLE: Brief(
        cause="The serve process cannot parse a response from Nomad.", step="Read the log of the serve process."
    ),
    StaleReason.CLOCK: Brief(
        cause="The servers' time was set back, so alerts can come and end late.",
        step="Check the clocks of the Nomad servers.",
    ),
    StaleReason.CHECKS: Brief(
        cause="The serve process cannot read the results of health checks.",
        step="Check the token of the serve process. Also check that the Nomad servers can reach the clients.",
    ),
    StaleReason.CONSUL: Brief(
        cause="The serve process cannot read Consul's health checks.",
        step="Check Consul, and its address and token in outrider.yaml.",
    ),
}
_AT_RISK = "If Consul is down, Nomad kills these jobs in a few minutes, because their templates read it:"
_PREFIX = "/"
"""Marks a reason among the namespaces that a record rests on."""


@dataclass(frozen=True, slots=True, kw_only=True)
class JobCoverage:
    """What this process sees of the jobs."""

    reasons: Sequence[StaleReason]
    neglected: Sequence[Neglect] = ()
    unread: Collection[str] = ()
    """The namespaces with a group whose checks have not been read yet."""
    reading_consul: Collection[str] = ()
    """While Consul cannot be read: the jobs whose templates watch it."""
    is_current: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadAccess:
    """What the servers let this process read."""

    is_denied: Mapping[str, bool] = field(default_factory=dict)
    """For each source that has been read or refused, whether the last such answer was a refusal."""
    has_outage: bool = False
    """Whether the region has no leader, accepts no connections or has lost its data, which has its own page."""
    shortage: str = ""
    """Why this process cannot open sockets."""


def evaluate_unwatched(
    view: JobCoverage, visibility: Visibility, access: ReadAccess, alert_store: AlertStore
) -> Results:
    """Return what one evaluation says about the four warnings."""
    jobs, denied = (alert_store.open(each).get(()) for each in (alerts.JOBS_UNWATCHED, alerts.EXPORTER_DENIED))
    if alert_store.notified(alerts.CLUSTER_REPLACED):
        access = dataclasses.replace(access, has_outage=True)
    names = listed(visibility.watched)
    partial = Finding((), f"Namespaces that the current token can read: {names}.") if visibility.is_partial else Clear()
    return {
        alerts.JOBS_UNWATCHED: [*_jobs(view, visibility, access, jobs)],
        alerts.NAMESPACES_UNWATCHED: [partial] if view.is_current else [],
        alerts.EXPORTER_DENIED: [*_sources(view, access, denied)],
        alerts.JOBS_SKIPPED: [*_skipped(view, visibility, alert_store)],
    }


def _shortage_brief(shortage: str) -> Brief:
    """Return what to say if this process cannot open sockets. *shortage* has the system's words."""
    return Brief(
        title="Outrider is running out of sockets",
        cause=f"The serve process cannot open enough connections: {shortage}.",
        step="Raise its limit of file descriptors (LimitNOFILE), and restart it. Also check its machine's limits.",
        evidence="This says nothing about Nomad. Outrider may also miss a server that goes down.",
    )


def _jobs(
    view: JobCoverage, visibility: Visibility, access: ReadAccess, record: AlertRecord | None
) -> Iterator[Result]:
    before = set(record.evidence.names if record else ())
    if access.shortage:
        brief = _shortage_brief(access.shortage)
        text = f"{brief.step} {brief.cause} {brief.evidence}"
        yield Finding((), text, evidence=AlertEvidence(tuple(sorted(before))), brief=brief)
    elif view.reasons and not access.has_outage:
        reason = view.reasons[0]
        evidence = AlertEvidence(
            tuple(sorted({*before, *visibility.denied, *(_PREFIX + each.value for each in view.reasons)}))
        )
        brief = _EXPLANATIONS[reason]
        if view.reading_consul:
            brief = replace(brief, evidence=f"{_AT_RISK} {listed(view.reading_consul):.220}.")
        text = f"{brief.evidence} {brief.step} {brief.cause} Reason: {reason.value}.".lstrip()
        # An election does not reset the timer, but opens no warning either.
        yield Finding((), text, may_open=reason is not StaleReason.NO_LEADER, evidence=evidence, brief=brief)
    elif view.is_current and not view.reasons:
        # A process that has just started has not yet found out what it cannot read.
        is_hidden = visibility.is_partial and any(
            each[0] != _PREFIX and each not in visibility.watched for each in before
        )
        needs_checks = not before.isdisjoint(_PREFIX + each.value for each in (StaleReason.CHECKS, StaleReason.CONSUL))
        if not (is_hidden or (needs_checks and (view.unread or visibility.awaits_consul))):
            yield Clear()


def _sources(view: JobCoverage, access: ReadAccess, record: AlertRecord | None) -> Iterator[Result]:
    denied = {name for name, is_denied in access.is_denied.items() if is_denied}
    unread = set(record.evidence.names if record else ()) - access.is_denied.keys()
    # OutriderJobsUnwatched reports a token that cannot read the jobs either.
    if denied and (record or StaleReason.DENIED not in view.reasons):
        text = f"The current token cannot read these sources: {listed(denied)}."
        yield Finding((), text, evidence=AlertEvidence(tuple(sorted(denied | unread))))
    elif not (denied or unread):
        yield Clear()


def _skipped(view: JobCoverage, visibility: Visibility, alert_store: AlertStore) -> Iterator[Result]:
    for namespace, reason in alert_store.open(alerts.JOBS_SKIPPED) if view.is_current else ():
        is_read = {"behind": namespace not in view.unread, "catalog": visibility.is_catalog_read}.get(reason, True)
        if is_read and (namespace in visibility.watched or not visibility.is_partial):
            yield Clear((namespace, reason))
    yield from (Finding(each[:2], f"{each.text} Affected jobs: {each.jobs}.") for each in view.neglected)
