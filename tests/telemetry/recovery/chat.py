"""The receiver of the simulated Alertmanager. It prints the title, the cause and the lists as `message.tmpl` does."""

from tests.telemetry.recovery.installations import TEAM
from tests.telemetry.recovery.person import LATE, Alert, Message, Mood


class Chat:
    """Passes notifications to the *operators* or the *team*, unless *service* is in a bad mood."""

    def __init__(self, service, operators, team):
        self._service, self._operators, self._team = service, operators, team

    def notify(self, flush):
        firing = [_alert(alert, is_firing=True) for alert in flush.firing]
        alerts = (*firing, *(_alert(alert, is_firing=False) for alert in flush.resolved))
        if self._service.mood_for(alerts) is not Mood.ACCEPTS:
            return False
        message = Message(
            at=flush.at,
            key=flush.key,
            alerts=alerts,
            is_past=bool(firing) and all(LATE in alert.text for alert in firing),
            text=text_of(flush.firing, flush.resolved),
            link=(flush.firing or flush.resolved)[0].annotations.get("incident_url", ""),
            written_at=min(flush.posted_at[alert.labels] for alert in alerts),
        )
        person = self._team if flush.receiver == TEAM else self._operators
        person.receive(message)
        return True


def text_of(firing, resolved):
    """Return the title and the lines that say what is down and what is over."""
    shown = firing or resolved
    lead = max(shown, key=lambda alert: _rank(alert, is_firing=bool(firing)))
    fields = lead.annotations
    if not fields.get("effect"):
        return f"{'CRITICAL' if firing else 'RESOLVED'}: {fields.get('summary', '')}\nAlert: {lead.labels['alertname']}"
    others = [] if fields.get("leads") else [alert for alert in shown if alert is not lead]
    cause = ": ".join(filter(None, (fields.get("example"), fields.get("cause"))))
    more = f", and {len(others)} more" if others else ""
    if firing:
        is_page = any(alert.labels["severity"] == "critical" for alert in firing)
        title = f"{'CRITICAL' if is_page else 'WARNING'}: {fields.get('effect')}{more}"
        new = [_name(alert) for alert in firing if fields.get("leads") and _change(alert) == "new" and _is_named(alert)]
        also = [_name(alert) for alert in others if _change(alert) != "over"]
        if fields.get("leads"):
            also = [_name(alert) for alert in firing if _change(alert) == "muted" and alert is not lead]
        lines = [cause, _list("New", new), _list("Over", _over(firing, resolved))]
    else:
        title = f"{fields.get('ending', 'EXPIRED')}: {fields.get('outcome') or fields.get('effect')}{more}"
        also = [alert.annotations.get("name_with_end", _name(alert)) for alert in others if _change(alert) != "over"]
        lines = [fields.get("ended", "")]
    lines += [_list("Affected", filter(None, [fields.get("affected")])), _list("Also", also)]
    return "\n".join(filter(None, (title, *lines, f"Alert: {fields.get('alert', lead.labels['alertname'])}")))


def _rank(alert, *, is_firing):
    if alert.annotations.get("leads"):
        return 4
    if not alert.annotations.get("effect"):
        return 0
    if is_firing:
        return 1 if _change(alert) == "over" else 2
    return 1 if alert.annotations.get("ending") == "RESOLVED" else 3


def _over(firing, resolved):
    down = {_name(alert) for alert in firing if _change(alert) != "over"}
    ended = [*resolved, *(alert for alert in firing if _change(alert) == "over")]
    names = {
        _name(alert): alert.annotations.get("name_with_end", f"{_name(alert)} (expired, not recovered)")
        for alert in ended
        if _is_named(alert) and _name(alert) not in down
    }
    return [names[name] for name in sorted(names)]


def _name(alert):
    return alert.annotations.get("name") or alert.labels["alertname"]


def _is_named(alert):
    return _name(alert) != alert.labels["alertname"]


def _change(alert):
    return alert.annotations.get("change", "")


def _list(label, names):
    text = ", ".join(names)
    return f"{label}: {text}" if text else ""


def _alert(alert, *, is_firing):
    text = " ".join(alert.annotations.get(name, "") for name in ("summary", "description"))
    return Alert(frozenset(alert.labels.items()), is_firing, text, frozenset(alert.annotations.items()))
