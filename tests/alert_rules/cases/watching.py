"""Each branch of the alerts that combine Nomad's metrics with what `serve` sees."""

from tests.alert_rules.case_table import GAP, of, row, since, table, until, window
from tests.alert_rules.cases.server_conditions import C1, S1, S2, S3

DAY = 86_400
_SERVE, _JOBS = of("up", "e", role="exporter"), of("outrider_jobs_left_out", "e")
_DENIED = of("outrider_exporter_source_denied", "e", source="workload")
_LEADERLESS = ("NomadQuorumLost", "NomadNoLeader")


def _blind(reason, process="e"):
    return of("outrider_jobs_blind", process, reason=reason)


def _judged(alert, process="e"):
    return of("outrider_alert_judged_seconds", process, alert=alert)


def _open(alert):
    return of("outrider_alert", "e", alert=alert)


def _second(series):
    return {selector.replace('"e"', '"f"'): value for selector, value in series.items()}


def _certificates(alert, limit, share, **options):
    agent, authority = (of(f"nomad_agent_tls_{kind}_expiration_seconds") for kind in ("cert", "ca"))
    seen, seen_authority = (of(f"outrider_tls_{kind}_expiration_seconds", "e", server="s1") for kind in ("cert", "ca"))
    sources, lifetime = (agent, authority, seen, seen_authority), of("outrider:certificate_lifetime_seconds")
    other_server = {each.replace("s1", "s2"): 900 * DAY for each in sources}
    late, short = 20 * DAY * share, {lifetime: 20 * DAY}

    def twice(source, value):
        return _second({source: value * 0.9}) | {source: value}

    return table(
        alert,
        dict.fromkeys(sources, 800 * DAY) | other_server,
        *(row(f"{each} is near its end", late, short, twice(each, late)) for each in sources),
        *(row(f"{each} is short-lived", False, short, twice(each, late + 1)) for each in (agent, seen)),
        *(row(f"{each} is never excused", limit - 1, short, twice(each, limit - 1)) for each in sources[1::2]),
        *(
            row(f"{each} is at the limit", False, short, {agent: late + 1}, twice(each, limit))
            for each in sources[1::2]
        ),
        row("a lifetime of 35 days is not short", limit - 1, {agent: limit - 1, lifetime: 35 * DAY}),
        row("at the limit", False, {agent: limit}),
        labels={"instance": "s1"},
        **options,
    )


_UNREACHABLE = {_blind("unreachable"): 1, S1: 0, S2: 1}
_CUT_OFF = _UNREACHABLE | {_judged("NomadQuorumLost"): 1}

_LEFT = of("nomad_agent_tls_cert_expiration_seconds", "c1")
_OF_SERVER, _OWN = (of("outrider_tls_cert_lifetime_seconds", "e", server=name) for name in ("s1", "c1"))
_RENEWED = {_LEFT: until(600, 10, then=70)}

CASES = (
    *table(
        "outrider:certificate_lifetime_seconds",
        {_LEFT: 50, of("up", "c1"): 1, _OF_SERVER: 50, S1: 1} | _second({_OF_SERVER: 40}),
        row("a client's certificate lasts as long as a server's", 50),
        row("unless more is left of it", 51 + 35 * DAY, {_LEFT: 51}),
        row("a renewal shows the lifetime", 70, _RENEWED),
        row("a second renewal shows a shorter one", 60, {_LEFT: lambda ago: {900: 70, 450: 60}.get(ago, 10)}),
        row("serve has read the certificate", 90, {_LEFT: since(0, 70, 10), _OWN: 90}, _second({_OWN: 80})),
        seconds=1_200,
        interval=150,
        labels={"instance": "c1"},
    ),
    *_certificates("NomadCertificateAlmostExpired", DAY, 0.02, severity="critical", seconds=180, interval=60),
    *_certificates("NomadCertificateExpiring", 14 * DAY, 0.04, seconds=360, interval=120),
    *table(
        "outrider:denied_sources",
        {_DENIED: 1, _DENIED.replace("workload", "nodes"): 1, _DENIED.replace("workload", "self"): 0},
        row("two sources are denied, and one of another process", 2, _second({_DENIED: 1})),
        labels={"instance": "e"},
    ),
    *table(
        "outrider:servers_in_outage",
        {_SERVE: 1, S1: 0, S2: 1, C1: 0},
        row("half of the servers are down", 1, {_judged("Other"): 1}),
        row("a third of the servers is down", 0, {S3: 1}),
        row("serve finds them alive", 0, {_judged("NomadQuorumLost"): 1}),
        row("no serve watches the region", None, {_SERVE: None, S3: 1}),
    ),
    *table(
        "outrider:jobs_unwatched_by_metrics",
        {_SERVE: 1, _judged("OutriderJobsUnwatched", "f"): 1, C1: until(30, then=0)},
        row("it is denied", 1, {_DENIED: 1}),
        row("it is denied other data", None, {_DENIED: 0, _DENIED.replace("workload", "nodes"): 1}),
        row("it has no leader", None, {_blind("no leader"): 1}),
        row("it failed, and then had no leader", 1, {_blind("no leader"): since(25), _blind("x"): until(30)}),
        row("that was long ago", None, {_blind("no leader"): since(40), _blind("x"): until(45)}),
        row("it has just recovered", 0, {_DENIED: until(5, then=0)}),
        *window("last sample of an older release", _JOBS, 22, (1, None), {_judged("Other"): 1}, value=3, then=GAP),
        row("the older release is gone", None, {_JOBS: until(10, 3)}),
        row("it judges its own sight", None, {_JOBS: 0, _judged("OutriderJobsUnwatched"): 1}),
        row("it cannot evaluate jobs without a leader", None, {_JOBS: 0, _blind("no leader"): 1}),
        row("an older release is denied", 1, {_JOBS: 0, _DENIED: 1}),
        row("it restarts", 1, {_SERVE: until(45, then=0), _DENIED: until(45)}),
        row("it is dead", None, {_SERVE: until(75, then=0), _DENIED: until(75)}),
        row("half of the servers are down", None, _UNREACHABLE, {_judged("Other"): 1}),
        row("a third of the servers is down", 1, _UNREACHABLE, {S3: 1, of("outrider_verdict_quorum_lost", "e"): 0}),
        row("it reports a lost quorum", None, {_DENIED: 1, of("outrider_verdict_quorum_lost", "e"): 1}),
        row("the region has its quorum", 1, _CUT_OFF, {_judged("NomadQuorumLost"): until(15), _open("Other"): 1}),
        row("it no longer evaluates the quorum", None, _CUT_OFF, {_judged("NomadQuorumLost"): until(35)}),
        *(row(f"{each} is open", None, _CUT_OFF, {_open(each): 1}) for each in _LEADERLESS),
        seconds=80,
        labels={"instance": "e"},
    ),
)
