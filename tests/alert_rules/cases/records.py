"""Cases of the one rule over the records of `outrider serve`, for each alert, and of the hand-overs to the fall-back."""

from alert_rules.alerts import BY_NAME
from alert_rules.queries.series import BY_METRICS, subject_of
from telemetry.judging import alerts
from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import NOT_NEW, led, up

END = 300


def _times(since, until, *, behind=0):
    """Return the time of each scrape from *since* to before *until*, on a clock that starts at 3."""
    return f"{'_ ' * (since // 5)}{since + 3 - behind}+5x{(until - since) // 5 - 1}"


def judges(alert, since=0, until=END + 5, process="e", **clock):
    selector = f'outrider_alert_judged_seconds{{alert="{alert.name}",instance="{process}"}}'
    return {selector: f"{_times(since, until, **clock)} stale"}


def record(alert, since, until=END + 5, process="e", behind=0, **labels):
    subject = {"exported_job" if name == "job" else name: "x" for name in alert.subject}
    labels = {"alert": alert.name, "instance": process, "cause": f"Seen by {process}."} | subject | labels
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
    same = record(alert, 20, 50, "f", cause="Seen by e.")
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

CASES = (
    *(case for alert in alerts.BY_NAME.values() for case in _of_records(alert)),
    *(case for alert in BY_METRICS if alert is not alerts.DRAIN_STUCK for case in _of_handovers(alert)),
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
    Case(
        alert=alerts.JOB_DOWN.name,
        name="the page outlasts serve by a day",
        severity="critical",
        interval=240.0,
        series=_dead(alerts.JOB_DOWN),
        fires=(fires(84_000.0),),
        silent=(88_800.0,),
    ),
)

NUMBERS = {name: dict(alert.numbers) for name, alert in alerts.BY_NAME.items() if not alert.has_fallback}
NUMBERS[alerts.JOB_DOWN.name] = {"memory": 86_400.0}
"""Only `memory` reaches a rule. `serve` applies the other numbers."""
