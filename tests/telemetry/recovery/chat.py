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
            text=text_of(flush),
            link=link_of(flush),
            written_at=min(flush.posted_at[alert.labels] for alert in alerts),
        )
        person = self._team if flush.receiver == TEAM else self._operators
        person.receive(message)
        return True


def link_of(flush):
    alerts = [alert for alert in flush.firing or flush.resolved if "incident_url" in alert.annotations]
    for alert in alerts if _is_shared(flush) else ():
        if "shared_url" in alert.annotations or "team" not in alert.labels:
            return alert.annotations.get("shared_url", alert.annotations["incident_url"])
    return alerts[0].annotations["incident_url"] if alerts else ""


def text_of(flush):
    """Return the title and the lines that say what is down and what is over."""
    is_firing = bool(flush.firing)
    lead = max(flush.firing or flush.resolved, key=lambda alert: _rank(alert, is_firing=is_firing))
    fields, last_line = lead.annotations, f"Alert: {lead.labels['alertname']}"
    if not fields.get("effect"):
        return f"{'CRITICAL' if is_firing else 'RESOLVED'}: {fields.get('summary', '')}\n{last_line}"
    shown = [each for each in flush.firing or flush.resolved if _change(lead) == "over" or _change(each) != "over"]
    if _is_shared(flush):
        effect, cause, lists = _of_incident(lead, shown, is_firing=is_firing)
    else:
        effect, cause, lists = _of_group(lead, shown, flush)
    if not is_firing:
        lines = [f"{fields.get('ending', 'EXPIRED')}: {effect}", fields.get("ended", ""), *lists]
        return "\n".join(filter(None, (*lines, last_line)))
    word = "CRITICAL" if any(alert.labels["severity"] == "critical" for alert in flush.firing) else "WARNING"
    new = [_name(alert) for alert in shown if _is_shared(flush) and _change(alert) == "new" and _is_named(alert)]
    lines = [f"{word}: {effect}", cause, _list("New", new), _list("Over", _over(flush, shown)), *lists]
    return "\n".join(filter(None, (*lines, last_line)))


def _is_shared(flush):
    return "about" in flush.group_labels and "alertname" not in flush.group_labels


def _own_title(lead, *, is_firing):
    return lead.annotations["effect"] if is_firing else lead.annotations.get("outcome", lead.annotations["effect"])


def _of_group(lead, shown, flush):
    counted = flush.firing or [alert for alert in flush.resolved if "decided_by" not in alert.labels]
    others = [alert for alert in shown if alert is not lead and alert in counted]
    also = [_name(alert) if flush.firing else alert.annotations.get("name_with_end", _name(alert)) for alert in others]
    more = f", and {len(counted) - 1} more" if len(counted) > 1 else ""
    return _own_title(lead, is_firing=bool(flush.firing)) + more, lead.annotations.get("cause"), [_list("Also", also)]


def _of_incident(lead, shown, *, is_firing):
    fields = lead.annotations
    of_jobs = [alert for alert in shown if "job" in alert.annotations]
    alike = [alert for alert in of_jobs if _is_alike(alert, lead, is_firing=is_firing)]
    jobs = _jobs(alike)
    title, cause = _own_title(lead, is_firing=is_firing), fields.get("cause", "")
    of_several = fields.get("effect_of_jobs" if is_firing else "outcome_of_jobs")
    has_culprit = len(jobs) > 1 and "effect_of_culprit" in fields
    if has_culprit and is_firing:
        title = f"{fields['effect_of_culprit']}, and {len(jobs) - 1} {'job that needs' if len(jobs) == 2 else 'jobs that need'} it"
    elif len(jobs) > 1 and of_several and _change(lead) != "again":
        last = f"{len(jobs) - 2} more" if len(jobs) > 3 else jobs[-1]
        title = of_several % f"{', '.join(jobs[: min(2, len(jobs) - 1)])} and {last}"
    if len(jobs) > 1 and "step_of_jobs" in fields:
        cause = f"{fields['name']}: {cause}"
    pages = [alert for alert in of_jobs if alert.labels["alertname"] in {"NomadJobDown", "NomadJobWasDown"}]
    note = " (warning)" if pages or "job" not in fields else ""
    warned = [job + note for job in _jobs(of_jobs) if job not in _jobs(pages)]
    has_groups = is_firing and len(jobs) == 1 and len(pages) > 1
    affected = [*(map(_name, pages) if has_groups else _jobs(pages)), *warned]
    has_others = len(alike) < len(of_jobs) and (warned or "job" not in fields or not is_firing)
    if not (has_others or has_groups or len(jobs) > 3 or has_culprit):
        affected = [fields["affected"]] if is_firing and "affected" in fields else []
    also = [_name(each) for each in shown if each is not lead and each not in of_jobs and _has_name_of(each, lead)]
    return title, cause, [_list("Affected", affected), _list("Also", also)]


def _has_name_of(alert, lead):
    return alert.labels["alertname"] == lead.labels["alertname"]


def _is_alike(alert, lead, *, is_firing):
    has_same_end = is_firing or alert.annotations.get("ending") == lead.annotations.get("ending")
    return _has_name_of(alert, lead) and has_same_end


def _jobs(alerts):
    return list(dict.fromkeys(alert.annotations["job"] for alert in alerts))


def _rank(alert, *, is_firing):
    fields = alert.annotations
    if not fields.get("effect"):
        return ""
    if is_firing:
        return ("1" if _change(alert) == "over" else "2") + fields.get("rank", "")
    state = "3" if fields.get("ending") != "RESOLVED" else "2" if _change(alert) == "again" else "1"
    return state + fields.get("rank", "")


def _over(flush, shown):
    down = set(map(_name, shown))
    ended = [*flush.resolved, *(alert for alert in flush.firing if alert not in shown)]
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
