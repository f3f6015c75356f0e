"""Judges a record: the judge checks its rules, and the drill's own checks follow."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from tests.drill.judge.violations import Breach
from tests.drill.randomized import (
    job_subjects,
    label_checks,
    relapse_checks,
    report_check,
    standalone_checks,
    wording_checks,
)
from tests.drill.randomized.blindness import BLIND_SHARE
from tests.drill.randomized.findings import LIMITS, Finding, Limit
from tests.drill.randomized.message_judging import Fate, MessageJudging
from tests.drill.randomized.pager_alerts import alerts_of
from tests.drill.randomized.pager_judging import PagerJudging
from tests.drill.randomized.record import OPERATORS, OWNERS, TEAM, Record
from tests.drill.randomized.scenes import ROUND_SECONDS
from tests.drill.randomized.truth import GroupTruth, Sight


@dataclass(frozen=True, slots=True)
class Judgement:
    """The result of judging a record. `seconds_to_page` covers only strictly judged outages that got a new page."""

    violations: tuple[Finding, ...]
    fates: tuple[Fate, ...]
    pages: int
    resolved: int
    seconds_to_page: tuple[float, ...]
    blind_seconds: float
    cluster_pages: dict[str, list[float]]
    """The latency in seconds of each required page, by cluster promise."""

    @property
    def has_proof(self) -> bool:
        """Whether any outage had to page."""
        return Fate.STRICT in self.fates or Fate.DELAYED in self.fates

    def is_too_blind(self, record: Record) -> bool:
        """Return whether a drill of full length was blind for too long to count as a proof."""
        is_full = record.seconds >= ROUND_SECONDS
        return is_full and self.blind_seconds > BLIND_SHARE * record.seconds

    def passes(self, record: Record) -> bool:
        """Return whether the drill ran to its end, proved enough, and has no violation."""
        return self.has_proof and not self.violations and not record.failure and not self.is_too_blind(record)


def limits(record: Record, judgement: Judgement) -> Iterator[tuple[Limit, Finding]]:
    """Yield the violations that *judgement* leaves out only because of a known limit."""
    allowed = Sight(record).limits
    for limit in (limit for limit in Limit if limit in allowed):
        for finding in judge(record, LIMITS - {limit}).violations:
            if not any(_is_same(finding, known) for known in judgement.violations):
                yield limit, finding


def judge(record: Record, allowed: frozenset[Limit] = LIMITS) -> Judgement:
    """Return the violations in *record* that no *allowed* limit excuses, oldest first, with statistics."""
    sight = Sight(record, allowed)
    alerts = alerts_of(record.notices)
    serving = [job for job in record.jobs if not job.is_periodic]
    truths = [GroupTruth(record, job, group, sight) for job in serving for group in job.groups]
    groups = [job_subjects.of_group(record, sight, truth, alerts) for truth in truths]
    owned = {job.key for job in serving if job.team == TEAM and not record.is_standalone}
    operators = MessageJudging(record, sight, OPERATORS, groups)
    owners = MessageJudging(record, sight, OWNERS, [group for group in groups if group.subject.name in owned])
    pager = PagerJudging(record, sight, alerts, groups)
    findings = [
        *_once([*operators.findings(), *pager.findings()]),
        *owners.findings(),
        *wording_checks.of_messages(record, sight, truths, operators),
        *wording_checks.of_messages(record, sight, truths, owners),
        *wording_checks.of_pager(record, sight, alerts),
        *label_checks.findings(record, sight, truths, alerts),
        *relapse_checks.findings(sight, truths, pager.warnings.faults, alerts),
        *report_check.findings(record),
        *(standalone_checks.findings(record, sight) if record.is_standalone else ()),
    ]
    return Judgement(
        violations=tuple(sorted(findings, key=lambda finding: finding.at)),
        fates=tuple(fate for truth in truths for fate in operators.fates(truth)),
        pages=len(operators.mentions),
        resolved=sum(mention.end is not None for mention in operators.mentions),
        seconds_to_page=tuple(operators.seconds_to_page()),
        blind_seconds=sight.blind.within(0.0, record.seconds).seconds,
        cluster_pages=pager.seconds_to_page(),
    )


def _once(findings: Iterable[Finding]) -> list[Finding]:
    """The pager gets what the operators get, and an outage can break several promises in the same way."""
    kept: list[Finding] = []
    for finding in sorted(findings, key=lambda finding: finding.at):
        if finding.kind is Breach.NO_NEWS or not any(_is_same(finding, earlier) for earlier in kept):
            kept.append(finding)
    return kept


def _is_same(one: Finding, other: Finding) -> bool:
    overlap = one.since <= other.at and other.since <= one.at
    return overlap and (one.kind, one.subject) == (other.kind, other.subject)
