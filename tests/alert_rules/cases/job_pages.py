"""Cases of alerts about jobs that must stay open while the exporter is dead, blind or restarting."""

from collections.abc import Iterable

from alert_rules.alerts.jobs import WARNINGS
from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import STEP_SECONDS
from tests.alert_rules.nomad_series import values_text

_END = 1_000
_OWNER = {"team": "shop", "severity": "critical", "runbook": "https://shop/web"}
_GROUP = {"namespace": "default", "exported_job": "web", "task_group": "g"}
_NEIGHBOURS = ({"namespace": "other"}, {"exported_job": "api"}, {"task_group": "h"})
_ONE_LABEL = (*_NEIGHBOURS, {"team": "shop"}, {"severity": "warning"}, {"runbook": "https://shop/web"})
_Spans = Iterable[tuple[int, int]]


def _series(name: str, spans: _Spans, value: float | None, **labels: str) -> dict[str, str]:
    """Return a series that is there from the start of each span until before its end; None is the time of the scrape."""
    samples: list[float | None] = [None] * (_END // STEP_SECONDS + 1)
    for start, end in spans:
        for second in range(start, end, STEP_SECONDS):
            samples[second // STEP_SECONDS] = second if value is None else value
    text = ",".join(f'{label}="{each}"' for label, each in ({"instance": "e1"} | labels).items() if each)
    return {f"{name}{{{text}}}": values_text(samples)}


def _sees(*spans: tuple[int, int], namespace: str = "default", **labels: str) -> dict[str, str]:
    return _series("outrider_namespace_seen_seconds", spans, None, namespace=namespace, **labels)


def _page(start: int, end: int, due: float, seen_until: int = 0, together: str = "", **labels: str) -> dict[str, str]:
    """Return what an exporter says of a group that is down; it is blind from *seen_until* on, if that is given."""
    group = _GROUP | labels
    return (
        _series("outrider_job_down", [(start, end)], 2, together=together, **group)
        | _series("outrider_job_paged_seconds", [(start, end)], due, together=together, **group)
        | _series("outrider_job_outage_seen_seconds", [(start, seen_until or end)], None, **group)
    )


def _ended(start: int, end: int, together: str = "") -> dict[str, str]:
    """Return what an exporter says after a page has ended."""
    group = {"namespace": "default", "exported_job": "web", "task_group": "g"}
    return _series("outrider_job_paged_seconds", [(start, end)], 0, together=together, **group)


def _joined(*parts: dict[str, str]) -> dict[str, str]:
    """Return *parts* as one; where two have the same series, the samples of the later one follow."""
    found: dict[str, list[str]] = {}
    for part in parts:
        for selector, values in part.items():
            words = values.split()
            before = found.get(selector, words)
            found[selector] = [old if new == "_" else new for old, new in zip(before, words, strict=True)]
    return {selector: " ".join(words) for selector, words in found.items()}


def _down(name: str, *parts: dict[str, str], open_at: Iterable[float] = (), silent: Iterable[float] = ()) -> Case:
    return Case(
        alert="NomadJobDown",
        name=name,
        severity="critical",
        series=_joined(*parts),
        fires=tuple(fires(at, exported_job="web", task_group="g") for at in open_at),
        silent=tuple(silent),
    )


_PAGES = (
    _down(
        "the exporter dies, and the page lasts as long as the memory",
        _sees((0, 200)),
        _sees((0, _END), namespace="other", instance="e2"),
        _page(100, 200, 100),
        open_at=(105, 205, 790),
        silent=(95, 805),
    ),
    _down(
        "the exporter is blind, and then sees the group serve",
        _sees((0, 200), (400, _END)),
        _page(100, 400, 100, seen_until=200),
        open_at=(205, 395),
        silent=(405,),
    ),
    _down(
        "the exporter restarts, and does not know for how long the group has not served",
        _sees((0, 200), (300, _END)),
        _page(100, 200, 100),
        _series(
            "outrider_job_outage_seen_seconds",
            [(300, 400)],
            None,
            namespace="default",
            exported_job="web",
            task_group="g",
        ),
        open_at=(205, 305, 395),
        silent=(405,),
    ),
    _down(
        "a group stays in doubt for longer than the memory",
        _sees((0, _END)),
        _page(100, 200, 100),
        _series("outrider_job_outage_seen_seconds", [(195, _END)], None, **_GROUP),
        open_at=(790,),
        silent=(805,),
    ),
    _down(
        "one exporter dies, and a second one sees the group serve",
        _sees((0, 200)),
        _page(100, 200, 100),
        _sees((0, _END), instance="e2"),
        _page(105, 400, 105, instance="e2"),
        open_at=(100, 205, 395),
        silent=(405,),
    ),
    _down(
        "the outage ends while Prometheus restarts, so that nothing marks its last sample stale",
        _sees((0, 200), (260, _END)),
        {selector: values.replace("stale", "_") for selector, values in _page(100, 200, 100).items()},
        _ended(260, 400),
        open_at=(195,),
        silent=(265, 495),
    ),
    _down(
        "the exporter reports the end, and the last sample of the outage is not marked stale",
        _sees((0, _END)),
        {selector: values.replace("stale", "_") for selector, values in _page(100, 200, 100).items()},
        _ended(200, 400),
        open_at=(195,),
        silent=(200, 205),
    ),
    _down(
        "another exporter has a newer view without the outage",
        _sees((0, _END), instance="e2"),
        _page(100, 400, 100, seen_until=200),
        open_at=(205, 395),
        silent=(405,),
    ),
    _down(
        "an older exporter's last sample is not marked stale",
        {
            selector: values.replace("stale", "_")
            for selector, values in _series("outrider_job_down", [(100, 200)], 2, **_GROUP).items()
        },
        open_at=(195, 215),
        silent=(220,),
    ),
    _down(
        "the job is stopped, and the exporter dies later",
        _sees((0, 300)),
        _page(100, 200, 100),
        open_at=(195,),
        silent=(205, 305, 395),
    ),
    _down(
        "an outage ended before the exporter died, and another group never paged",
        _sees((0, 60)),
        _page(20, 50, 20),
        _series(
            "outrider_job_outage_seen_seconds", [(0, 60)], None, namespace="default", exported_job="web", task_group="h"
        ),
        silent=(105, 205, 395, 790),
    ),
    Case(
        alert="NomadJobDown",
        name="`together` is that of this outage, across a restart of the exporter",
        severity="critical",
        series=_joined(
            _sees((0, 200), (300, _END)),
            _page(20, 50, 20),
            _page(100, 200, 100, together="yes"),
            _page(300, 400, 0.5),
        ),
        fires=tuple(fires(at, value=100, together="yes") for at in (105, 205, 305, 395)),
        silent=(95, 405),
    ),
    Case(
        alert="NomadJobDown",
        name="`together` of an earlier outage does not return when the exporter restarts",
        severity="critical",
        series=_joined(
            _sees((0, 200), (300, _END)),
            _page(20, 50, 20, together="yes"),
            _ended(50, 90, together="yes"),
            _page(100, 200, 100),
            _page(300, 400, 0.5),
        ),
        fires=(*(fires(at, value=100) for at in (105, 205)), *(fires(at, value=0.5) for at in (305, 395))),
    ),
    _down(
        "a page has ended, and a restarted exporter finds the group in a deployment",
        _sees((0, 200), (300, _END)),
        _page(20, 50, 20),
        _ended(50, 90),
        _series(
            "outrider_job_outage_seen_seconds",
            [(300, 400)],
            None,
            namespace="default",
            exported_job="web",
            task_group="g",
        ),
        open_at=(45,),
        silent=(55, 205, 305, 395),
    ),
    Case(
        alert="NomadJobDown",
        name="the exporter dies while groups are down that differ in one label",
        severity="critical",
        series=_joined(
            _sees((0, 200)),
            _sees((0, 200), namespace="other"),
            _page(100, 200, 100),
            *(_page(110, 200, 110, **labels) for labels in _ONE_LABEL),
        ),
        fires=(*(fires(395, value=110, **labels) for labels in _ONE_LABEL), fires(395)),
    ),
    Case(
        alert="NomadJobDown",
        name="groups that differ in one label have recovered",
        severity="critical",
        series=_joined(
            _sees((0, 200)),
            _sees((0, 200), namespace="other"),
            _page(100, 200, 100, together="yes"),
            _page(105, 200, 105, together="yes", instance="e2"),
            _sees((0, 200), instance="e2"),
            *(_page(20, 50, 20, **labels) for labels in _ONE_LABEL),
        ),
        fires=(fires(395, value=105, together="yes"),),
    ),
    Case(
        alert="NomadJobDown",
        name="only an older exporter knows of groups that differ in one label",
        severity="critical",
        series=_joined(
            _sees((0, 200)),
            _page(100, 200, 100),
            *(_series("outrider_job_down", [(0, _END)], 1, together="yes", **_GROUP | labels) for labels in _ONE_LABEL),
        ),
        fires=(*(fires(395, together="yes", **labels) for labels in _ONE_LABEL), fires(395)),
    ),
)

_TROUBLE: dict[str, tuple[str, float, dict[str, str]]] = {
    "NomadJobCrashLooping": ("outrider_job_failures", 5, {}),
    "NomadJobOutOfMemory": ("outrider_job_oom_kills", 5, {}),
    "NomadDeploymentFailed": ("outrider_job_deployment_seconds", 50, {"status": "failed"}),
    "NomadDeploymentStuck": ("outrider_job_deployment_seconds", 1_000, {"status": "running"}),
    "NomadAllocationNotStarting": ("outrider_job_pending_seconds", 300, {}),
    "NomadJobAllocationsMissing": ("outrider_job_missing", 2, {"type": "service"}),
    "NomadSystemJobMissing": ("outrider_job_missing", 2, {"type": "system"}),
    "NomadJobAtMaximum": ("outrider_job_at_maximum_seconds", 4_000, {}),
    "NomadBatchJobFailed": ("outrider_job_runs_failed", 2, {}),
    "NomadPeriodicJobMissed": ("outrider_job_late_seconds", 200, {}),
}
"""A series that makes each alert fire."""


def _outlasting(alert: str, name: str, value: float, labels: dict[str, str]) -> tuple[Case, ...]:
    """Return cases in which the exporter dies at 400 s, starts at 500 s and sees from 600 s on."""
    group = {"namespace": "default", "task_group": "g"} | labels
    trouble = _series(name, [(0, 400)], value, exported_job="web", **group)
    return (
        Case(
            alert=alert,
            name="open while the exporter is dead and starting, until it sees",
            series=trouble
            | _series(name, [(0, 400), (600, _END)], value, exported_job="owned", **group, **_OWNER)
            | _series(name, [(0, 380)], value, exported_job="ended", **group)
            | _series("outrider_jobs_left_out", [(0, 400), (500, _END)], 0)
            | _series("outrider_jobs_blind", [(500, 600)], 1, reason="starting")
            | _series("outrider_jobs_blind", [(600, _END)], 1, reason="consul")
            | _series("outrider_jobs_blind", [(0, _END)], 1, reason="denied", instance="e2"),
            fires=(
                *(fires(at, exported_job="web") for at in (395, 405, 595)),
                *(fires(at, exported_job="owned", **_OWNER) for at in (395, 405, 595, 605)),
            ),
        ),
        Case(
            alert=alert,
            name="not kept open in a region that never had a seeing exporter",
            series=trouble,
            silent=(405,),
        ),
    )


def _missing(start: int, end: int, **labels: str) -> dict[str, str]:
    group = _GROUP | labels
    return _series("outrider_job_missing", [(start, end)], 2, type="system", **group)


_REASONS = ("starting", "denied", "unreachable", "no leader", "unreadable")
_MISSING = 'outrider_job_missing{type="system",instance="e1",namespace="default",exported_job="web",task_group="g"}'

_SHARED_CLAUSE = (
    Case(
        alert="NomadSystemJobMissing",
        name="only what fired stays open, for every reason, beside the last verdicts of a blind exporter",
        series=_joined(
            _missing(0, 100),
            _missing(80, 100, exported_job="pending"),
            *(_missing(0, _END, instance="e2", **labels) for labels in _NEIGHBOURS),
            _series("outrider_jobs_left_out", [(0, _END)], 0),
            *(
                _series("outrider_jobs_blind", [(100 + 20 * number, 120 + 20 * number)], 1, reason=reason)
                for number, reason in enumerate(_REASONS)
            ),
            _series("outrider_jobs_blind", [(0, _END)], 1, reason="denied", instance="e2"),
            _series("ALERTS", [(0, _END)], 1, instance="", alertname="NomadClientDown", alertstate="firing"),
        ),
        fires=(
            *(fires(at, **labels) for at in (195, 205) for labels in _NEIGHBOURS),
            fires(195, value=-1, namespace="default", exported_job="web", task_group="g"),
        ),
    ),
    Case(
        alert="NomadSystemJobMissing",
        name="it ends while the exporter sees",
        series=_missing(0, 100)
        | _series("outrider_jobs_left_out", [(0, _END)], 0)
        | _series("ALERTS", [(0, _END)], 1, instance="", alertname="NomadClientDown", alertstate="firing"),
        silent=(195,),
    ),
    Case(
        alert="NomadSystemJobMissing",
        name="not open beside regions that had an exporter",
        interval=240.0,
        series={_MISSING: "1x3 stale"},
        silent=(86_400.0,),
    ),
    Case(
        alert="NomadSystemJobMissing",
        name="open for a day without an exporter",
        interval=240.0,
        series={_MISSING: "1x3 stale", 'outrider_jobs_left_out{instance="e1"}': "0x3 stale"},
        fires=(fires(86_400.0),),
        silent=(87_600.0,),
    ),
)

_PORTABLE = {
    "NomadJobSidecarDown": ("outrider_job_sidecars_down", 2),
    "NomadJobServiceFailing": ("outrider_job_service_failing", 2),
    "NomadJobAllocationsUnknown": ("outrider_job_unknown", 2),
    "NomadBatchJobNotStarting": ("outrider_job_run_waiting_seconds", 700),
    "NomadPeriodicJobBlocked": ("outrider_job_blocked_seconds", 4_000),
}

CASES = (
    *(
        Case(
            alert=alert,
            name="open while the exporter restarts, for a minute",
            series=_series(name, [(0, 400)], value, **_GROUP) | _series(name, [(0, 400)], value, **_GROUP | _OWNER),
            fires=(*(fires(at, exported_job="web") for at in (395, 455)), *(fires(at, **_OWNER) for at in (395, 455))),
            silent=(470,),
        )
        for alert, (name, value) in _PORTABLE.items()
    ),
    *(
        Case(
            alert=alert,
            name="neither a short break nor a page ends it",
            series=_series(name, [(0, 600)], value, **_GROUP, **labels)
            | _joined(
                _series("outrider_job_down", [(300, 400)], 0, **_GROUP),
                _series("outrider_job_down", [(400, 600)], 1, **_GROUP),
            ),
            fires=tuple(fires(at, exported_job="web") for at in (395, 405)),
            silent=(605,),
        )
        for alert, (name, value, labels) in _TROUBLE.items()
        if alert in WARNINGS
    ),
    *_SHARED_CLAUSE,
    *_PAGES,
    *(case for alert, trouble in _TROUBLE.items() for case in _outlasting(alert, *trouble)),
)

NUMBERS = {"NomadJobDown": {"memory": 600.0}}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
