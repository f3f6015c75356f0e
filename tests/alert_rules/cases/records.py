"""Cases of the one rule over the records of `outrider serve`, for each alert, and of the hand-overs to the fall-back."""

from dataclasses import replace

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import SHIPPED
from alert_rules.queries.series import BY_METRICS, DISPROVED, FALLBACK, labels_of, record_labels, subject_of
from alert_rules.rule_set import rule_set
from telemetry.alerting import alerts
from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import NOT_NEW, led, up

END = 300
_RULES = rule_set(SHIPPED)


def _times(since, until, *, behind=0):
    """Return the time of each scrape from *since* to before *until*, on a clock that starts at 3."""
    return f"{'_ ' * (since // 5)}{since + 3 - behind}+5x{(until - since) // 5 - 1}"


def judges(alert, since=0, until=END + 5, process="e", **clock):
    selector = f'outrider_alert_judged_seconds{{alert="{alert.name}",instance="{process}"}}'
    return {selector: f"{_times(since, until, **clock)} stale"}


def record(alert, since, until=END + 5, process="e", behind=0, **labels):
    subject = {"exported_job" if name == "job" else name: "x" for name in alert.subject}
    labels = {"alert": alert.name, "instance": process, "text": f"Seen by {process}."} | subject | labels
    text = ",".join(f'{name}="{value}"' for name, value in labels.items())
    return {f"outrider_alert{{{text}}}": f"{_times(since, until, behind=behind)} stale"}


def _case(alert, name, series, loud=(), quiet=(), **labels):
    labels |= dict.fromkeys(subject_of(alert)[2:], "x")
    firing, severity = tuple(fires(at, **labels) for at in loud), BY_NAME[alert.name].severity.value
    return Case(alert=alert.name, name=name, severity=severity, series=series, fires=firing, silent=quiet)


def _of_records(alert):
    first = judges(alert, 0, 50) | record(alert, 20, 50)
    second = judges(alert, 0, 40, "f", behind=2) | record(alert, 25, 40, "f", behind=2)
    yield _case(alert, "two processes report it, and both die", first | second, (20, 30, 45, 150), (15,))
    same = record(alert, 20, 50, "f", text="Seen by e.")
    yield _case(alert, "two processes have the same record", first | same, (30,))
    ahead = judges(alert, 0, 10, "f", behind=-600) | judges(alert) | record(alert, 20)
    yield _case(alert, "a process died whose clock was ahead", ahead, (30, 150))
    yield _case(alert, "a process returns without the record", first | judges(alert, 70, process="f"), (80,), (150,))
    yield _case(alert, "it ended before serve died", judges(alert, 0, 50) | record(alert, 20, 25), (20,), (100, 150))
    yield _case(alert, "serve has no complete judgement yet", record(alert, 20, incident="2"), (20,), incident="2")
    yield _case(alert, "serve finds nothing", judges(alert), quiet=(20, 150))
    # The judgement after the gap lacks the record. Firing once more makes Prometheus send the end.
    gap = dict.fromkeys(judges(alert), "3+5x5 _x8 73+5x30") | record(alert, 20, 30)
    yield _case(alert, "it ended while Prometheus was away", gap, (70, 80), (150,))
    if "job" in alert.subject:
        chosen = record(alert, 20, process="f", severity=BY_NAME[alert.name].severity.value)
        yield _case(alert, "one process knows that the owner chose the default severity", first | chosen, (30,))
        chosen = record(alert, 55, severity=BY_NAME[alert.name].severity.value)
        yield _case(alert, "the same process learns that in a restart without state", first | chosen, (60,))


def _with(series, values):
    return dict.fromkeys(series, values)


def edges(alert):
    """Yield a name, series, a time, and whether the record of *alert* is open at that time."""
    other, its, judged = replace(alert, name="Other"), record(alert, 0), judges(alert)
    dead, ahead = judges(alert, 0, 20) | record(alert, 5, 20), judges(alert, 0, 10, "f", behind=-600)
    yield "another alert is open", judged | record(other, 20), 50, False
    yield "only another alert is still evaluated", dead | judges(other), 120, True
    yield "the record is in the newest evaluation that counts", judged | record(alert, 20, 50), 60, True
    yield "a newer evaluation omits the record", judged | record(alert, 20, 50), 65, False
    yield "one of two processes died earlier", judges(alert, 0, 10, "f") | judged | record(alert, 20, 50), 65, False
    yield "both processes died", dead | judges(alert, 0, 20, "f"), 120, True
    yield "a process hangs, and still exports its record", judges(alert, process="f") | _with(its, "3x60"), 50, False
    yield "serve died before its first complete evaluation", _with(its, "1 stale"), 120, True
    yield "the record is confirmed after two missed scrapes", ahead | _with(its, "_x7 38 _ _ 39"), 50, True
    yield "the record is confirmed after five missed scrapes", ahead | _with(its, "_x4 23 _x5 53"), 50, False
    yield "the record has expired while no process judges it", _with(its, "3x5 -1x3 stale"), 120, False
    yield "the record is gone after it was confirmed", ahead | record(alert, 20, 50), 50, False
    stepped = "603 8+5x3 stale"
    yield "the clock is set back, and serve dies", _with(judged, stepped) | record(alert, 10, 25), 120, True
    yield "the clock is set back, and the fault ends", _with(judged, "603 8+5x60") | _with(its, stepped), 50, False


def _of_edges(alert):
    kept = _RULES.alert(alert.name).keep_firing_seconds
    for name, series, at, is_open in edges(alert):
        yield _case(alert, name, series, (at,)) if is_open else _case(alert, name, series, quiet=(at + kept,))
    if kept:
        yield _case(alert, "it keeps firing", judges(alert) | record(alert, 20, 50), (60 + kept,))


def _of_days(alert):
    """Yield cases with a sample every nine minutes."""
    its, judged, day, next_day = record(alert, 0), judges(alert), (86_400,), (88_560,)
    ahead, dead = _with(judges(alert, process="f"), "999999 stale"), _with(its | judged, "3 stale")
    for case in (
        _case(alert, "it outlasts serve by a day", dead, day, next_day),
        _case(alert, "an ended alert stays ended", dead | _with(judged, "3 543 stale"), quiet=(1_620, 5_400, *day)),
        _case(alert, "serve returns late without it", dead | _with(judged, "3 _x150 81543 stale"), (81_000,), day),
        _case(alert, "a wrong clock is forgotten", ahead | _with(its | judged, "_x8 4323"), (4_320,)),
    ):
        yield replace(case, interval=540.0)


def _of_labels(alert):
    newest = record(alert, 20)
    older = record(alert, 20, process="f", behind=1) | record(alert, 20, END, "g", 2, text="Seen by e.")
    said = {"value": 33, "carries": "Seen by e."}
    yield _case(alert, "the newest record gives the cause", judges(alert) | newest | older, (30,), **said)
    ahead = judges(alert, 0, 10, "f", behind=-600)
    yield _case(alert, "a confirmed record keeps its time", ahead | newest | older, (30,), **said)
    theirs = [name for name in ("namespace", "team", "client", "server") if name not in record_labels(alert)]
    targets = record(alert, 20, **dict.fromkeys(theirs, "a")) | record(
        alert, 20, END, "f", **dict.fromkeys(theirs, "b")
    )
    yield _case(alert, "the targets of serve have more labels", targets, (30,))
    if alert.can_share:
        shared = {"together": "yes", "about": "node"}
        yield _case(alert, "it is part of a shared incident", record(alert, 20, **shared), (30,), **shared)
    if "job" in alert.subject:
        chosen = {"team": "shop", "severity": "info", "runbook": "http://wiki"}
        yield _case(alert, "the owner chose its labels", record(alert, 20, **chosen), (30,), **chosen)
    if "datacenter" in labels_of(alert):
        both = record(alert, 20, zone="x", server="", datacenter="a")
        both |= record(alert, 20, END, "f", 1, zone="x", server="", datacenter="b", text="Seen by e.")
        yield _case(alert, "two processes run in other datacenters", both, (30,), value=33, datacenter="x")


def _of_subjects(alert):
    """Yield cases in which a record must not hide the fall-back's alert about something else."""
    state = FALLBACK.get(alert, BY_METRICS[alert]).name
    for label in subject_of(alert)[2:]:
        labels = dict.fromkeys(subject_of(alert)[2:], "x") | {label: "y"}
        text = ",".join(f'{name}="{value}"' for name, value in labels.items())
        series = {f"{state}{{{text}}}": "1x60"} | record(alert, 5, 10)
        case = _case(alert, f"the fall-back reports another {label}", series, (150,))
        yield replace(case, fires=(*case.fires, fires(150, **labels)))


def _without_fallback(alert, case):
    """Leave out the fall-back's rules, which take most of the time."""
    unused = {each[alert].name: "_x1" for each in (BY_METRICS, FALLBACK, DISPROVED) if alert in each}
    return replace(case, series=unused | case.series)


def _shown(alert, values="1x60"):
    """Return that Nomad's metrics show the fault of *alert*."""
    labels = ",".join(f'{name}="x"' for name in subject_of(alert)[2:])
    return {f"{BY_METRICS[alert].name}{{{labels}}}": values, "outrider:client_loss_confirmed": "1x60"} | up(END)


def _of_handovers(alert):
    shown, always = _shown(alert), range(230, END + 1, 5)
    yield _case(alert, "the fall-back does not overrule serve", shown | judges(alert), quiet=tuple(always))
    yield _case(alert, "serve takes over", shown | judges(alert, 250) | record(alert, 250), always)
    numbered = judges(alert, 0, 10) | record(alert, 5, 10, incident="2")
    yield _case(alert, "serve dies during a second incident", shown | numbered, always, incident="2")
    yield _case(alert, "serve dies before it has a record", shown | judges(alert, 0, 5), always)


def _dead(alert):
    return judges(alert, 0, 20) | record(alert, 5, 20)


_SIBLINGS = ((alerts.QUORUM_LOST, alerts.NO_LEADER), (alerts.ZONE_DOWN, alerts.MANY_CLIENTS_DOWN))
_UNSCRAPED = NOT_NEW | dict.fromkeys(up(END), "0x60")


def _of_own(alert):
    """Yield the cases of an alert about one process."""
    named = {} if alert.subject else {"instance": "e"}
    e, f = ({f'up{{role="exporter",instance="{name}"}}': "1x60"} for name in "ef")
    its, dead = record(alert, 20), judges(alert, 0, 50) | record(alert, 20, 50)

    def case(name, series, loud=(), quiet=(), **labels):
        made = _case(alert, name, series, loud, quiet)
        subject = dict.fromkeys(alert.subject, "x") | named | labels
        return _without_fallback(alert, replace(made, fires=tuple(fires(at, **subject) for at in loud)))

    yield case("it is open", e | judges(alert) | its, (30,), (15,), value=33, carries="Seen by e.")
    yield case("serve has no complete judgement yet", e | _with(its, "1 stale"), (5, 120))
    yield case("the process ends it", e | judges(alert) | record(alert, 20, 50), (60,), (65, 150))
    yield case("the process restarts", e | dead, (150,))
    yield case("another process sees no fault", e | f | dead | judges(alert, process="f"), (150,))
    yield case("only another alert is still evaluated", e | dead | judges(replace(alert, name="Other")), (150,))
    yield case("another alert is open", e | judges(alert) | record(replace(alert, name="Other"), 20), quiet=(50,))
    yield case("the process has moved", _with(e, "1x9 stale") | f | dead, (80,), (90,))
    newer = record(alert, 20, 50) | record(alert, 50, text="Expired.")
    yield case("the newest series gives the cause", e | newer, (60,), value=63, carries="Expired.")
    yield case("the record has expired", e | _with(its, "3x5 -1x3 stale"), quiet=(120,))
    yield case("only the other process has judged", e | f | _with(its, "3 stale") | judges(alert, process="f"), (150,))
    yield case("Prometheus misses five scrapes", _with(e, "1x9 _x5 1x40") | dead, (70,))
    yield case("only a server has its name", {'up{role="server",instance="e"}': "1x60"} | dead, quiet=(100,))
    days = _with(e, "1x170") | _with(its | judges(alert), "3 stale")
    yield replace(case("it outlasts serve by a day", days, (86_400,), (87_480,)), interval=540.0)
    days = _with(e, "1x170") | _with(its, "3 stale") | _with(judges(alert), "3 543 stale")
    yield replace(case("an ended alert stays ended", days, quiet=(86_400,)), interval=540.0)


_SHARED = [
    alert for alert in alerts.WITH_PROMETHEUS.values() if not (alert.is_own or BY_NAME[alert.name].special.needs_direct)
]

CASES = (
    *(case for alert in _SHARED for case in _of_records(alert)),
    *(case for alert in alerts.WITH_PROMETHEUS.values() if alert.is_own for case in _of_own(alert)),
    *(
        _without_fallback(alert, case)
        for alert in _SHARED
        for case in (*_of_edges(alert), *_of_days(alert), *_of_labels(alert))
    ),
    *(
        case
        for alert in BY_METRICS
        if alert is not alerts.DRAIN_STUCK and not alert.is_own
        for case in (*_of_handovers(alert), *_of_subjects(alert))
    ),
    *(
        _case(alert, f"a dead serve left {other.name} open", _shown(alert) | _dead(other), quiet=(100, 250))
        for pair in _SIBLINGS
        for alert, other in (pair, pair[::-1])
        if alert is not alerts.QUORUM_LOST
    ),
    _case(
        alerts.QUORUM_LOST, "a dead serve left NomadNoLeader open", _UNSCRAPED | _dead(alerts.NO_LEADER), quiet=(100,)
    ),
    *(
        _case(alert, "a leader ends the record of a dead serve for good", _dead(alert) | led(100), (20,), (60, 250))
        for alert in _SIBLINGS[0]
    ),
    *(
        _case(alert, "the servers refuse our certificate", _UNSCRAPED | judges(alerts.QUORUM_LOST), quiet=(100, 250))
        for alert in _SIBLINGS[0]
    ),
)

NUMBERS = {name: dict(alert.numbers) for name, alert in alerts.WITH_PROMETHEUS.items() if not alert.has_fallback}
NUMBERS[alerts.JOB_DOWN.name] = {"memory": 86_400.0, "steady": 300.0}
"""Only `memory` reaches a rule. `serve` applies the other numbers."""
