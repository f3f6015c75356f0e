"""Pieces of PromQL that several rules share."""

OF_THE_LEADER = "and on (cluster, region, instance) outrider:leader"
"""Keeps only the leader's series. A former leader goes on exporting its gauges for a minute."""

SERVERS_GONE = '(avg by (cluster, region) (up{role="server"}) <= 0.5 or outrider_verdict_quorum_lost == 1)'

ALIVE = 'nomad_memberlist_node_instances{node_state="alive"}'


def growing(counter: str) -> str:
    """Return PromQL for the series of *counter* that grew between the last two scrapes, and still exist."""
    return f"(irate({counter}[$range]) > 0 and {counter})"


def mean(summary: str) -> str:
    """Return PromQL for the mean of a *summary* on each server that has new observations."""
    return f"rate({summary}_sum[$mean]) / (rate({summary}_count[$mean]) > 0)"


def counted(counter: str, over: str, *, as_moments: bool = False) -> str:
    """Return PromQL for the events of each series of a short-lived *counter* within the range *over*.

    `increase()` misses most of them, because the series first appears at 1 and expires after 60 s. A series that
    returns within 15 s has only missed a scrape. *as_moments* counts simultaneous events once.
    """
    growth = f"{counter} - ({counter} offset $scrape or last_over_time({counter}[15s] offset $scrape) or 0 * {counter})"
    clamped = f"clamp({growth}, 0, 1)" if as_moments else f"clamp_min({growth}, 0)"
    return f"sum_over_time({clamped}[{over}:$scrape])"


def own(series: str) -> str:
    """Return PromQL that merges *series* from our agent and our exporter into one series per server.

    One exporter target reports on several servers, so the `server` label becomes `instance`. An unreachable server has
    no series from the exporter, just as a dead agent has none. If both report, the greater value wins; the exporter's
    value is up to one poll older.
    """
    return f"""
    max by (cluster, region, instance) (
      label_replace(
        max by (cluster, region, server) ({series}),
        "instance", "$1", "server", "(.+)"
      )
    )
    """


def lesser(one: str, other: str) -> str:
    """Return PromQL for the lesser of two values per region. If one is missing, the other is used."""
    # The label keeps `or` from dropping the second value.
    return f'min by (cluster, region) (label_replace({one}, "count", "first", "", "") or ({other}))'
