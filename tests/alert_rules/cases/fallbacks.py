"""When a fall-back on Nomad's metrics opens, stays open, and gives way to `serve` or to another alert."""

from alert_rules.alerts import BY_NAME
from alert_rules.queries.series import BY_METRICS, DISPROVED, FALLBACK, labels_of
from telemetry.alerting import alerts
from tests.alert_rules.case_table import GAP, given, row, since, table, until, window
from tests.alert_rules.cases.records import edges, judges, record

_PAGES = (alerts.QUORUM_LOST, alerts.NO_LEADER, alerts.ZONE_DOWN, alerts.MANY_CLIENTS_DOWN)
_HOLDS = {
    alerts.QUORUM_LOST: 5,
    alerts.NO_LEADER: 5,
    alerts.TWO_LEADERS: 20,
    alerts.ZONE_DOWN: 15,
    alerts.AT_RISK: 40,
    alerts.SHRUNK: 45,
    alerts.SERVER_DOWN: 130,
    alerts.SERVER_UNHEALTHY: 215,
    alerts.MANY_CLIENTS_DOWN: 20,
    alerts.CLIENT_DOWN: 25,
    alerts.DRAIN_STUCK: 3_600,
    alerts.JOBS_UNWATCHED: 60,
}
_SERVER, _CLIENT = (f'up{{role="{role}",instance="{role}",datacenter="x"}}' for role in ("server", "client"))
_HISTORY = 130


def _labels(alert):
    return dict.fromkeys(labels_of(alert)[2:], "e" if alert.is_own else "x")


def _of(series, alert, **labels):
    text = ",".join(f'{name}="{value}"' for name, value in (_labels(alert) | labels).items())
    return series[alert].name + (text and f"{{{text}}}")


def _judged(name):
    return f'outrider_alert_judged_seconds{{alert="{name}",instance="e"}}'


def _disproof(alert):
    return f'{DISPROVED[alert].name}{{alert="{alert.name}"}}'


def _holding(alert, yes, no, step=5):
    shown, hold = _of(BY_METRICS, alert), _HOLDS[alert]

    def course(changes):
        return {shown: lambda ago: changes.get(ago, int(ago <= hold))}

    yield row("the fault has lasted long enough", yes)
    yield row("the fault is too young", no, course({hold: 0}))
    yield row("Prometheus is too young", no, {shown: since(hold - step)})
    yield row("Prometheus missed the start", no, course({hold: GAP}))
    yield row("the fault has just ended", no, course({0: 0}))
    yield row("its series has just ended", no, course({0: None}))
    yield row("the fault was interrupted", no, course({hold - step: 0}))


def _giving_way(alert, yes, no):
    yield from window("serve died", _judged(alert.name), 12 if alert in _PAGES else 90, (no, yes))
    yield row("serve evaluates only another alert", yes, {_judged("Other"): 1})


def _stalling(alert, yes, no):
    yield from window("remote write stalled", _judged(alert.name), 82, (no, yes), then=GAP)
    yield from _giving_way(alert, yes, no)


def _of_alert(alert):
    """Yield the cases of the alert's own rule."""
    is_held, step = alert in _HOLDS and alert not in FALLBACK, 30 if alert is alerts.DRAIN_STUCK else 5
    shown = _of(FALLBACK if alert in FALLBACK else BY_METRICS, alert)
    hold = _HOLDS[alert] if is_held else 0
    usual = {shown: since(hold, before=0)} | ({DISPROVED[alert].name: None} if alert in DISPROVED else {})
    options = {"labels": _labels(alert), "severity": BY_NAME[alert.name].severity.value, "interval": step}
    rows = _holding(alert, 1, False, step) if is_held else (row("open", 1), row("closed", False, {shown: 0}))
    target = {'up{role="exporter",instance="e"}': 1} if alert.is_own else {}
    left = row("a dead serve left it open", 8, record(alert, 5, 10, zone="x", incident="2"), target)
    giving_way = () if alert in FALLBACK else _giving_way(alert, 1, False)  # `_of_state` has the others.
    yield from table(alert.name, usual, *rows, left, *giving_way, seconds=hold + 150, **options)


def _yielding(other, yes, no):
    """Yield rows in which only an open record of *other* keeps the fall-back closed."""
    for name, series, at, is_open in edges(other):
        later = {selector: "_ " * ((_HISTORY - at) // 5) + values for selector, values in series.items()}
        yield row(f"{other.name}: {name}", no if is_open else yes, later)
    group = [spec.judged for spec in BY_NAME.values() if spec.judged and spec.group is BY_NAME[other.name].group]
    sibling = next(each for each in reversed(group) if each is not other)
    yield row("another alert of its group is open", yes, record(sibling, 5, 10))
    if other in DISPROVED:
        left = record(other, 5, 10)
        yield row("a leader disproved the other record", yes, left, {_disproof(other): until(50, 60)})


def _ended(alert, seconds=90):
    return {_of(BY_METRICS, alert): until(seconds, then=0)}


def _of_state(alert, usual, *rows):
    """Yield the cases of the series that keeps the fall-back open. With labels of its own, it is absent while closed."""
    name, no, labels = FALLBACK[alert].name, None if alert.subject else 0, _labels(alert)
    usual |= {_of(BY_METRICS, alert): since(_HOLDS[alert], before=0)}
    ended = row("the fault is over", no, _ended(alert))
    again = row("a second fault is too young", no, {_of(BY_METRICS, alert): lambda ago: int(ago >= 90 or ago == 0)})
    rows = (*_holding(alert, 1, no), *_giving_way(alert, 1, no), ended, again, *rows)
    yield from table(name, usual, *rows, seconds=_HISTORY, labels=labels)
    if alert in _PAGES:
        yield from table(name, usual, *_stalling(alert, 1, no), seconds=_HISTORY, labels=labels, gap_seconds=60)


def _quorum_lost(alert=alerts.QUORUM_LOST):
    usual = given({_SERVER: 1}, servers_up=3, servers_quorum=2, leader_signals=0, clients_connected=0)
    ended, lately, shown = _ended(alert), _ended(alert, 5), BY_METRICS[alert].name
    return _of_state(
        alert,
        usual | given(no_leader_disproved_seconds=None),
        *_yielding(alerts.NO_LEADER, 1, 0),
        row("an open page does not yield", 1, {shown: 1, _SERVER: None}, record(alerts.NO_LEADER, 50)),
        row("too few servers are back", 1, ended, servers_up=1, clients_connected=1),
        row("enough servers are back", 0, ended, servers_up=2),
        row("a leader is back", 0, ended, servers_up=1, leader_signals=1),
        row("nothing answers", 1, ended, servers_up=0),
        row("clients reach the servers again", 0, ended, servers_up=0, clients_connected=1),
        *window("the fault ended", shown, 62, (1, 0), then=0),
        row("the servers are no targets any more", 0, lately, {_SERVER: until(15), _CLIENT: 1}),
        row("the servers have three recent scrapes", 1, lately, {_SERVER: until(10, 0)}),
    )


def _no_leader(alert=alerts.NO_LEADER):
    usual = given(servers_up=2, servers_quorum=2, leader_signals=1, servers_blind=0, quorum_lost_fallback=0)
    return _of_state(
        alert,
        usual | given(quorum_lost_disproved_seconds=None),
        *_yielding(alerts.QUORUM_LOST, 1, 0),
        row("too few servers are up", 0, servers_up=1),
        row("the quorum's page is open", 0, quorum_lost_fallback=1),
        row("there is still no leader", 1, _ended(alert), leader_signals=0),
        row("a leader could be invisible", 0, _ended(alert), leader_signals=0, servers_blind=1),
        *window("the fault ended", BY_METRICS[alert].name, 22, (1, 0), then=0),
    )


def _tolerated(alert, no):
    """Yield rows in which `serve` has just died without a record of the fault."""
    shown, dead = _of(BY_METRICS, alert), {_judged(alert.name): until(15)}
    yield row("serve had accepted the fault", no, dead, {shown: since(50, before=0)})
    yield row("serve had no time to report the fault", 1, dead, {shown: since(45, before=0)})


def _zone_down(alert=alerts.ZONE_DOWN):
    ended, dead = _ended(alert), {_SERVER: 0, _CLIENT: 0}
    other_zone = {each.replace('"x"', '"y"'): 1 for each in dead}
    ended_page = record(alerts.MANY_CLIENTS_DOWN, 0, 100) | judges(alerts.MANY_CLIENTS_DOWN)
    second = _SERVER.replace('instance="server"', 'instance="s2"')
    return _of_state(
        alert,
        {},
        *_yielding(alerts.MANY_CLIENTS_DOWN, 1, None),
        *_tolerated(alert, None),
        row("an open page does not yield", 1, {_of(BY_METRICS, alert): 1}, record(alerts.MANY_CLIENTS_DOWN, 50)),
        row("the other page ends", 1, {_of(BY_METRICS, alert): 1, _judged("Other"): 1}, ended_page),
        row("it closes", 0, _ended(alert, 5)),
        row("no agent of the zone is back", 1, ended, other_zone, dict.fromkeys(dead, until(95, then=0))),
        row("one of its servers is back", None, ended, dead, {second: 1}),
        row("one of its clients is back", None, ended, dead, {_CLIENT: 1}),
        row("only another zone is dead", None, ended, dict.fromkeys(other_zone, 0), {_CLIENT: 0}),
        *window("a client answered", _CLIENT, 22, (0, 1), _ended(alert, 5), dead),
    )


def _many_clients_down(alert=alerts.MANY_CLIENTS_DOWN):
    zone, shown, late = _of(BY_METRICS, alerts.ZONE_DOWN), BY_METRICS[alert].name, since(0, before=0)
    return _of_state(
        alert,
        given({zone: 0}, client_loss_confirmed=1, client_loss_lasts=0),
        *_yielding(alerts.ZONE_DOWN, 1, 0),
        *_tolerated(alert, 0),
        row("Nomad does not confirm the loss", 0, client_loss_confirmed=0),
        row("Nomad confirms the loss late", 1, {shown: 1, _judged("Other"): 1}, client_loss_confirmed=late),
        row("a zone is down", 0, {zone: 1}),
        row("an open page does not yield", 1, {shown: 1, zone: since(50)}),
        row("the clients are not back", 1, _ended(alert), client_loss_lasts=1),
    )


def _client_down(alert=alerts.CLIENT_DOWN):
    others = {_of(BY_METRICS, alert, **{label: "y"}): 1 for label in _labels(alert)}
    return _of_state(
        alert,
        given(many_clients_down_by_metrics=0),
        row("the page about many clients may follow", None, many_clients_down_by_metrics=since(40, before=0)),
        row("that page did not follow", 1, many_clients_down_by_metrics=since(45, before=0)),
        row("an open warning does not wait", 1, {_of(BY_METRICS, alert): 1}, many_clients_down_by_metrics=since(10)),
        row("it closes while other clients stay down", 0, _ended(alert, 5), others),
    )


def _forgetting(alert, other):
    """Return cases in which a dead `serve` left a record of *other*. The fall-back yields to it for a day."""
    [left], no, judged = record(other, 0), None if alert.subject else 0, _judged(other.name)
    # The hold reads the sample before, so samples must be less than five minutes apart.
    usual = given({_of(BY_METRICS, alert): since(240)}, client_loss_confirmed=1, client_loss_lasts=0)
    usual |= given(servers_up=3, servers_quorum=2, leader_signals=1, servers_blind=0, clients_connected=0)
    usual |= {_of(each, other): None for each in (BY_METRICS, FALLBACK, DISPROVED) if other in each}
    ends = [judged, *([_disproof(other)] if other in DISPROVED else [])]
    return table(
        FALLBACK[alert].name,
        usual,
        *window("the record was confirmed", left, 86_400, (no, 1)),
        *(each for end in ends for each in window(f"{end} ended it", end, 3_600, (1, no), {left: 1}, value=9)),
        seconds=112_800,
        interval=240,
    )


def _disproved(alert):
    name, led, time = DISPROVED[alert].name, given(leader_signals=1), _HISTORY - 22
    rows = (row("no leader", None, leader_signals=0), *_giving_way(alert, time, None))
    yield from table(name, led, *rows, seconds=_HISTORY)
    yield from table(
        alert.name,
        dict.fromkeys(record(alert, 0), 3) | {FALLBACK[alert].name: None},
        *window("a leader disproved the record", _disproof(alert), 3_600, (False, 3), value=9),
        seconds=7_200,
        interval=240,
        severity="critical",
    )
    yield from table(name, led, *_stalling(alert, time - 60, None), seconds=_HISTORY, gap_seconds=60)


CASES = (
    *(case for alert in BY_METRICS for case in _of_alert(alert)),
    *(case for alert in DISPROVED for case in _disproved(alert)),
    *(case for pair in (_PAGES[:2], _PAGES[2:]) for case in (*_forgetting(*pair), *_forgetting(*pair[::-1]))),
    *_quorum_lost(),
    *_no_leader(),
    *_zone_down(),
    *_many_clients_down(),
    *_client_down(),
    *table(
        "outrider:drain_stuck_by_metrics",
        given(nodes_draining=since(0, before=0)),
        *_yielding(alerts.DRAIN_STUCK, 1, None),
        *window("the drain ended", "outrider:nodes_draining", 22, (1, None), then=0),
        row("it closes", 0, nodes_draining=until(25, then=0)),
        seconds=_HISTORY,
    ),
)
