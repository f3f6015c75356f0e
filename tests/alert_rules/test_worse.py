"""No alert on metrics resolves because things got worse. Its own case fires it, and then every target dies."""

import re
from dataclasses import replace

import pytest

from alert_rules.alerts import SPECS
from tests.alert_rules.case import Case, fires
from tests.alert_rules.collection import case_problems, cases
from tests.alert_rules.trial import CaseTrial, Part
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
DEAD_SECONDS = 900.0
"""Longer than the windows of the rules."""
MAY_RESOLVE = {
    "It fires on missing data.": {
        "NomadMetricsMissing",
        "OutriderExporterDown",
        "OutriderBlind",
        "OutriderCopyDown",
        "OutriderPrometheusDown",
        "OutriderAlertmanagerDown",
    },
    "To stop the agent is a remedy.": {"NomadExpectedServersOutdated", "NomadVersionSkew", "NomadClientIneligible"},
    "It notifies nobody.": {"NomadServerCountUnwise", "NomadTaskThrottled"},
    "It counts past events, and another alert names the target that stays down.": {
        "NomadHeartbeatsMissed",
        "NomadMemberFlapping",
        "OutriderRulesFailing",
        "OutriderNotificationsFailing",
    },
    "Its target belongs to no cluster, and another alert reports its death.": {"OutriderConfigRejected"},
    "The task has died with its client.": {"NomadTaskMemoryFilling"},
    "It fires while its target is down, and yields to an outage of the servers.": {"OutriderDiscoveryStale"},
}
MUST_LAST = sorted({spec.alert for spec in SPECS if spec.expr}.difference(*MAY_RESOLVE.values()))

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)]


def problems(case):
    return case_problems(PROMTOOLS[0], CaseTrial(case.name, (Part(replace(case, alone=True)),)))


def samples(text):
    """Yield each sample of promtool's notation."""
    for word in text.split():
        series = re.fullmatch(r"(_|-?[\d.]+(?:e[+-]?\d+)?)([+-].+)?x(\d+)", word)
        if series is None:
            yield word
        elif series[1] == "_":
            yield from "_" * int(series[3])
        else:
            yield from (repr(float(series[1]) + step * float(series[2] or 0)) for step in range(int(series[3]) + 1))


def targets_of(case):
    """Return `up` of every target that *case* implies."""
    given = {selector for selector in case.series if selector.startswith("up{")}
    names = set(re.findall(r'instance="(.*?)"', " ".join(case.series)))
    names -= set(re.findall(r'instance="(.*?)"', " ".join(given)))
    for name in names:
        role = "server" if re.fullmatch(r"s\d", name) else "client" if re.fullmatch(r"c\d", name) else "exporter"
        given.add(f'up{{role="{role}",instance="{name}"}}')
    return given


def dying(case, at):
    """Return the series of *case* until *at*. Then all targets are dead, and later others replace them."""
    alive = int(at / case.interval) + 1
    dead = int(DEAD_SECONDS / case.interval)

    def course(usual, meanwhile):
        return f"{usual}x{alive - 1} {meanwhile}x{dead - 1} {usual}x{dead}"

    series = {name: " ".join([*list(samples(text))[:alive], "stale"]) for name, text in case.series.items()}
    for target in targets_of(case):
        before = series.get(target, f"_x{alive} ").removesuffix("stale")
        series[target] = f"{before}0x{dead - 1} stale"
    series['outrider:leader{instance="s1"}'] = f"1x{alive} stale _x{dead - 2} 1x{dead}"
    series["outrider:clients_down"] = course(0, 1)
    if "outrider:leader_signals" in series:
        series["outrider:leader_signals"] = course(3, 0)
    return series


def firing_case(alert):
    """Return a case of *alert* whose evidence is still there when it fires."""
    firing = (case for case in cases() if case.alert == alert and case.is_firing and not case.table)
    return max(firing, key=_has_samples_when_it_fires)


def _has_samples_when_it_fires(case):
    return any(len(list(samples(text))) * case.interval > case.fires[0].at for text in case.series.values())


@pytest.mark.parametrize("alert", MUST_LAST)
def test_an_alert_outlasts_the_death_of_its_targets_and_ends_after_their_removal(alert):
    case = firing_case(alert)
    at = case.fires[0].at
    firing = [each for each in case.fires if each.at == at]
    moments = (0, 15, 30, 60, 120, DEAD_SECONDS)
    lasting = tuple(replace(each, at=at + seconds, value=None) for each in firing for seconds in moments)

    worse = replace(case, series=dying(case, at), fires=lasting, silent=(at + DEAD_SECONDS + 240,), recorded=())

    assert [] == problems(worse), "set `unknown_while`, or give the reason in MAY_RESOLVE"


def test_a_pending_alert_does_not_fire_because_its_target_died():
    case = firing_case("NomadClientExhausted")

    assert [] == problems(replace(case, series=dying(case, 60), fires=(), silent=(150.0, 300.0, 600.0), recorded=()))


def _alive(instance, values):
    return {f'nomad_client_allocated_memory{{instance="{instance}"}}': values}


_TASK = 'namespace="n",exported_job="web",task_group="g"'
_SHORT = {"outrider:pool_shortage_ratio": "2x160 stale", "outrider:clients_down": "0x160 1x99"}
_SHORT |= _alive("c1", "9x160 stale") | _alive("c2", "9x260")
_DISK = 'instance="c1",disk="d"'
WORSE = {
    "the server dies, and returns with enough memory": (
        "NomadServerMemoryLow",
        {
            'process_resident_memory_bytes{role="server",instance="s1"}': "9e10x160 stale _x39 1x60",
            'up{role="server",instance="s1"}': "1x160 0x39 1x60",
        },
    ),
    "a new client replaces the lost one": ("NomadNoRoomForLostClient", _SHORT | _alive("c3", "_x200 9x60")),
    "the largest client is lost, and its job waits": (
        "NomadNoRoomForLostClient",
        _SHORT | _alive("c3", "9x260") | {"outrider:evaluations_blocked": "0x163 1x36 0x60"},
    ),
    "the task is killed": (
        "NomadTaskMemoryFilling",
        {
            f'outrider:task_memory_filling_ratio{{{_TASK},task="t"}}': "0.95x160 stale",
            f"outrider_job_oom_kills{{{_TASK}}}": "_x161 1x39 stale",
        },
    ),
    "the full disk loses its last inode": (
        "NomadClientDiskFilling",
        {
            f"nomad_client_host_disk_used_percent{{{_DISK}}}": "99x200 50x60",
            f"nomad_client_host_disk_inodes_percent{{{_DISK}}}": "50x160 100x39 50x60",
        },
    ),
    "the slow follower stops answering": (
        "NomadFollowersSlow",
        {
            'nomad_raft_leader_lastContact_sum{instance="s1"}': "0+400x160 99000+9000x39 450000+1x60",
            'nomad_raft_leader_lastContact_count{instance="s1"}': "0+1x261",
            "outrider:contact_milliseconds": "400x160 9000x43 1x56",
        },
    ),
}
"""Each fault gets worse after 40 minutes, and is repaired after 50."""


@pytest.mark.parametrize("name", WORSE)
def test_an_alert_lasts_until_the_worse_fault_is_repaired(name):
    alert, series = WORSE[name]
    lasting = tuple(fires(at) for at in range(2_400, 3_000, 15))

    assert [] == problems(Case(alert=alert, name=name, interval=15.0, series=series, fires=lasting, silent=(3_240.0,)))


@pytest.mark.parametrize("earlier", [90, 115])
def test_two_moments_of_a_condition_do_not_count_as_a_firing_alert(earlier):
    """The metrics of a server look frozen at its first scrape, and again at its death until `server_up` follows."""
    scrapes = earlier // 5
    series = {
        'up{role="server",instance="s1"}': f"1x{scrapes} 0x80",
        'outrider:server_up{instance="s1"}': f"1x{scrapes + 1} 0x79",
        'nomad_runtime_malloc_count{role="server",instance="s1"}': f"0+9x{scrapes} stale",
        'nomad_runtime_heap_objects{role="server",instance="s1"}': f"0+9x{scrapes} stale",
    }
    silent = tuple(float(earlier + seconds) for seconds in range(0, 300, 15))

    assert [] == problems(Case(alert="NomadMetricsFrozen", name="two moments", series=series, silent=silent))
