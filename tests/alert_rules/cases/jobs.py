"""Cases of the alerts about jobs and their runs, by what an exporter says of them."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import flat, then

_LONG = 600.0
_WEB = 'instance="exporter",namespace="default",exported_job="web"'
_GROUP = f'{_WEB},task_group="g"'
_SHOP = f'{_GROUP},team="shop"'


def _firing(alert: str) -> dict[str, str]:
    """Return that another alert about the same job fires throughout."""
    labels = 'namespace="default",exported_job="web",task_group="g",severity="warning"'
    return {f'ALERTS{{alertname="{alert}",alertstate="firing",{labels}}}': flat(1, _LONG)}


def _killed(allocation: str, more: str = "") -> str:
    """Return the counter of a task's kills for lack of memory, as its client has it."""
    labels = 'instance="c1",namespace="default",exported_job="web",task_group="g",task="t"'
    return f'nomad_client_allocs_oom_killed{{{more}{labels},alloc_id="{allocation}"}}'


CASES = (
    Case(
        alert="NomadJobDown",
        name="nothing runs for longer than allowed, by two exporters",
        severity="critical",
        series={
            f"outrider_job_down{{{_SHOP}}}": then((0, 12), (1, 60), (0, 49)),
            f"outrider_job_down{{{_SHOP.replace('exporter', 'other')}}}": then((0, 13), (1, 59), (0, 49)),
        },
        fires=(fires(70.0, value=1, namespace="default", exported_job="web", task_group="g", team="shop"),),
        silent=(50.0, 400.0),
    ),
    Case(
        alert="NomadJobDown",
        name="its owner calls it a warning",
        series={f'outrider_job_down{{{_GROUP},severity="warning"}}': flat(1, _LONG)},
        fires=(fires(70.0, exported_job="web"),),
    ),
    Case(
        alert="NomadJobDown",
        name="nothing runs for a moment",
        severity="critical",
        series={f"outrider_job_down{{{_GROUP}}}": f"_x12 {then((0, 5))} stale"},
        silent=(70.0, 300.0),
    ),
    Case(
        alert="NomadJobCrashLooping",
        name="a third failure",
        series={f'outrider_job_failures{{{_GROUP},task="t",reason="exit code 1"}}': then((1, 6), (2, 6), (3, 109))},
        fires=(fires(70.0, value=3, task_group="g"), fires(500.0, value=3)),
        silent=(50.0,),
    ),
    Case(
        alert="NomadJobCrashLooping",
        name="nothing of the group runs any more",
        series={
            f'outrider_job_failures{{{_GROUP},task="t",reason="exit code 1"}}': flat(5, _LONG),
            f"outrider_job_down{{{_GROUP}}}": flat(0, _LONG),
        },
        silent=(70.0, 500.0),
    ),
    Case(
        alert="NomadJobCrashLooping",
        name="its deployment failed first",
        series={
            f'outrider_job_failures{{{_GROUP},task="t",reason="exit code 1"}}': flat(5, _LONG),
            **_firing("NomadDeploymentFailed"),
        },
        silent=(70.0, 500.0),
    ),
    Case(
        alert="NomadJobOutOfMemory",
        name="two tasks were killed",
        series={f"outrider_job_oom_kills{{{_GROUP}}}": f"_x12 {then((1, 6), (2, 50))} stale"},
        fires=(fires(70.0, value=1), fires(300.0, value=2)),
        silent=(50.0, 500.0),
    ),
    Case(
        alert="NomadJobOutOfMemory",
        name="without an exporter, clients tell of it for a minute",
        interval=60.0,
        series={
            _killed("a"): "_x2 1 2 stale",
            _killed("b"): "_x10 1 stale",
            _killed("c").replace('"g"', '"h"'): "_x20 1 stale",
            _killed("run", 'parent_id="tick",').replace('"web"', '"tick/periodic-1"'): "_x2 1 stale",
            'outrider_jobs_left_out{instance="exporter",region="other"}': "0x90",
        },
        fires=(
            fires(300.0, value=2, namespace="default", exported_job="web", task_group="g"),
            fires(900.0, value=3, task_group="g"),
            fires(4_500.0, value=1, task_group="h"),
        ),
        silent=(100.0, 4_900.0),
    ),
    Case(
        alert="NomadJobOutOfMemory",
        name="its owner wants no alerts, and the exporter that knows it is away for a while",
        interval=60.0,
        series={_killed("a"): "_x2 1 stale", 'outrider_jobs_left_out{instance="exporter"}': "0x5 stale _x45 0x20"},
        silent=(300.0, 900.0, 3_000.0),
    ),
    Case(
        alert="NomadJobOutOfMemory",
        name="it keeps failing, which is told",
        series={f"outrider_job_oom_kills{{{_GROUP}}}": flat(4, _LONG), **_firing("NomadJobCrashLooping")},
        silent=(70.0, 500.0),
    ),
    Case(
        alert="NomadDeploymentFailed",
        name="Nomad gave it up",
        series={f'outrider_job_deployment_seconds{{{_WEB},status="failed"}}': "_x12 0+5x100"},
        fires=(fires(70.0, value=10, exported_job="web"), fires(500.0)),
        silent=(50.0,),
    ),
    Case(
        alert="NomadDeploymentFailed",
        name="one is under way, one failed because its tasks do",
        series={
            f'outrider_job_deployment_seconds{{{_WEB},status="running"}}': "0+5x120",
            f'outrider_job_deployment_seconds{{{_WEB},status="failed"}}': "0+5x120",
            **_firing("NomadJobCrashLooping"),
        },
        silent=(70.0, 500.0),
    ),
    Case(
        alert="NomadDeploymentStuck",
        name="no progress for a quarter of an hour",
        series={f'outrider_job_deployment_seconds{{{_WEB},status="running"}}': "700+5x120"},
        fires=(fires(250.0, value=950),),
        silent=(190.0,),
    ),
    Case(
        alert="NomadDeploymentStuck",
        name="canaries that nobody promotes",
        series={f'outrider_job_deployment_seconds{{{_WEB},status="promotion"}}': "3400+5x120"},
        fires=(fires(250.0, value=3_650),),
        silent=(190.0,),
    ),
    Case(
        alert="NomadDeploymentStuck",
        name="canaries that are watched, and one that failed",
        series={
            f'outrider_job_deployment_seconds{{{_WEB},status="promotion"}}': "1000+5x120",
            f'outrider_job_deployment_seconds{{{_WEB},status="failed"}}': "5000+5x120",
            **_firing("NomadDeploymentFailed"),
        },
        silent=(70.0, 500.0),
    ),
    Case(
        alert="NomadAllocationNotStarting",
        name="an image that does not come",
        series={f"outrider_job_pending_seconds{{{_GROUP}}}": "0+5x120"},
        fires=(fires(250.0, value=250, task_group="g"),),
        silent=(235.0,),
    ),
    Case(
        alert="NomadAllocationNotStarting",
        name="an image that takes three minutes",
        series={f"outrider_job_pending_seconds{{{_GROUP}}}": "0+5x36 stale"},
        silent=(170.0, 300.0),
    ),
    Case(
        alert="NomadJobAllocationsMissing",
        name="two have no place for minutes",
        series={f'outrider_job_missing{{{_GROUP},type="service"}}': f"_x12 {then((2, 100))}"},
        fires=(fires(190.0, value=2), fires(500.0, value=2)),
        silent=(50.0, 170.0),
    ),
    Case(
        alert="NomadJobAllocationsMissing",
        name="lost with a client that nobody is told of",
        series={f'outrider_job_missing{{{_GROUP},type="service",cause="client"}}': flat(1, _LONG)},
        fires=(fires(130.0, value=1),),
    ),
    Case(
        alert="NomadJobAllocationsMissing",
        name="lost with a client that is told of, beside one that has no place",
        series={
            f'outrider_job_missing{{{_GROUP.replace("web", "api")},type="service"}}': flat(1, _LONG),
            f'outrider_job_missing{{{_GROUP},type="service",cause="client"}}': flat(1, _LONG),
            'ALERTS{alertname="NomadClientDown",alertstate="firing",severity="warning"}': flat(1, _LONG),
        },
        fires=(fires(190.0, exported_job="api"), fires(500.0, exported_job="api")),
    ),
    *(
        Case(
            alert="NomadJobAllocationsMissing",
            name=f"a warning stays, and no other begins, while {cause} fires",
            series={
                f'outrider_job_missing{{{_GROUP},type="service"}}': flat(1, _LONG),
                f'outrider_job_missing{{{_GROUP.replace("web", "api")},type="service"}}': "_x40 1x80",
                f"outrider_job_unplaced{{{_GROUP.replace('web', 'shop')}}}": "_x40 1x80",
                f'outrider_job_deployment_seconds{{{_WEB.replace("web", "shop")},status="running"}}': "0+5x120",
                f'ALERTS{{alertname="{cause}",alertstate="firing"}}': "_x50 1x70",
            },
            fires=(fires(500.0, exported_job="web"),),
        )
        for cause in ("NomadKeyringBroken", "NomadEvalBrokerPaused", "NomadNoSchedulerWorkers")
    ),
    Case(
        alert="NomadJobAllocationsMissing",
        name="a deployment can place nothing, beside batch jobs that wait for a client",
        series={
            f'outrider_job_unplaced{{{_GROUP},reason="no memory"}}': flat(2, _LONG),
            f'outrider_job_deployment_seconds{{{_WEB},status="running"}}': "0+5x120",
            f"outrider_job_unplaced{{{_GROUP.replace('web', 'report')}}}": flat(1, _LONG),
            f"outrider_job_unplaced{{{_GROUP.replace('default', 'other')}}}": flat(1, _LONG),
            'ALERTS{alertname="NomadZoneDown",alertstate="firing"}': flat(1, _LONG),
        },
        fires=(fires(130.0, value=2, namespace="default", exported_job="web"),),
        silent=(110.0,),
    ),
    Case(
        alert="NomadJobAllocationsMissing",
        name="a zone is down, and a batch job waits whose namesake elsewhere has a deployment",
        series={
            f"outrider_job_unplaced{{{_GROUP}}}": flat(1, _LONG),
            f'outrider_job_missing{{{_GROUP},type="service",cause="client"}}': flat(1, _LONG),
            'ALERTS{alertname="NomadZoneDown",alertstate="firing"}': flat(1, _LONG),
        },
        silent=(130.0,),
    ),
    Case(
        alert="NomadSystemJobMissing",
        name="its client is reported as disconnected while it is pending",
        series={
            f'outrider_job_missing{{{_GROUP},type="system"}}': flat(1, _LONG),
            **dict.fromkeys(_firing("NomadJobAllocationsUnknown"), "_x6 1x100"),
        },
        silent=(70.0,),
    ),
    Case(
        alert="NomadJobSidecarDown",
        name="one sidecar waits for long, and one is restarted",
        series={
            f'outrider_job_sidecars_down{{{_GROUP},task="proxy"}}': "_x12 1x100",
            f'outrider_job_failures{{{_GROUP},task="proxy"}}': then((2, 60), (3, 60)),
            f"outrider_job_sidecars_down{{{_GROUP.replace('web', 'api')}}}": "_x12 1x4 stale",
            f"outrider_job_failures{{{_GROUP.replace('web', 'api')}}}": flat(5, _LONG),
            f"outrider_job_failures{{{_GROUP.replace('default', 'other')}}}": flat(5, _LONG),
        },
        fires=(fires(125.0, value=1, exported_job="web"), fires(295.0)),
        silent=(115.0, 365.0),
    ),
    Case(
        alert="NomadJobSidecarDown",
        name="it keeps failing, which NomadJobCrashLooping reports",
        series={
            f'outrider_job_sidecars_down{{{_GROUP},task="proxy"}}': flat(1, _LONG),
            f'outrider_job_failures{{{_GROUP},task="proxy"}}': flat(4, _LONG),
        },
        silent=(125.0, 295.0),
    ),
    Case(
        alert="NomadJobServiceFailing",
        name="one service never passes, and one starts slowly",
        series={
            f'outrider_job_service_failing{{{_GROUP},service="web"}}': flat(1, _LONG),
            f"outrider_job_service_failing{{{_GROUP.replace('web', 'api')}}}": "1x55 stale",
        },
        fires=(fires(305.0, value=1, exported_job="web"),),
        silent=(270.0, 295.0),
    ),
    Case(
        alert="NomadJobAllocationsUnknown",
        name="its client is disconnected for five minutes",
        series={f"outrider_job_unknown{{{_GROUP}}}": "_x12 1x59 stale"},
        fires=(fires(125.0, value=1, task_group="g"),),
        silent=(115.0, 425.0),
    ),
    Case(
        alert="NomadSystemJobMissing",
        name="it failed on a client",
        series={f'outrider_job_missing{{{_GROUP},type="system"}}': f"_x12 {then((1, 100))}"},
        fires=(fires(130.0, value=1), fires(500.0, value=1)),
        silent=(50.0, 110.0),
    ),
    Case(
        alert="NomadSystemJobMissing",
        name="a service lacks one, a client starts its own",
        series={
            f'outrider_job_missing{{{_GROUP},type="service"}}': flat(1, _LONG),
            f'outrider_job_missing{{{_GROUP},type="system"}}': "_x12 1x8 stale",
        },
        silent=(100.0, 300.0),
    ),
    Case(
        alert="NomadBatchJobFailed",
        name="a run failed",
        series={f"outrider_job_runs_failed{{{_WEB}}}": f"_x12 {then((1, 50))} stale"},
        fires=(fires(70.0, value=1, exported_job="web"),),
        silent=(50.0, 500.0),
    ),
    Case(
        alert="NomadBatchJobFailed",
        name="every run was good",
        series={f"outrider_job_runs_failed{{{_WEB}}}": flat(0, _LONG)},
        silent=(70.0, 500.0),
    ),
    Case(
        alert="NomadPeriodicJobMissed",
        name="it did not start",
        series={f"outrider_job_late_seconds{{{_WEB}}}": "0+5x120"},
        fires=(fires(130.0, value=130),),
        silent=(110.0,),
    ),
    Case(
        alert="NomadPeriodicJobMissed",
        name="a new leader started it",
        series={f"outrider_job_late_seconds{{{_WEB}}}": "0+5x20 stale"},
        silent=(90.0, 300.0),
    ),
    Case(
        alert="NomadBatchJobSlow",
        name="more than three times as long as ever",
        series={
            f"outrider_job_run_seconds{{{_WEB}}}": "500+5x120",
            f"outrider_job_run_usual_seconds{{{_WEB}}}": flat(250, _LONG),
        },
        fires=(fires(310.0, value=810),),
        silent=(150.0, 240.0),
    ),
    Case(
        alert="NomadBatchJobSlow",
        name="a short job that waits, and one without a past",
        series={
            f"outrider_job_run_seconds{{{_WEB}}}": flat(599, _LONG),
            f"outrider_job_run_usual_seconds{{{_WEB}}}": flat(5, _LONG),
            f"outrider_job_run_seconds{{{_WEB.replace('web', 'new')}}}": flat(5_000, _LONG),
        },
        silent=(70.0, 500.0),
    ),
)

NUMBERS = {
    "NomadJobCrashLooping": {"failures": 3.0},
    "NomadJobSidecarDown": {"failures": 3.0},
    "NomadDeploymentStuck": {"patience": 900.0, "promotion": 3600.0},
    "NomadAllocationNotStarting": {"patience": 240.0},
    "NomadPeriodicJobMissed": {"patience": 120.0},
    "NomadBatchJobSlow": {"times": 3.0, "least": 600.0},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
