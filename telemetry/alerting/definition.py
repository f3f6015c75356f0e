"""The definition of an alert that `outrider serve` decides."""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from typing import NamedTuple

from telemetry.catalogue.metric import Metric


class Titles(NamedTuple):
    """The titles of an alert's messages, after the severity or RESOLVED. A lock screen shows about 35 letters of them.

    `{name}` stands for the subject, and each label of the subject is a field too. `{is}`, `{was}`, `{has}`, `{does}`,
    `{its}` and `{s}` follow the number of jobs in a shared incident. `{still}` is empty unless the alert has been
    turned off.
    """

    effect: str
    recovery: str


_SINGULAR = {"is": "is", "was": "was", "has": "has", "does": "does", "its": "its", "s": "s"}
_PLURAL = {"is": "are", "was": "were", "has": "have", "does": "do", "its": "their", "s": ""}


def filled_title(template: str, labels: Mapping[str, str], name: str, *, is_plural: bool, still: str = "") -> str:
    """Fill in one of an alert's `Titles` for the subject with these *labels*."""
    return template.format_map({**labels, **(_PLURAL if is_plural else _SINGULAR), "name": name, "still": still})


class Command(NamedTuple):
    """A command in an alert's advice. *sentence* has it in the description, in place of `{}`."""

    line: str
    sentence: str
    step: str = ""
    """If it is set, a message prefers this command to the others, and shows this step with it."""


@dataclass(frozen=True, slots=True, eq=False)
class AlertDefinition:
    """What the alert store and the advice need to know about one alert."""

    name: str
    subject: tuple[str, ...] = ()
    """The labels of `outrider_alert_firing` that say what a record is about. Without any, it is about the region."""
    _: KW_ONLY
    titles: Titles
    for_seconds: float = 0.0
    """The setting `for`: how long a finding must last before its record opens."""
    numbers: Mapping[str, float] = field(default_factory=dict)
    """The thresholds, by their names in outrider.yaml."""
    has_fallback: bool = False
    """Whether a rule on Nomad's metrics raises the alert while no `serve` process can evaluate it."""
    role: str = ""
    """The label `role` of an alert about one agent."""
    phrase: str = ""
    """What follows the job's name in the label `about` of an alert about one job. It never changes."""
    is_cause: bool = False
    """Whether it shares an incident with the alerts about the jobs that it affects."""
    is_critical: bool = False
    """Whether it is critical by default. Otherwise it is a warning."""
    skips_group_wait: bool = False
    """Whether Alertmanager sends the alert without `group_wait`."""
    is_own: bool = False
    """Whether it is about one `serve` process. Its records are not shared with other processes."""
    is_of_every_region: bool = False
    """Whether it concerns all regions alike, although one of them has its record. Its title then names no region."""
    names_any_job: bool = False
    """Whether its cause can name a job or volume of any namespace. The web pages show that only to management tokens."""
    is_standalone: bool = False
    """Whether only `serve --notify` decides it. With Prometheus, it is a rule on metrics."""
    fewest_servers: int = 1
    """A region with fewer servers cannot have this alert."""
    series: Metric | None = None
    """A series built from the same data as the alert.

    Without it, `outrider check` reports that the alert cannot fire.
    """
    has_title: bool = False
    """Whether the argument of its records is a title, such as "Quorum lost: 2 of 3 servers are down"."""
    is_of_runs: bool = False
    """Whether it is about the runs of a batch job. It ends if the job becomes a service."""
    is_of_any_job: bool = False
    """Whether it is about services and batch jobs alike."""
    is_notice: bool = False
    """Whether it reports the past. Its records have ended from the start, and its health is always good."""
    is_monthly: bool = False
    """Whether it reports a month's figures, and no present fault. It joins no incident, and its end is no news."""
    step: str = ""
    """What to do, unless the finding knows better. Without it, the spec's description must begin with what to do."""
    advice: tuple[str | Command, ...] = ("{cause}",)
    """The sentences and commands of a record's description. A message shows the first command that can be filled in.

    `advice.py` lists the fields, and has the usual commands.
    """

    @property
    def is_of_job(self) -> bool:
        """Whether it is about one job, or about one of its groups."""
        return "job" in self.subject

    @property
    def can_share(self) -> bool:
        """Whether it can be a part of a larger incident."""
        return self.is_cause or self.is_of_job
