"""Cases of the alerts about certificates, from Nomad's metrics and from what `serve` has read."""

from tests.alert_rules.case_table import of, row, server, since, table, until

DAY = 86_400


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


_LEFT = of("nomad_agent_tls_cert_expiration_seconds", "c1")
_OF_SERVER, _OWN = (of("outrider_tls_cert_lifetime_seconds", "e", server=name) for name in ("s1", "c1"))
_RENEWED = {_LEFT: until(600, 10, then=70)}

CASES = (
    *table(
        "outrider:certificate_lifetime_seconds",
        {_LEFT: 50, of("up", "c1"): 1, _OF_SERVER: 50, server(): 1} | _second({_OF_SERVER: 40}),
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
)
