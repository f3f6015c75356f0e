"""What an evaluator can say about a subject.

A `Finding` says that the subject is bad, and `Clear` says that it is good or was removed on purpose. About a subject
that the evaluator does not mention, nothing is known, and its record stays open.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from telemetry.alerting.causes import Cause
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import NO_BRIEF, NO_EVIDENCE, AlertEvidence, Brief, Ending, Subject


@dataclass(frozen=True, slots=True)
class Finding:
    """A current problem. It opens a record for its subject if it persists, and keeps that record open."""

    subject: Subject = ()
    text: str = ""
    """What is wrong, in sentences. It becomes the record's `cause`."""
    argument: str = ""
    owner: tuple[str, str, str] = ("", "", "")
    cause: Cause | None = None
    """The cause that it can share with other findings."""
    age_seconds: float = 0.0
    """How long the problem had existed when it was first detected."""
    extra_for_seconds: float = 0.0
    """How long it must last in addition to the alert's `for`."""
    may_open: bool = True
    """False for a suspicion. It runs the `for` timer and keeps a record from ending, but does not confirm the record."""
    zone: str = ""
    """The datacenter of an agent, for routes and silences."""
    jobs: Collection[Subject] = ()
    """The jobs that had allocations on the affected clients."""
    evidence: AlertEvidence = NO_EVIDENCE
    is_new_version: bool = False
    """Whether a new version of the job is to blame."""
    names_cause: bool = False
    """Whether *text* begins with what broke the job. Notifications put that sentence into their title."""
    revert_to: int | None = None
    """The job version to go back to."""
    has_logs: bool = True
    """False if the task never ran."""
    has_survivor: bool = False
    """Whether a server still runs from which the quorum can be recovered."""
    is_of_family: bool = False
    """Whether its subject is a family of jobs. *argument* is then one of them."""
    replaces_record: bool = False
    """Whether the text of the open record is outdated. That record ends, and this finding opens the next one."""
    brief: Brief = NO_BRIEF
    """The same as *text*, in the parts of a message. Without a `since`, the finding began when its `for` did."""


class Clear(NamedTuple):
    """Evidence that a subject works again, or that a person ended its alert. Nothing else resolves a record."""

    subject: Subject = ()
    ending: Ending = Ending.RECOVERED
    since: float = 0.0
    """When the subject began to work again, if that is known."""
    is_restarting: bool = False
    """Whether it is in the gap of a planned restart. That counts as health, but the record does not end during it."""
    note: str = ""
    """A sentence for the message about the recovery."""


class Gone(NamedTuple):
    """Nomad does not list the subject, and no person is known to have removed it. Its record expires."""

    subject: Subject = ()


Result = Finding | Clear | Gone
Results = Mapping[AlertDefinition, Sequence[Result] | None]
"""What one evaluation says, by alert. An alert that cannot be evaluated at all has None, and its fall-back takes over."""
