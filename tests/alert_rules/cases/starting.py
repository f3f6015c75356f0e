"""Cases of the alerts about what keeps tasks from starting, about the test job, and about the memory of servers."""

from tests.alert_rules.case import Case, fires

_GIB = 2**30
_READY = 'nomad_nomad_broker_total_ready{instance="s1"}'
_UNACKED = 'nomad_nomad_broker_total_unacked{instance="s1"}'
_STEP = 'outrider_test_job_failed_step{instance="e"}'
_DENIED = 'outrider_test_job_denied{instance="e",namespace="test"}'
_MEMORY = 'process_resident_memory_bytes{role="server",instance="s1"}'
_UP = 'up{role="server",instance="s1"}'
_LIMIT = 'go_gc_gomemlimit_bytes{role="server",instance="s1"}'


def _second(series):
    """Return *series* as a second exporter has it."""
    return series.replace('instance="e"', 'instance="f"')


def _case(alert, name, series, *firing, silent=(), **more):
    return Case(alert=alert, name=name, series=series, fires=firing, silent=silent, **more)


CASES = (
    _case(
        "NomadServerMemoryLow",
        "a server is unreachable, and its last sample has no staleness marker",
        {_UP: "1x9 0x70", _MEMORY: "100000000x9"},
        silent=(200.0, 300.0),
    ),
    _case(
        "NomadNoSchedulerWorkers",
        "one evaluation waits, and no worker is busy",
        {_READY: "0x9 1x29 0x30", _UNACKED: "0x70", _READY.replace("s1", "s2"): "0x70"},
        fires(110.0, value=1),
        fires(250.0),
        silent=(105.0, 280.0),
    ),
    _case(
        "NomadNoSchedulerWorkers",
        "workers for other job types are busy now and then",
        {_READY: "7x60", _UNACKED: "0 0 0 1 " * 15},
        fires(200.0, value=7),
    ),
    _case(
        "NomadNoSchedulerWorkers",
        "busy workers are seen between two evaluations",
        {_READY: "500x60", _UNACKED: "1 1 1 0 " * 15},
        silent=(200.0,),
    ),
    _case(
        "NomadTestJobFailing",
        "the runs fail at different steps",
        {_STEP: "0x9 1x11 3x27 0x30"},
        fires(200.0, value=3),
        fires(300.0),
        silent=(195.0, 390.0),
    ),
    _case("NomadTestJobFailing", "two runs fail", {_STEP: "0x9 4x23 0x30"}, silent=(165.0, 210.0)),
    _case(
        "NomadTestJobFailing",
        "the job of another process works",
        {_STEP: "1x60", _second(_STEP): "0x60"},
        silent=(250.0,),
    ),
    _case(
        "OutriderTestJobDenied",
        "the token may only read",
        {
            _DENIED: "0x9 1x29 0x30",
            _second(_DENIED): "0x11 1x27 0x30",
            'outrider_jobs_blind{instance="e",reason="consul"}': "1x70",
        },
        fires(140.0, value=1, namespace="test"),
        fires(250.0, namespace="test"),
        silent=(135.0, 340.0),
    ),
    _case(
        "OutriderTestJobDenied",
        "the token has expired",
        {_DENIED: "1x60", 'outrider_jobs_blind{instance="e",reason="denied"}': "1x60"},
        silent=(200.0,),
    ),
    _case(
        "NomadServerMemoryLow",
        "a server without GOMEMLIMIT reaches the configured size",
        {_UP: "1x80", _MEMORY: f"{7 * _GIB}x9 {7.5 * _GIB}x39 {_GIB}x30", _LIMIT: "9223372036854775807x80"},
        fires(170.0, value=0.9375, instance="s1"),
        fires(300.0, instance="s1"),
        silent=(165.0, 510.0),
    ),
    _case(
        "NomadServerMemoryLow",
        "an older Nomad",
        {_UP: "1x80", _MEMORY: f"{8 * _GIB}x40"},
        fires(150.0, value=1, instance="s1"),
    ),
    _case(
        "NomadServerMemoryLow",
        "a small server reaches its GOMEMLIMIT",
        {_UP: "1x80", _MEMORY: f"{_GIB}x40", _LIMIT: f"{_GIB}x40"},
        fires(150.0, value=1, instance="s1"),
    ),
    _case(
        "NomadServerMemoryLow",
        "a large server is just at the threshold of its GOMEMLIMIT, and a client is large",
        {
            _UP: "1x80",
            _MEMORY: f"{9 * _GIB}x40",
            _LIMIT: f"{10 * _GIB}x40",
            _MEMORY.replace("server", "client"): f"{9 * _GIB}x40",
        },
        silent=(150.0,),
    ),
)

NUMBERS = {
    "NomadServerMemoryLow": {"gibibytes": 8.0, "share": 0.9},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
