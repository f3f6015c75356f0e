"""The definition of an alert that `outrider serve` decides."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from telemetry.catalogue.metric import Metric


@dataclass(frozen=True, slots=True, eq=False)
class AlertDefinition:
    """What the alert store and the advice need to know about one alert."""

    name: str
    subject: tuple[str, ...] = ()
    """The labels of `outrider_alert` that say what a record is about. Without any, it is about the region."""
    for_seconds: float = 0.0
    """The setting `for`: how long a finding must last before its record opens."""
    numbers: Mapping[str, float] = field(default_factory=dict)
    """The thresholds, by their names in outrider.yaml."""
    has_fallback: bool = False
    """Whether a rule on Nomad's metrics raises the alert while no `serve` process can evaluate it."""
    role: str = ""
    """The label `role` of an alert about one agent."""
    phrase: str = ""
    """What follows the job's name in the title of an alert about one job."""
    is_cause: bool = False
    """Whether it shares an incident with the alerts about the jobs that it affects."""
    is_critical: bool = False
    """Whether it is critical by default. Otherwise it is a warning."""
    skips_group_wait: bool = False
    """Whether Alertmanager sends the alert without `group_wait`."""
    is_own: bool = False
    """Whether it is about one `serve` process. Its records are not shared with other processes."""
    names_any_job: bool = False
    """Whether its cause can name a job or volume of any namespace. The web pages show that only to management tokens."""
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
    advice: tuple[str, ...] = ("{cause}",)
    """The sentences of a record's description. `advice.py` lists their fields, and has the usual sentences."""

    @property
    def is_of_job(self) -> bool:
        """Whether it is about one job, or about one of its groups."""
        return "job" in self.subject

    @property
    def can_share(self) -> bool:
        """Whether it can be a part of a larger incident."""
        return self.is_cause or self.is_of_job
