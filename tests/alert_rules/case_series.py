"""Series that many cases share: the leader, the answering servers, and constant values."""

import re

from alert_rules.alerts import silenced_by
from tests.alert_rules.nomad_series import values_text

STEP_SECONDS = 5


def flat(value: float, seconds: float) -> str:
    """Return samples that stay at *value* for *seconds*, both ends included."""
    return f"{value:g}x{int(seconds / STEP_SECONDS)}"


def then(*parts: tuple[float, int]) -> str:
    """Return samples of one value after the other: (value, how many)."""
    return " ".join(f"{value:g}x{count - 1}" for value, count in parts)


def growing(each: float, seconds: float, start: float = 0.0) -> str:
    """Return a counter that grows by *each* a sample."""
    return f"{start:g}+{each:g}x{int(seconds / STEP_SECONDS)}"


def up(seconds: float, *servers: str) -> dict[str, str]:
    """Return servers that answer throughout."""
    return {f'up{{role="server",instance="{server}"}}': flat(1, seconds) for server in servers or ("s1", "s2", "s3")}


def leading(seconds: float, server: str) -> dict[str, str]:
    """Return the counter that grows only on a leader, and what Outrider's agent or `serve` says of that server."""
    return {
        f'nomad_nomad_eval_dequeue_count{{instance="{server}"}}': growing(50, seconds),
        f'outrider_server_is_leader{{instance="{server}",server="{server}"}}': flat(1, seconds),
    }


def led(seconds: float, server: str = "s1", *servers: str) -> dict[str, str]:
    """Return servers that answer. *server* is the leader, and the others receive its heartbeats."""
    names = servers or ("s1", "s2", "s3")
    followers = [name for name in names if name != server]
    return {
        **up(seconds, *names),
        **leading(seconds, server),
        **{f'nomad_raft_rpc_processHeartbeat_count{{instance="{name}"}}': growing(30, seconds) for name in followers},
    }


def rules_group(
    *, failed: str = "7x200", missed: str = "2x200", interval: float = 5, group: str = "g", **target: str
) -> dict[str, str]:
    """Return what a Prometheus says of a group of rules: *failed* and *missed* are its counters, beside 1 try a sample."""
    labels = {"job": "prometheus", "instance": "p1", "rule_group": group} | target
    text = ",".join(f'{name}="{value}"' for name, value in labels.items())
    return {
        f"prometheus_rule_evaluation_failures_total{{{text}}}": failed,
        f"prometheus_rule_group_iterations_missed_total{{{text}}}": missed,
        f"prometheus_rule_group_iterations_total{{{text}}}": growing(1, 1_000, start=9),
        f"prometheus_rule_group_interval_seconds{{{text}}}": flat(interval, 1_000),
    }


def born(selector: str, seconds: float, *births: tuple[int, float]) -> dict[str, str]:
    """Return a counter as a real Nomad exports it: set at each (sample, value), and gone 60 s after the last time."""
    samples: list[float | None] = [None] * (int(seconds / STEP_SECONDS) + 1)
    for birth, value in births:
        for number in range(birth, min(birth + 13, len(samples))):
            samples[number] = value
    return {selector: values_text(samples)}


def unexplained(alert: str) -> dict[str, str]:
    """Return the causes that would silence *alert*, none of which fires; their rules are left out."""
    return {firing(cause): "_x1" for cause in silenced_by(alert)}


EVENTS = "_x6 2x5 5x5 stale _x1 5x9 stale _x3 5x4 1 2x5 stale"
"""A counter with eleven events. It appears at 30 s, and grows at 60 s. A gap of 10 s changes nothing. After a gap of
20 s, its value of 5 counts again at 170 s. It resets at 195 s, and grows once more at 200 s."""


def climbing(*parts: tuple[int, float], start: float = 1_000.0) -> str:
    """Return a counter: (how many samples, how much more at each)."""
    values, total = [start], start
    for count, more in parts:
        for _ in range(count):
            total += more
            values.append(total)
    return " ".join(f"{value:.15g}" for value in values)


def mean_at_150(series: str, labels: str, times: float = 1.0) -> dict[str, str]:
    """
    Return sum and count of a summary whose mean over the minute before 150 s is 23.53 *times*.

    Over half of it and over two it is another, in the sum and in the count; nothing happens on the edge of the windows.
    """
    sums = climbing((6, 0.0), (12, 10.0 * times), (1, 0.0), (5, 40.0 * times), (6, 100.0 * times))
    return {
        f"{series}_sum{{{labels}}}": sums,
        f"{series}_count{{{labels}}}": climbing((6, 0.0), (12, 1.0), (1, 0.0), (5, 2.0), (6, 4.0)),
    }


def next_door(name: str, values: str, labels: str = "") -> dict[str, str]:
    """Return a series in another region of the cluster, and in a region of the same name in another cluster."""
    return {f"{name}{{{place},{labels}}}".replace(",}", "}"): values for place in ('region="far"', 'cluster="other"')}


def firing(alert: str, labels: str = "") -> str:
    """Return the series of *alert* while it fires."""
    return f'ALERTS{{alertname="{alert}",alertstate="firing",{labels}}}'.replace(",}", "}")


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


def with_servers(series: dict[str, str]) -> dict[str, str]:
    """Add the series of single servers that `outrider:servers_up` and `outrider:leader_signals` are the sums of."""
    found = dict(series)
    for selector, values in series.items():
        name, _, place = selector.rstrip("}").partition("{")
        for number in range(1, 6):
            labels = ",".join(filter(None, (f'instance="s{number}"', place)))
            if name == "outrider:servers_up" and number <= max(map(float, samples(values))):
                answers = " ".join(str(int(float(each) >= number)) for each in samples(values))
                found[f"outrider:server_up{{{labels}}}"] = found[f'up{{role="server",{labels}}}'] = answers
            if name == "outrider:leader_signals" and number == 1:
                heard = " ".join("1" if float(each) else "stale" for each in samples(values))
                found[f"outrider:leader_heard{{{labels}}}"] = heard
    return found
