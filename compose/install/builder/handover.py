"""Keeps a change of the rules from resolving an open alert.

Alertmanager identifies an alert by its labels. If the new rules do not fire the same labels, Prometheus resolves the old
alert or lets it expire, and the receivers get "resolved". So the open alerts of changed rules are silenced during the
change. Afterwards, only the alerts that Prometheus no longer fires stay silenced.
"""

import re
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from alert_rules.choices.settings import NOTIFYING
from alert_rules.queries.dialect import ABOUT, DECIDED_BY, INCIDENT, TOGETHER
from alert_rules.queries.matchers import alternatives, one_of
from alert_rules.queries.promql import canonical
from compose.alertmanager_api.addresses import alertmanager_urls
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers, Matcher, Silence
from compose.settings.file import Settings
from compose.settings.yaml_loader import load_values
from telemetry.alerting.alerts import WITH_PROMETHEUS
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.scrape.duration import parse_duration
from telemetry.shared.address import watcher
from telemetry.shared.clock import SystemClock

AUTHOR = "outrider: changed rules"
_HOLD = timedelta(minutes=5)
"""Ends the silences of a command that was killed."""
_RESENT = timedelta(minutes=21)
"""Prometheus resends a resolved alert for 15 minutes, and a group notifies up to 5 minutes later."""
_FORGOTTEN = _RESENT + timedelta(minutes=30)
"""Alertmanager keeps a resolved alert for up to 30 minutes, and routes it again after a reload."""
_PENDING_SECONDS = 120.0
"""An alert stays valid in Alertmanager for at least three minutes, so it survives a restart of a `for` this long."""
_EVALUATIONS = 3
"""A change of a recording rule reaches the alerts of another group only at their next evaluation."""
_EVALUATED_SECONDS = 70
"""The slowest group is evaluated once a minute."""

Labels = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class _Rule:
    """The parts of a rule that decide which alerts it fires. A rule loses its state when it moves to another group."""

    name: str
    group: str
    query: str
    labels: frozenset[tuple[str, str]]
    for_seconds: float

    def can_fire(self, labels: Labels) -> bool:
        """Return whether an alert of this rule can have *labels*. A template can give any value."""
        fixed = ((name, value) for name, value in self.labels if "{{" not in value)
        return self.name == labels.get("alertname") and all(labels.get(name, "") == value for name, value in fixed)


@dataclass(frozen=True, slots=True)
class _Alert:
    rule: _Rule
    labels: Labels
    is_firing: bool

    @property
    def notifies(self) -> bool:
        return self.is_firing and self.labels.get("severity") in {each.value for each in NOTIFYING}


class Handover:
    """One change of the rule file whose path ends with *file*. Call `begin` before it, and `finish` even if it fails.

    If the change moves the file, *file* has its old and its new path.

    Failures are only reported through *say*, because the change may be the repair of the monitoring.
    """

    def __init__(self, file: str | tuple[str, ...], say: Callable[[str], object]) -> None:
        self._file, self._say = file, say
        self._changed: dict[str, _Rule] = {}
        self._rewritten: set[str] = set()
        """The names of the new rules that differ from the loaded ones."""
        self._holds: dict[str, _Alert | None] = {}
        """The open alert of each silence, by its id; None for an alert that had resolved before."""

    def begin(self, settings: Settings, rules: str, *, reloads: bool = True) -> None:
        """Silence the open alerts that a reload with the new *rules* can resolve.

        A restart takes too long for that, and resolves no alert at once. `finish` then finds the old alerts in
        Alertmanager before they expire, so that Alertmanager must have only our alerts.
        """
        with self._reporting():
            prometheus, loaded, alerts = self._read(settings)
            written, api = set(_written(rules)), _alertmanagers(settings)
            changed = _changed(loaded, written)
            self._rewritten = changed & {each.name for each in written}
            alerts = [each for each in alerts if not _is_sent_by_serve(each.labels, settings)]
            if not reloads:
                self._changed = {each.name: each for each in loaded if each.name in changed}
            elif held := [each for each in alerts if each.notifies and each.rule.name in changed]:
                for labels in _resent(prometheus, held):
                    self._holds[api.add_silence(_silence(_equal(labels), _HOLD))] = None
                for each in held:
                    self._holds[api.add_silence(_silence(_equal(each.labels), _HOLD))] = each

    def finish(self, settings: Settings) -> None:
        """Silence the alerts that the change has ended, and end our silences of all active alerts."""
        api = _alertmanagers(settings)
        try:
            with self._reporting():
                earlier = [each for each in api.silences() if each.created_by == AUTHOR and each.id not in self._holds]
                if earlier or self._open(api, settings):
                    self._settle(settings, earlier)
        finally:
            with self._reporting("open alerts stay silenced for up to five minutes"):
                for each in self._holds:
                    api.end_silence(each)

    def _open(self, api: Alertmanagers, settings: Settings) -> list[_Alert]:
        """Return the alerts of changed rules for which no "resolved" has been sent."""
        active = (each["labels"] for each in (api.alerts() or () if self._changed else ()))
        active = (labels for labels in active if not _is_sent_by_serve(labels, settings))
        found = (
            _Alert(rule, each, is_firing=True) for each in active if (rule := self._changed.get(each.get("alertname")))
        )
        return [each for each in (*self._holds.values(), *found) if each and each.notifies]

    def _settle(self, settings: Settings, earlier: Sequence[Silence]) -> None:
        api, pause = _alertmanagers(settings), threading.Event().wait
        before = self._open(api, settings)
        names = {each.rule.name for each in before}
        names |= {each.value for silence in earlier for each in silence.matchers if each.name == "alertname"}
        self._say("waiting for the new rules to take over the open alerts")
        pause(_EVALUATIONS * settings.rules.times.evaluation_interval_seconds)
        for _ in range(_EVALUATED_SECONDS):
            prometheus, loaded, alerts = self._read(settings)
            if all(is_evaluated for rule, is_evaluated in loaded.items() if rule.name in names):
                break
            pause(1)
        external = load_values(prometheus.read("status/config")["yaml"])["global"].get("external_labels", {})
        for silence in earlier:
            labels = {each.name: each.value for each in silence.matchers if each.value and not each.is_regex}
            # A rewritten rule may give these labels to a new fault. Once the old fault is over, its "resolved" is true.
            can_fire = any(rule.name in self._rewritten and rule.can_fire(labels) for rule in loaded)
            is_over = can_fire and not _has_successor(labels, alerts)
            is_active = any(external | each.labels == external | labels for each in alerts)
            if not is_over and not is_active:
                # The new rules may add labels that the silence does not exclude yet.
                # The copy needs a new id: Alertmanager would otherwise update the silence that ends below.
                api.add_silence(replace(silence, id="", matchers=_only(labels, loaded, alerts, external)))
            api.end_silence(silence.id)
        kept = [
            external | each.labels for each in alerts if each.is_firing or each.rule.for_seconds <= _PENDING_SECONDS
        ]
        for old in (
            each for each in self._open(api, settings) if each in before and external | each.labels not in kept
        ):
            # A rule with the same labels can fire this alert again, so its silence is as short as possible.
            can_return = any((each.name, each.labels) == (old.rule.name, old.rule.labels) for each in loaded)
            api.add_silence(
                _silence(_only(old.labels, loaded, alerts, external), _RESENT if can_return else _FORGOTTEN)
            )
            self._say(
                f"note: the new rules do not fire these labels: {{{', '.join(map(str, _equal(old.labels)))}}}. No"
                ' "resolved" is sent for them. If your pager stays open after the repair, close it by hand'
            )

    def _read(self, settings: Settings) -> tuple[Prometheus, dict[_Rule, bool], list[_Alert]]:
        """Return a Prometheus that answers, whether each rule is evaluated, and the active alerts of all replicas."""
        errors, answering, loaded, alerts = [], [], dict[_Rule, bool](), list[_Alert]()
        for address in settings.description.prometheus_servers:
            prometheus = Prometheus(watcher(address).url, credentials=settings.login.credentials())
            try:
                groups = [each for each in prometheus.read("rules")["groups"] if each["file"].endswith(self._file)]
            except PrometheusFailure as error:
                errors.append(str(error))
                continue
            answering.append(prometheus)
            for group, body in ((each["name"], one) for each in groups for one in each["rules"]):
                labels = frozenset((body.get("labels") or {}).items())
                rule = _Rule(body["name"], group, _comparable(body["query"]), labels, body.get("duration", 0))
                loaded[rule] = loaded.get(rule, True) and body["health"] != "unknown"
                alerts += (_Alert(rule, each["labels"], each["state"] == "firing") for each in body.get("alerts") or ())
        if not answering:
            raise PrometheusFailure("; ".join(errors))
        unique = {(frozenset(each.labels.items()), each.is_firing): each for each in alerts}
        return answering[0], loaded, list(unique.values())

    @contextmanager
    def _reporting(self, effect: str = 'an open alert whose rule changes may get a false "resolved"') -> Iterator[None]:
        try:
            yield
        except (AlertmanagerError, PrometheusFailure) as error:
            self._say(f"WARNING: {effect}: {error}")


def _is_sent_by_serve(labels: Labels, settings: Settings) -> bool:
    """Return whether `serve` continues this alert under the same labels, so that a silence would hide it."""
    return settings.rules.has_serve and labels.get("alertname") in WITH_PROMETHEUS and DECIDED_BY not in labels


def _written(text: str) -> Iterator[_Rule]:
    for group in load_values(text)["groups"]:
        for body in group["rules"]:
            name, labels = body.get("alert") or body["record"], frozenset(body.get("labels", {}).items())
            yield _Rule(
                name, group["name"], _comparable(str(body["expr"])), labels, parse_duration(body.get("for", "0s"))
            )


def _comparable(query: str) -> str:
    try:
        return canonical(query)
    except ValueError:
        return query  # The rule of another release counts as changed.


def _changed(old: Iterable[_Rule], new: set[_Rule]) -> set[str]:
    """Return the names of the rules that differ, or that read the series of such a rule."""
    changed = {rule.name for rule in new.symmetric_difference(old)}
    reads = [(rule.name, set(re.findall(r"\w+:[\w:]+", rule.query))) for rule in new]
    while more := {name for name, series in reads if series & changed} - changed:
        changed |= more
    return changed


def _resent(prometheus: Prometheus, alerts: Sequence[_Alert]) -> list[Labels]:
    """Return the resolved alerts that Prometheus still resends, and that can share a group with one of *alerts*.

    Alertmanager reports a group as resolved if its only unsilenced alert is resolved.
    """
    names = one_of("alertname", sorted({each.rule.name for each in alerts}))
    titles = {each.labels.get(ABOUT) for each in alerts}
    series = f'ALERTS{{alertstate="firing", {names}}}'
    query = f"group without (alertstate) (last_over_time({series}[15m]) unless {series})"
    return [each.labels for each in prometheus.query(query, SystemClock().wall()) if each.labels.get(ABOUT) in titles]


def _has_successor(old: Labels, alerts: Iterable[_Alert]) -> bool:
    """Return whether an active alert can be about the same fault as *old*."""
    names = [name for name in ("alertname", "region", "instance", "namespace", "exported_job") if name in old]
    return any(all(each.labels.get(name, old[name]) == old[name] for name in names) for each in alerts)


def _only(old: Labels, rules: Iterable[_Rule], alerts: Iterable[_Alert], external: Labels) -> tuple[Matcher, ...]:
    """Return matchers that select the alert *old*, but no successor that only has more labels."""
    names = {INCIDENT, TOGETHER, ABOUT, DECIDED_BY}
    names.update(*(dict(each.labels) for each in rules if each.name == old.get("alertname")))
    names.update(*(each.labels for each in alerts if each.rule.name == old.get("alertname")))
    absent = (
        Matcher(name, alternatives(("", str(external[name]))), is_regex=True) if name in external else Matcher(name, "")
        for name in sorted(names - old.keys())
    )
    return (*_equal(old), *absent)


def _equal(labels: Labels) -> tuple[Matcher, ...]:
    return tuple(Matcher(*pair) for pair in labels.items())


def _silence(matchers: tuple[Matcher, ...], span: timedelta) -> Silence:
    comment = 'The rule of this alert was changed. This silence prevents a false "resolved".'
    now = datetime.fromtimestamp(SystemClock().wall(), UTC)
    # A start in the past takes effect at once, even if Alertmanager's clock is behind.
    return Silence(matchers=matchers, starts_at=now - span, ends_at=now + span, created_by=AUTHOR, comment=comment)


def _alertmanagers(settings: Settings) -> Alertmanagers:
    return Alertmanagers(alertmanager_urls(settings), settings.alertmanager_login.credentials())
