"""Cases of the one alert about jobs that Nomad's own metrics can fire."""

from tests.alert_rules.case import Case, fires


def _killed(allocation: str, more: str = "") -> str:
    """Return the counter of a task's kills for lack of memory, as its client has it."""
    labels = 'instance="c1",namespace="default",exported_job="web",task_group="g",task="t"'
    return f'nomad_client_allocs_oom_killed{{{more}{labels},alloc_id="{allocation}"}}'


CASES = (
    Case(
        alert="NomadJobOutOfMemory",
        name="one kill is remembered for an hour",
        interval=60.0,
        series={_killed("a"): "_x2 1 stale"},
        fires=(fires(300.0, exported_job="web", task_group="g"), fires(3_600.0)),
        silent=(60.0, 3_900.0),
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
            fires(300.0, namespace="default", exported_job="web", task_group="g"),
            fires(900.0, task_group="g"),
            fires(4_500.0, task_group="h"),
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
)
