"""Cases of the alerts about the room that jobs have."""

from tests.alert_rules.case import Case, fires

_LONG = 1_800.0
_ELIGIBLE = 'node_scheduling_eligibility="eligible"'


def _client(
    name: str, promised: float, free: float, *, what: tuple[str, ...] = ("memory", "cpu"), labels: str = _ELIGIBLE
) -> dict[str, str]:
    """Return what a client has promised and may still, of memory as of CPU."""
    return {
        f'nomad_client_{kind}_{each}{{instance="{name}",{labels}}}': f"{value:g}x{int(_LONG / 15)}"
        for each in what
        for kind, value in (("allocated", promised), ("unallocated", free))
    }


def _pool(name: str, promised: float, free: float, what: tuple[str, ...] = ("memory", "cpu")) -> dict[str, str]:
    """Return a node pool of two equal clients."""
    first, second = (
        _client(f"{name}-{number}", promised, free, what=what, labels=f'{_ELIGIBLE},node_pool="{name}"')
        for number in (1, 2)
    )
    return first | second


def _full(what: str, most: float = 900) -> dict[str, str]:
    """Return three clients that are almost full, before and after their class changed, and one that takes nothing."""
    return {
        **_client("c1", most, 200, what=(what,)),
        **_client("c2", 700, 300, what=(what,)),
        **_client("c3", 700, 300, what=(what,)),
        **{
            selector: values
            for name in ("c1", "c2", "c3")
            for selector, values in _client(
                name, 600, 100, what=(what,), labels=f'{_ELIGIBLE},node_class="before"'
            ).items()
        },
        **_client("c4", 5_000, 5_000, what=(what,), labels='node_scheduling_eligibility="ineligible"'),
    }


def _half_full(what: str) -> dict[str, str]:
    return (
        _client("c1", 500, 500, what=(what,))
        | _client("c2", 500, 500, what=(what,))
        | _client("c3", 500, 500, what=(what,))
    )


def _disk(used: str, available: str, device: str = "/dev/sda", labels: str = "") -> dict[str, str]:
    """Return how full a disk is, and what is left of it."""
    labels = f'instance="c1",disk="{device}"{labels}'
    return {
        f"nomad_client_host_disk_used_percent{{{labels}}}": used,
        f"nomad_client_host_disk_available{{{labels}}}": available,
    }


def _inodes(used: float, available: float = 1, device: str = "/dev/sda", client: str = "c1") -> dict[str, str]:
    """Return how many inodes of a disk are used, per cent, and how many bytes are left."""
    labels = f'instance="{client}",disk="{device}"'
    return {
        f"nomad_client_host_disk_inodes_percent{{{labels}}}": f"{used:g}x100",
        f"nomad_client_host_disk_available{{{labels}}}": f"{available:g}x100",
    }


def _memory(available: float, labels: str = "") -> dict[str, str]:
    """Return the memory of a client, of 1000 in all."""
    return {
        f'nomad_client_host_memory_available{{instance="c1"{labels}}}': f"{available:g}x100",
        f'nomad_client_host_memory_total{{instance="c1"{labels}}}': "1000x100",
    }


_GROUP = 'namespace="default",exported_job="web",task_group="g"'
_WEB = f'instance="exporter",{_GROUP}'
_HELD = f'outrider:task_memory_ratio{{{_GROUP},task="server"}}'
_THROTTLED = f'nomad_client_allocs_cpu_throttled_periods{{{_GROUP},task="server"}}'
_KILLED = f"outrider_job_oom_kills{{{_WEB}}}"
_FIVE_MINUTES = 300.0


_MEMORY = (
    Case(
        alert="NomadTaskMemoryFilling",
        name="it leaks",
        interval=_FIVE_MINUTES,
        series={_HELD: "0.8+0.005x39"},
        fires=(fires(8_400.0, value=94, exported_job="web", task="server"),),
        silent=(7_500.0,),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="it leaks, slowly and for days",
        interval=_FIVE_MINUTES,
        series={_HELD: "0.85x288 0.89+0.002x50"},
        fires=(fires(90_900.0, value=91.8, task="server"),),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="it leaks, beside tasks of other groups, jobs and namespaces that were killed",
        interval=_FIVE_MINUTES,
        series={
            _HELD: "0.8+0.005x39",
            **{_KILLED.replace(f'"{name}"', '"other"'): "1x40" for name in ("g", "web", "default")},
        },
        fires=(fires(8_400.0, value=94),),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="it was killed already, of which another alert tells",
        interval=_FIVE_MINUTES,
        series={_HELD: "0.8+0.005x39", _KILLED: "1x40"},
        silent=(8_400.0, 10_800.0),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="it was killed already, of which only its client tells",
        interval=_FIVE_MINUTES,
        series={_HELD: "0.8+0.005x39", f'nomad_client_allocs_oom_killed{{instance="c1",{_GROUP}}}': "_x25 1 stale"},
        silent=(8_400.0, 10_800.0),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="a heap that grows and then stays",
        interval=_FIVE_MINUTES,
        series={_HELD: "0.1x10 0.3+0.2x2 0.95x60"},
        silent=tuple(300.0 * sample for sample in range(12, 40)),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="a cache that grows for hours, to nine tenths",
        interval=_FIVE_MINUTES,
        series={_HELD: "0.5+0.01x40 0.9x30"},
        silent=(10_800.0, 12_000.0, 13_200.0),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="it grows too slowly to reach the limit in four hours",
        interval=_FIVE_MINUTES,
        series={_HELD: "0.91+0.001x30"},
        silent=(4_200.0, 8_400.0),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="a daily peak",
        interval=_FIVE_MINUTES,
        series={_HELD: "0.6x20 0.86+0.005x20 0.6x266 0.86+0.005x20 0.6x20"},
        silent=tuple(300.0 * sample for sample in range(318, 332)),
    ),
    Case(
        alert="NomadTaskMemoryFilling",
        name="it exceeds its reservation, which is no limit",
        interval=_FIVE_MINUTES,
        series={_HELD: "1+0.005x60"},
        silent=(6_000.0, 12_000.0),
    ),
)

_CPU = (
    Case(
        alert="NomadTaskThrottled",
        name="in four fifths of all periods",
        series={_THROTTLED: "0+40x200"},
        fires=(fires(720.0, value=80, exported_job="web", task="server"),),
        silent=(590.0,),
        severity="info",
    ),
    Case(
        alert="NomadTaskThrottled",
        name="in all periods, of which a real Nomad counted a few too many",
        series={_THROTTLED: "0+51x200"},
        fires=(fires(700.0, value=100),),
        severity="info",
    ),
    Case(
        alert="NomadTaskThrottled",
        name="in half of all periods, and in more while it started",
        series={_THROTTLED: "0+40x100 4025+25x200"},
        silent=(490.0, 700.0, 1_400.0),
    ),
)

CASES = (
    *_MEMORY,
    *_CPU,
    Case(
        alert="NomadClientDiskFilling",
        name="it stays full, beside a snap and a CD",
        interval=60.0,
        series=_disk("50x31 95x50", "5000x31 500x50")
        | _inodes(100, device="/dev/loop0")
        | _disk("100x90", "0x90", "/dev/loop0")
        | _disk("100x90", "0x90", "/dev/sr0"),
        fires=(fires(2_400.0, disk="/dev/sda"), fires(4_320.0, disk="/dev/sda")),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="the others are almost full",
        interval=15.0,
        series={**_client("c1", 800, 200), **_client("c2", 700, 300), **_client("c3", 700, 300)},
        fires=(fires(1_000.0, value=1.25),),
        silent=(850.0,),
    ),
    *(
        Case(
            alert="NomadNoRoomForLostClient",
            name=f"one node pool is short of {what}, and the room in another does not help",
            interval=15.0,
            series=_pool("gpu", 100, 900) | _pool("gpu", 800, 200, what=(what,)) | _pool("default", 100, 900),
            fires=(fires(1_000.0, value=2.5, node_pool="gpu"),),
        )
        for what in ("memory", "cpu")
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="the pool is overbooked",
        interval=15.0,
        series=_client("c1", 1_200, -200) | _client("c2", 900, 100),
        fires=(fires(1_000.0, value=1_000),),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="half of each is free",
        interval=15.0,
        series={**_client("c1", 500, 500), **_client("c2", 500, 500), **_client("c3", 500, 500)},
        silent=(1_000.0, 1_500.0),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="memory alone is short",
        interval=15.0,
        series=_full("memory") | _half_full("cpu"),
        fires=(fires(1_000.0, value=1.375),),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="CPU alone is short",
        interval=15.0,
        series=_full("cpu") | _half_full("memory"),
        fires=(fires(1_000.0, value=1.375),),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="both are short, CPU more so",
        interval=15.0,
        series=_full("memory") | _full("cpu", 1_000),
        fires=(fires(1_000.0, value=1.375),),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="the other client has just the room",
        interval=15.0,
        series=_client("c1", 500, 500) | _client("c2", 500, 500),
        silent=(1_000.0,),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="a client that is alone",
        interval=15.0,
        series=_client("c1", 900, 100),
        silent=(1_000.0,),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="a client beside a small one without work",
        interval=15.0,
        series=_client("c1", 900, 100) | _client("c2", 0, 50),
        fires=(fires(1_000.0),),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="only another node pool has room",
        interval=15.0,
        series=_client("c1", 800, 200, labels=f'{_ELIGIBLE},node_pool="gpu"')
        | _client("c2", 800, 200, labels=f'{_ELIGIBLE},node_pool="gpu"')
        | _client("c3", 100, 9_000, labels=f'{_ELIGIBLE},node_pool="default"'),
        fires=(fires(1_000.0, value=2.5, node_pool="gpu"),),
    ),
    Case(
        alert="NomadNoRoomForLostClient",
        name="a client beside a small one with little work",
        interval=15.0,
        series=_client("c1", 900, 150) | _client("c2", 1, 50),
        fires=(fires(1_000.0, value=5.25),),
    ),
    Case(
        alert="NomadClientDiskFilling",
        name="full within four hours",
        interval=15.0,
        series=_disk("70x200", "30000-41x200"),
        fires=(fires(2_000.0, value=70, disk="/dev/sda", instance="c1"),),
        silent=(1_700.0, 1_850.0),
    ),
    Case(
        alert="NomadClientDiskFilling",
        name="almost full and at rest, or filling and almost empty",
        interval=15.0,
        series=_disk("90x200", "1000x200")
        | {key.replace("sda", "sdb"): value for key, value in _disk("50x200", "30000-41x200").items()},
        silent=(2_000.0, 2_500.0),
    ),
    Case(
        alert="NomadClientDiskFilling",
        name="before and after the class of its client changed, beside disks that just suffice",
        interval=15.0,
        series={
            **_disk("70x200", "30000-41x200"),
            **_disk("65x200", "30000-41x200", labels=',node_class="before"'),
            **_disk("60x200", "30000-41x200", "/dev/limit"),
            **_disk("70x200", "30000-20x200", "/dev/slow"),
            **_disk("70x200", "900x119 800x100", "/dev/four-hours"),
        },
        fires=(fires(2_000.0, value=70, disk="/dev/sda", instance="c1"),),
    ),
    Case(
        alert="NomadClientExhausted",
        name="no memory is left",
        series={
            'nomad_client_host_memory_available{instance="c1"}': "500x11 20x100",
            'nomad_client_host_memory_total{instance="c1"}': "1000x111",
        },
        fires=(fires(200.0, value=98, instance="c1"),),
        silent=(50.0, 170.0),
    ),
    Case(
        alert="NomadClientExhausted",
        name="no inodes are left, beside an image that never has any",
        series={
            **_memory(500),
            **_inodes(97),
            **_inodes(96, device="/dev/sdb"),
            **_inodes(100, available=0, device="/dev/loop0"),
        },
        fires=(fires(200.0, value=97, instance="c1"),),
    ),
    Case(
        alert="NomadClientExhausted",
        name="no memory is left, before and after the class of the client changed",
        series={
            **_memory(20),
            **_memory(40, ',node_class="before"'),
            **_inodes(95, client="c2"),
        },
        fires=(fires(200.0, value=98, instance="c1"),),
    ),
    Case(
        alert="NomadClientExhausted",
        name="a tenth of both is left",
        series={
            **_memory(100),
            **_inodes(90),
        },
        silent=(200.0, 400.0),
    ),
)

NUMBERS = {
    "NomadClientDiskFilling": {"used": 60.0, "full": 95.0},
    "NomadClientExhausted": {"used": 95.0},
    "NomadTaskMemoryFilling": {"used": 90.0},
    "NomadTaskThrottled": {"share": 50.0},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
