"""A case of an alert that `serve` decides, and the list of all cases. `cases.py` describes their form."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from telemetry.alerting.records import Ending
from tests.telemetry.recovery.jobs import Job


@dataclass(frozen=True)
class Case:
    """*opens* and *ends* are the seconds that the product may take after the fault and after the repair."""

    alert: str
    script: Callable
    opens: float
    ends: float
    source: str = "namespace"
    """The source that shows the fault, from `network.SOURCES`."""
    ending: Ending = Ending.RECOVERED
    crowd: Callable | None = None
    """Adds (True) or removes (False) so many other faults that the product cuts its list."""
    loses_data: bool = False
    is_inhibited: bool = False
    """Whether the person gets another alert about the same fault instead."""
    settings: Mapping = field(default_factory=dict, hash=False)
    """Fields of `ExporterSettings` that differ from those of the world."""

    @property
    def name(self):
        return f"{self.alert}-{self.script.__name__}"

    def labels(self, subject):
        """Return the labels of the alert about *subject*, which is a job or labels."""
        of_subject = {"namespace": subject.namespace, "job": subject.name} if isinstance(subject, Job) else subject
        return {"alert": self.alert, **of_subject}


CASES: list[Case] = []


def case(alert, **options):
    def add(script):
        CASES.append(Case(alert, script, **options))
        return script

    return add
