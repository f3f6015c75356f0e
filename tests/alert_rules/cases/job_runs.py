"""Cases of the alerts about runs of batch jobs that wait, or that block later runs."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import flat

_LONG = 600.0
_WAITING, _BLOCKED = "outrider_job_run_waiting_seconds", "outrider_job_blocked_seconds"
_USUAL = "outrider_job_run_usual_seconds"


def _of(metric: str, **labels: str) -> str:
    labels = {"instance": "exporter", "namespace": "default", "exported_job": "web", **labels}
    return metric + "{" + ",".join(f'{name}="{value}"' for name, value in labels.items()) + "}"


CASES = (
    Case(
        alert="NomadBatchJobNotStarting",
        name="a run waits until it gets a client",
        series={_of(_WAITING, run="web/periodic-1", task_group="g", reason="no client found"): "500+5x60 stale"},
        fires=(fires(110.0, value=610, exported_job="web"),),
        silent=(90.0, 400.0),
    ),
    Case(
        alert="NomadBatchJobNotStarting",
        name="a large image takes five minutes",
        series={_of(_WAITING, run="web", task_group="g", reason="task t is pending"): "10+5x58 stale"},
        silent=(280.0, 500.0),
    ),
    Case(
        alert="NomadPeriodicJobBlocked",
        name="the first run hangs until it is stopped",
        series={_of(_BLOCKED): "3500+5x60 stale"},
        fires=(fires(110.0, value=3_610, exported_job="web"),),
        silent=(90.0, 400.0),
    ),
    Case(
        alert="NomadPeriodicJobBlocked",
        name="a run takes three periods",
        series={_of(_BLOCKED): "0+5x26 stale"},
        silent=(120.0, 500.0),
    ),
    Case(
        alert="NomadPeriodicJobBlocked",
        name="another exporter knows that its runs take hours",
        series={_of(_BLOCKED): flat(5_000, _LONG), _of(_USUAL, instance="other"): flat(7_200, _LONG)},
        silent=(70.0, 500.0),
    ),
    Case(
        alert="NomadPeriodicJobBlocked",
        name="only other jobs have a usual duration",
        series={
            _of(_BLOCKED): flat(5_000, _LONG),
            _of(_USUAL, region="other"): flat(7_200, _LONG),
            _of(_USUAL, namespace="other"): flat(7_200, _LONG),
            _of(_USUAL, exported_job="other"): flat(7_200, _LONG),
        },
        fires=(fires(70.0, value=5_000, exported_job="web"),),
    ),
)

NUMBERS = {
    "NomadBatchJobNotStarting": {"patience": 600.0},
    "NomadPeriodicJobBlocked": {"patience": 3_600.0},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
