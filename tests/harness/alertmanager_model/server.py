"""The process and its API. Source: cmd/alertmanager/main.go and api/v2/api.go."""

import json
import math
from datetime import UTC, datetime
from functools import cache
from itertools import count
from types import SimpleNamespace

from alert_rules.notifications.configuration import alertmanager_config
from alert_rules.output.yaml_files import to_yaml
from compose.alertmanager_api.api import AlertmanagerError, AlertStatus, ListedAlert, Matcher, Silence
from tests.harness.alertmanager_model import inhibitor
from tests.harness.alertmanager_model.alerts import AlertStore
from tests.harness.alertmanager_model.dispatcher import Dispatcher, Timing
from tests.harness.alertmanager_model.notification_log import NotificationLog
from tests.harness.alertmanager_model.refusals import refusal
from tests.harness.alertmanager_model.silences import Silences
from tests.harness.alertmanager_model.ticker import Ticker
from tests.harness.alertmanager_model.versions import VERSIONS

_REAL_TIMING = Timing()


class Alertmanager:
    """It stands in for the product's client too. *notify* takes a `Flush`, and returns whether the receiver accepted it.

    *sections*, such as `inhibit_rules`, replace those that *rules* generate. If *rules* is None, they are the whole configuration.
    *start_delay_seconds*, *maintenance_seconds* and *alert_gc_seconds* are the flags `--dispatch.start-delay`,
    `--data.maintenance-interval` and `--alerts.gc-interval`.

    An alert that is older than `group_wait` flushes a new group at once, which races with the rest of its request.
    With *flushes_first_alert_alone* the flush always wins. Otherwise it happens at the next `step`.
    """

    def __init__(
        self,
        rules,
        clock,
        notify,
        *,
        version="0.33",
        flushes_first_alert_alone=True,
        start_delay_seconds=0,
        maintenance_seconds=900,
        alert_gc_seconds=1_800,
        timing=_REAL_TIMING,
        **sections,
    ):
        self._version = VERSIONS[version]
        assert self._version.has_start_delay or not start_delay_seconds, f"{version} has no start delay"
        self._clock = clock
        self._notify = notify
        self._flushes_first_alert_alone = flushes_first_alert_alone
        self._start_delay_seconds = start_delay_seconds
        self._maintenance_seconds = maintenance_seconds
        self._alert_gc_seconds = alert_gc_seconds
        self._timing = timing
        self.lead = 0.0
        self._configure(_generated(rules) | sections)
        self._log = NotificationLog()
        self._silences = Silences(map(str, count(1)), self._version)
        self._save()
        self.is_running = False
        self.is_reachable = True
        self.served_at = None
        self.start()

    # The process.

    def start(self):
        """Start with the saved silences and notification log, and no alerts. A running process stops cleanly first."""
        self.stop()
        now = self._clock.wall()
        self.is_running = True
        self._started_at = self._now().isoformat()
        self._dispatches_at = now + self._start_delay_seconds
        self._maintenance = Ticker(self._maintenance_seconds, now)
        self._alert_gc = Ticker(self._alert_gc_seconds, now)
        self._load()

    def stop(self):
        """Save the silences and the notification log, and stop."""
        if self.is_running:
            self._save()
        self._halt()

    def crash(self):
        """Stop, and lose all changes of the silences and the notification log since they were last saved."""
        self._log = self._saved_log.copy()
        self._silences = self._saved_silences.copy()
        self._halt()

    def reload(self, **sections):
        """Abandon all retries, and rebuild the groups from the held alerts. *sections* replace those of the configuration."""
        if sections:
            self._configure(self._config | sections)
        if self.is_running:
            self._load()

    @property
    def due_at(self):
        """When `step` next has work to do."""
        return min(self._housekeeping_at, self._dispatcher.due_at) if self.is_running else math.inf

    @property
    def flush_count(self):
        """How many flushes have begun since the last start or reload, with or without a notification."""
        return self._dispatcher.flush_count

    def step(self):
        if not self.is_running:
            return
        now = self._clock.wall()
        if now >= self._housekeeping_at:
            self._keep_house(now)
        self._dispatcher.step(now)

    def _configure(self, config):
        self._config = config
        self._status = SimpleNamespace(original=_yaml_of(json.dumps(config)))

    def _load(self):
        now = self._clock.wall()
        self._inhibitor = inhibitor.Inhibitor(self._config.get("inhibit_rules", ()), self._version)
        self._inhibitor_gc = Ticker(inhibitor.COLLECTION_SECONDS, now)
        self._dispatcher = Dispatcher(
            self._config,
            self._version,
            self._timing,
            log=self._log,
            is_muted=self._is_muted,
            notify=self._notify,
            now=now,
            starts_at=self._dispatches_at,
        )
        self._plan_housekeeping()
        for held in self._alerts:
            self._inhibitor.add(held)
        flushes_alone = self._flushes_first_alert_alone and self._version.flushes_while_loading
        for held in self._alerts:
            self._dispatcher.add(held, now, flushes_alone=flushes_alone)

    def _halt(self):
        self.is_running = False
        self._alerts = AlertStore()

    def _save(self):
        self._log.collect(self._clock.wall())
        self._silences.collect(self._now())
        self._saved_log = self._log.copy()
        self._saved_silences = self._silences.copy()

    def _keep_house(self, now):
        if self._maintenance.take(now):
            self._save()
        if self._alert_gc.take(now):
            self._alerts.collect(now)
        if self._inhibitor_gc.take(now):
            self._inhibitor.collect(now)
        self._plan_housekeeping()

    def _plan_housekeeping(self):
        self._housekeeping_at = min(self._maintenance.due_at, self._alert_gc.due_at, self._inhibitor_gc.due_at)

    # What a test can see and do, even while the API is unreachable.

    def firing(self):
        """Return the firing alerts as they are held, the muted ones included."""
        now = self._clock.wall()
        return [held.alert for held in self._alerts if held.fires(now)]

    def silences_covering(self, labels):
        """Return the active silences that mute an alert with *labels*."""
        return self._silences.covering(labels, self._now())

    def silence(self, matchers, seconds):
        """Add a silence as a person would, and return its id."""
        now = self._now()
        ends_at = datetime.fromtimestamp(self._clock.wall() + min(seconds, 1e9), UTC)
        silence = Silence(matchers=tuple(matchers), starts_at=now, ends_at=ends_at, created_by="ada", comment="work")
        return self._silences.add(silence, now)

    # The API.

    def process(self):
        self._answer()
        return SimpleNamespace(started_at=self._started_at, config=self._status, lead=self.lead)

    def alerts_named(self, pattern):
        self._answer()
        now = self._clock.wall()
        firing = (held for held in self._alerts if held.fires(now))
        return [self._listed(held) for held in firing if _is_named(held.alert.labels.get("alertname", ""), pattern)]

    def post_alerts(self, alerts):
        """Store the valid *alerts*, even if the request is refused for another one."""
        self._answer()
        now = self._clock.wall()
        valid = [alert for alert in alerts if alert.starts_at <= alert.ends_at]
        for alert in valid:
            held = self._alerts.put(alert, now)
            self._inhibitor.add(held)
            self._dispatcher.add(held, now, flushes_alone=self._flushes_first_alert_alone)
        if len(valid) < len(alerts):
            raise refusal(400, "an alert ends before it starts")

    def silences(self):
        self._answer()
        return self._silences.listed(self._now())

    def has_silence(self, silence_id):
        self._answer()
        return self._silences.knows(silence_id)

    def add_silence(self, silence):
        self._answer()
        return self._silences.post(silence, self._now())

    def end_silence(self, silence_id):
        self._answer()
        self._silences.expire(silence_id, self._now())

    def _answer(self):
        if not (self.is_running and self.is_reachable):
            raise AlertmanagerError("no Alertmanager answered")
        self.served_at = float(int(self._clock.wall()))

    def _listed(self, held):
        alert = held.alert
        status = AlertStatus(
            inhibited_by=["1"] if self._inhibitor.inhibits(held, self._clock.wall()) else [],
            silenced_by=[silence.id for silence in self.silences_covering(alert.labels)],
        )
        return ListedAlert(
            labels=dict(alert.labels), annotations=alert.annotations, starts_at=alert.starts_at, status=status
        )

    def _is_muted(self, held):
        return bool(self.silences_covering(held.alert.labels)) or self._inhibitor.inhibits(held, self._clock.wall())

    def _now(self):
        return datetime.fromtimestamp(self._clock.wall(), UTC)


@cache
def _generated(rules):
    return {} if rules is None else alertmanager_config(rules)


@cache
def _yaml_of(config_as_json):
    return to_yaml(json.loads(config_as_json))


@cache
def _is_named(name, pattern):
    return Matcher("alertname", pattern, is_regex=True).holds(name)
