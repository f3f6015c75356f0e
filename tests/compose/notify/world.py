"""A real alert store, table and notifier on a simulated clock, with services that record what they accept."""

from compose.serve.incidents.feed import IncidentFeed
from compose.serve.incidents.table import IncidentTable
from compose.serve.messages.writer import Messages
from compose.serve.notify.audience import own_group
from compose.serve.notify.notifier import Notifier
from compose.serve.notify.service import NotSent, SendOutcome
from compose.serve.notify.stored import StoredNotifications, decoded
from compose.settings.file import parse_settings
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.thresholds import Thresholds
from telemetry.shared.whole_files import NotWritten
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.saved_state import SavedState
from telemetry.watching.state.settings import ExporterSettings
from tests.compose.delivery import world
from tests.compose.delivery.jobs import MadeUpWorkload

SETTINGS = parse_settings(world.SETTINGS.partition("receivers:")[0])
MESSAGES = Messages(SETTINGS.rules, "demo", "global", {})


class Killed(BaseException):
    """The process dies before it reads the answer."""


class Recorder:
    pause_seconds = 0.0
    is_pager = False
    needs_every_end = True

    def __init__(self, name, clock):
        self.name = self.id = name
        self.clock = clock
        self.refuses = False
        self.kills = False
        self.fails = lambda *_: None
        self.attempts = []
        self.got = []
        self.times = []

    def send(self, notification, *, is_short=False):
        self.attempts.append((self.clock.now, is_short))
        if failure := self.fails(notification, is_short):
            raise failure if isinstance(failure, NotSent) else NotSent("it did not accept the message", failure)
        if self.refuses:
            raise NotSent("it answers with HTTP status 429", SendOutcome.TRY_AGAIN)
        self.got.append(notification)
        self.times.append(self.clock.now)
        if self.kills:
            self.kills = False
            raise Killed

    @property
    def states(self):
        """The state of each message; in upper case if it was loud."""
        return [each.state.value if each.is_loud else each.state.value.lower() for each in self.got]


class World(world.World):
    def __init__(self):
        super().__init__()
        self.phone = Recorder("phone", self)
        self.chat = Recorder("chat", self)
        self.services = [self.phone, self.chat]
        self.file = b""
        self.saved_records = []
        self.is_disk_full = self._has_stop_mark = False
        self.restart()

    def restart(self):
        """Kill the process: only what it has stored is left."""
        exporter = ExporterSettings(
            servers=SETTINGS.description.regions[0].servers,
            saved_state=SavedState(self.saved_records),
            thresholds=Thresholds({(JOB_DOWN.name, "steady"): 0}),
        )
        self.region_state = RegionState(exporter, self.now, self.now)
        self.workload = MadeUpWorkload(self.region_state)
        stored = decoded(self.file) if self.file else StoredNotifications()
        if self._has_stop_mark:
            stored.running_at, self._has_stop_mark = 0.0, False
        table = IncidentTable(MESSAGES, stored.incidents, own_group)
        feed = IncidentFeed(table=table, region_state=self.region_state, clock=self)
        self.notifier = Notifier(feed, stored, self._store, lambda send: send())
        self.notifier.follow(self.services)
        return self

    def stop(self):
        """Stop the process cleanly. Call `restart` next."""
        self.saved_records = self.region_state.alert_store.records()
        self._has_stop_mark = self.notifier.save()
        return self

    def upgrade(self, file):
        """Take the *file* of a process that has stopped cleanly. Call `restart` next."""
        self.file, self._has_stop_mark = file, True

    def _store(self, content):
        if self.is_disk_full:
            raise NotWritten("the disk is full")
        self.file = content

    def wait(self, seconds, step=1):
        for _ in range(0, seconds, step):
            self.advance(step)
            self.workload.see(self.groups.by_job, self.now)
            alert_store = self.region_state.alert_store
            self.saved_records = alert_store.records()  # The state file is one evaluation behind.
            for alert, found in self.findings.items():
                alert_store.evaluate({alert: [*self.clears(alert_store, alert), *found.values()]}, self.now)
            self.notifier.write()
            try:
                for service in self.services:
                    self.notifier.send(service)
            except Killed:
                self.restart()
        return self
