"""Cases of many jobs side by side: of one name in two namespaces, told of already, at the limit, and seen by two exporters."""

from collections.abc import Mapping

from alert_rules.alerts.jobs import WARNINGS
from tests.alert_rules.case import Case, Fires, fires
from tests.alert_rules.case_series import flat

_LONG = 600.0
_OWNER = {"team": "shop", "severity": "critical", "runbook": "https://shop/web"}
_WEB = {"namespace": "default", "exported_job": "web"}
_CLIENTS_DOWN = ("NomadClientDown", "NomadManyClientsDown")


def _series(name: str, value: float, **labels: str) -> dict[str, str]:
    """Return a series that stays at *value*: of group g of job web, as one exporter has it, unless *labels* differ."""
    found = {"instance": "exporter", **_WEB, "task_group": "g", **labels}
    text = ",".join(f'{label}="{each}"' for label, each in found.items() if each)
    return {f"{name}{{{text}}}": flat(value, _LONG)}


def _told(alert: str, state: str = "firing", **labels: str) -> dict[str, str]:
    """Return another alert about a job, throughout."""
    return _series("ALERTS", 1, instance="", alertname=alert, alertstate=state, **labels)


def _by_two(name: str, most: float, less: float, **labels: str) -> dict[str, str]:
    """Return what two exporters say of a job whose owner chose everything that he may."""
    return _series(name, most, **_OWNER, **labels) | _series(name, less, instance="other", **_OWNER, **labels)


def _explained(alert: str, name: str, value: float, **labels: str) -> dict[str, str]:
    """Return a job that is down, and of which every other warning is told."""
    found = _series(name, value, **labels)
    place = {label: labels[label] for label in _WEB if label in labels}
    found |= _series("outrider_job_down", 1, **place)
    for other in WARNINGS:
        if other != alert:
            found |= _told(other, **place)
    for other in _PRECISE:
        found |= _told(other, **place)
    return found


def _neighbours(
    alert: str,
    name: str,
    most: float,
    less: float,
    limit: float | None,
    more: Mapping[str, str] | None = None,
    elsewhere: Mapping[str, str] | None = None,
    also: tuple[Fires, ...] = (),
    **labels: str,
) -> tuple[Case, Case]:
    """Return a case of jobs of which two fire, and one in which the same are explained.

    *more* and *elsewhere* are further series of the two, and *also* is what fires of them.
    """
    series = _by_two(name, most, less, **labels)
    series |= _explained(alert, name, most, namespace="other", **labels)
    series |= _explained(alert, name, most, exported_job="api", **labels)
    series |= _series(name, most, exported_job="down", **labels) | _series("outrider_job_down", 1, exported_job="down")
    for other in WARNINGS:
        if other != alert:
            series |= _series(name, most, exported_job=other, **labels) | _told(other, exported_job=other)
            series |= _told(other, "pending", exported_job="soon")
    for other in _PRECISE:
        series |= _series(name, most, exported_job=other, **labels) | _told(other, exported_job=other)
        series |= _told(other, "pending", exported_job="soon")
        # It comes when the alert fires already, and does not end it.
        series |= dict.fromkeys(_told(other, exported_job="soon"), "_x60 1x60")
    series |= _series(name, most, exported_job="soon", **labels) | _told("NomadJobAtMaximum", exported_job="soon")
    # A precise warning alone explains a job whose namesakes fire, here and in the second case.
    series |= _series(name, most, exported_job="api", namespace="third", **labels)
    series |= _series(name, most, exported_job="soon", namespace="third", **labels)
    series |= _told("NomadJobSidecarDown", exported_job="soon", namespace="third")
    if limit is not None:
        series |= _series(name, limit, exported_job="limit", **labels)
    group = {} if "Deployment" in alert else {"task_group": "g"}
    return (
        Case(
            alert=alert,
            name="jobs of which others are down or told of, one at the limit, one by two exporters",
            series=series | dict(more or {}),
            fires=(
                fires(500.0, value=most, **_WEB, **group, **_OWNER),
                fires(500.0, value=most, exported_job="soon"),
                fires(500.0, value=most, exported_job="api", namespace="third"),
                *also,
            ),
        ),
        Case(
            alert=alert,
            name="jobs of the same names that are down and told of",
            series=_explained(alert, name, most, **labels)
            | _explained(alert, name, most, exported_job="soon", **labels)
            | _series(name, most, exported_job="api", namespace="third", **labels)
            | _told("NomadJobSidecarDown", exported_job="api", namespace="third")
            | _told("NomadJobAtMaximum")
            | dict(elsewhere or {}),
            silent=(500.0,),
        ),
    )


def _owned(alert: str, name: str, most: float, less: float, limit: float, *, of_a_group: bool) -> Case:
    """Return a case of a job by two exporters, and of one at the limit."""
    group = {"task_group": "g"} if of_a_group else {}
    return Case(
        alert=alert,
        name="by two exporters, with all that its owner chose, and one at the limit",
        series=_by_two(name, most, less) | _series(name, limit, exported_job="limit"),
        fires=(fires(500.0, value=most, **_WEB, **group, **_OWNER),),
    )


def _precise(alert: str, name: str) -> tuple[Case, Case]:
    """Return cases of a warning that yields only to an outage of its own job."""
    down = _series(name, 2, exported_job="down") | _series("outrider_job_down", 0, exported_job="down")
    return (
        Case(
            alert=alert,
            name="by two exporters, beside jobs that are down or have none",
            series=_by_two(name, 3, 2)
            | down
            | _series(name, 0, exported_job="none")
            | _series("outrider_job_down", 1, namespace="other"),
            fires=(fires(500.0, value=3, task_group="g", **_WEB, **_OWNER),),
        ),
        Case(
            alert=alert,
            name="a job of the same name that is down",
            series=_series(name, 2) | _series("outrider_job_down", 1),
            silent=(500.0,),
        ),
    )


_PRECISE = {
    "NomadJobSidecarDown": "outrider_job_sidecars_down",
    "NomadJobServiceFailing": "outrider_job_service_failing",
    "NomadJobAllocationsUnknown": "outrider_job_unknown",
}
_DEPLOYMENT = "outrider_job_deployment_seconds"
_MISSING = "outrider_job_missing"
_RUN, _USUAL = "outrider_job_run_seconds", "outrider_job_run_usual_seconds"


def _client_alerts(state: str, *alerts: str) -> dict[str, str]:
    return {f'ALERTS{{alertname="{alert}",alertstate="{state}"}}': flat(1, _LONG) for alert in alerts}


CASES = (
    *(case for alert, name in _PRECISE.items() for case in _precise(alert, name)),
    *_neighbours("NomadJobCrashLooping", "outrider_job_failures", 5, 4, 2, task="t", reason="exit code 1"),
    *_neighbours("NomadJobOutOfMemory", "outrider_job_oom_kills", 5, 4, 0),
    *_neighbours(
        "NomadDeploymentFailed",
        _DEPLOYMENT,
        50,
        40,
        None,
        more=_series(_DEPLOYMENT, 0, exported_job="now", status="failed")
        | _series(_DEPLOYMENT, 50, exported_job="under-way", status="running"),
        also=(fires(500.0, value=0, exported_job="now"),),
        status="failed",
    ),
    *_neighbours(
        "NomadDeploymentStuck",
        _DEPLOYMENT,
        1_000,
        950,
        900,
        more={
            **_by_two(_DEPLOYMENT, 4_000, 3_700, exported_job="canary", status="promotion"),
            **_series(_DEPLOYMENT, 3_600, exported_job="watched", status="promotion"),
            **_series(_DEPLOYMENT, 5_000, exported_job="failed", status="failed"),
            # One exporter has not heard yet that the canaries are healthy.
            **_series(_DEPLOYMENT, 950, exported_job="heard", status="running"),
            **_series(_DEPLOYMENT, 3_700, exported_job="heard", status="promotion", instance="other"),
        },
        also=(
            fires(500.0, value=4_000, exported_job="canary", **_OWNER),
            fires(500.0, value=950, exported_job="heard"),
        ),
        status="running",
    ),
    *_neighbours("NomadAllocationNotStarting", "outrider_job_pending_seconds", 300, 250, 240),
    *_neighbours(
        "NomadJobAllocationsMissing",
        _MISSING,
        3,
        2,
        0,
        more={
            **_series(_MISSING, 1, exported_job="lost", type="service", cause="client"),
            **_series(_MISSING, 1, exported_job="system", type="system"),
            **_series(_MISSING, 1, exported_job="system", type="system", cause="client"),
            **_client_alerts("pending", *_CLIENTS_DOWN),
        },
        elsewhere={
            **_series(_MISSING, 1, exported_job="lost", type="service", cause="client"),
            **_client_alerts("pending", "NomadClientDown"),
            **_client_alerts("firing", "NomadManyClientsDown"),
        },
        also=(fires(500.0, value=1, exported_job="lost"),),
        type="service",
    ),
    *_neighbours("NomadSystemJobMissing", _MISSING, 3, 2, 0, type="system"),
    _owned("NomadJobDown", "outrider_job_down", 3, 2, 0, of_a_group=True),
    _owned("NomadJobAtMaximum", "outrider_job_at_maximum_seconds", 4_000, 3_700, 3_600, of_a_group=True),
    _owned("NomadBatchJobFailed", "outrider_job_runs_failed", 3, 2, 0, of_a_group=False),
    _owned("NomadPeriodicJobMissed", "outrider_job_late_seconds", 200, 150, 120, of_a_group=False),
    _owned("NomadBatchJobNotStarting", "outrider_job_run_waiting_seconds", 700, 650, 600, of_a_group=False),
    _owned("NomadPeriodicJobBlocked", "outrider_job_blocked_seconds", 4_000, 3_700, 3_600, of_a_group=False),
    Case(
        alert="NomadBatchJobSlow",
        name="by two exporters, and others that take as long as they may",
        series={
            **_by_two(_RUN, 2_000, 1_900),
            **_series(_USUAL, 600),
            **_series(_USUAL, 500, instance="other"),
            **_series(_RUN, 1_800, namespace="other"),
            **_series(_USUAL, 600, namespace="other"),
            **_series(_USUAL, 500, namespace="other", instance="other"),
            **_series(_RUN, 600, exported_job="short"),
            **_series(_USUAL, 100, exported_job="short"),
        },
        fires=(fires(500.0, value=2_000, **_WEB, **_OWNER),),
    ),
)
