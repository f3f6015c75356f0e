"""A finding is a problem that a judge currently sees. A record is the alert that opens when a finding persists."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

import msgspec

from telemetry.catalogue.verdicts import SUBJECTS
from telemetry.judging.alerts import BY_NAME
from telemetry.judging.causes import Cause
from telemetry.judging.definition import Alert

NAMES_MAX = 9
"""Maximum names in one sentence. VictoriaMetrics and Mimir limit the length of a label."""
CAUSE_LETTERS_MAX = 500
AND_MORE = " and more"

Subject = tuple[str, ...]
"""The values of an alert's `subject` labels."""


@dataclass(frozen=True, slots=True)
class Finding:
    """A current problem. It opens a record for its subject if it persists, and keeps that record open."""

    subject: Subject = ()
    cause: str = ""
    argument: str = ""
    owner: tuple[str, str, str] = ("", "", "")
    origin: Cause | None = None
    """The cause that it can share with other findings."""
    age_seconds: float = 0.0
    """How long the problem had existed when it was first detected."""
    wait_seconds: float = 0.0
    """How long it must last in addition to the alert's `for`."""
    may_open: bool = True
    """False if the evidence is enough only to keep an open record."""
    zone: str = ""
    """The datacenter of an agent, for routes and silences."""
    jobs: Collection[Subject] = ()
    """The jobs that had allocations on the affected clients."""


Findings = Mapping[Alert, Sequence[Finding] | None]
"""Everything that is wrong, by alert. An alert that cannot be judged has None, and its records stay as they are."""


class Shared(msgspec.Struct, frozen=True):
    """An incident that several alerts share.

    *key* and *since* identify its cause. *jobs* lists the jobs that were affected when the incident opened.
    """

    incident: str
    title: str
    key: str
    since: float
    opened_at: float
    is_page: bool
    jobs: str = ""

    def names(self, job: Subject) -> bool:
        """Return whether the incident's first message names *job*. A truncated list counts as naming every job."""
        return self.jobs.endswith(AND_MORE) or "/".join(job) in self.jobs.split(", ")


class Record(msgspec.Struct, frozen=True, omit_defaults=True):
    """A stored alert.

    Only *ended_at* may change. If a label changed, Alertmanager would report the alert as resolved.
    """

    alert: str
    subject: Subject
    opened_at: float
    number: int
    """Counts the incidents of the subject. All groups of a job share it."""
    incident: str = ""
    together: str = ""
    owner: tuple[str, str, str] = ("", "", "")
    """Team, severity and runbook."""
    cause: str = ""
    argument: str = ""
    ended_at: float = 0.0
    zone: str = ""
    about: str = ""
    """The title of its incident. Alertmanager's default templates print it, because routes group by it."""
    shared: Shared | None = None

    @property
    def job(self) -> Subject:
        """Namespace and ID; empty if it is not about a job."""
        return self.subject[:2] if "job" in BY_NAME[self.alert].subject else ()

    @property
    def is_known(self) -> bool:
        """Whether this release has the alert. Another release may have written the record."""
        return self.alert in BY_NAME and len(self.subject) == len(BY_NAME[self.alert].subject)

    @property
    def labels(self) -> tuple[str, ...]:
        """The values of the labels of `outrider_alert`."""
        named = {"zone": self.zone} | dict(zip(BY_NAME[self.alert].subject, self.subject, strict=True))
        subject = (named.get(name, "") for name in SUBJECTS)
        cause = f"{self.cause}\t{self.shared.jobs}" if self.shared else self.cause
        return (self.alert, *subject, self.incident, self.together, *self.owner, cause, self.argument, self.about)


def listed(names: Iterable[str]) -> str:
    """Return the first *names* in order, and the number of the others."""
    ordered = sorted(names)
    more = f" and {len(ordered) - NAMES_MAX} more" if len(ordered) > NAMES_MAX else ""
    return ", ".join(ordered[:NAMES_MAX]) + more
