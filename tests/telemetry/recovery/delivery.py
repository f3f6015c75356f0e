"""The product's outbox, sender and notifier in a simulated process, wired as in `compose/serve`."""

from compose.alertmanager.api import AlertmanagerError
from compose.serve.alertmanager.sender import AlertmanagerSender
from compose.serve.alertmanager.statuses import Statuses
from compose.serve.notify import notifications
from compose.serve.notify.apprise_service import AppriseService
from compose.serve.notify.notifier import Notifier
from compose.serve.outbox import entries
from compose.serve.outbox.feed import STEP_SECONDS, OutboxFeed
from compose.serve.outbox.messages import Messages
from compose.serve.outbox.outbox import Outbox
from compose.settings.file import parse_settings
from telemetry.shared.whole_files import NotWritten
from tests.telemetry.recovery.webhook import URL, Request

SETTINGS = parse_settings("""\
cluster: prod
delivery: direct
serve: {address: "192.0.2.201:4650"}
servers:
  - {name: server-1, address: "192.0.2.1:4646"}
  - {name: server-2, address: "192.0.2.2:4646"}
  - {name: server-3, address: "192.0.2.3:4646"}
receivers: [{name: operators, webhook: {url: "http://192.0.2.210/"}}]
""")
MESSAGES = Messages(SETTINGS.rules, "prod", "global", {})
MESSAGES_PER_TICK = 20


class _Route:
    """The way from one process to the Alertmanager, which can be cut."""

    def __init__(self, process, alertmanager):
        self._process, self._alertmanager = process, alertmanager

    def __getattr__(self, name):
        if name != "served_at" and not self._process.reaches_alertmanager:
            raise AlertmanagerError("no Alertmanager answered")
        return getattr(self._alertmanager, name)


class Direct:
    """Sends the alerts of *process* to *alertmanager*. *file* is the stored outbox."""

    def __init__(self, process, file, alertmanager):
        self._outbox = outbox = Outbox(MESSAGES, entries.decoded(file) if file else ())
        outbox.instance, outbox.other_instances = process.name, process.peers
        feed = OutboxFeed(
            outbox=outbox,
            region_state=process.region_state,
            clock=process.clock,
            host_clock=process.host,
            alertmanagers=["only"],
        )
        self._sender = AlertmanagerSender(feed, "only", _Route(process, alertmanager), Statuses())

    def step(self):
        self._sender.step()

    def saved(self):
        return entries.encoded(self._outbox.entries.values())

    def stop(self):
        pass


class Standalone:
    """Notifies the webhook as `serve --notify` does. *file* is the stored notifications."""

    def __init__(self, process, file):
        stored = notifications.decoded(file) if file else notifications.StoredNotifications()
        outbox = Outbox(MESSAGES, stored.entries, is_standalone=True)
        outbox.instance = process.name
        feed = OutboxFeed(
            outbox=outbox, region_state=process.region_state, clock=process.clock, host_clock=process.host
        )
        self._file, self._region, self._requests = file, process.region, []
        self._process = process
        self.service = AppriseService(URL, 1, None)
        self.notifier = Notifier(feed, stored, self._store, lambda send: self._requests.append(Request(send)))
        self.notifier.follow([self.service])

    def step(self):
        for request in self._hanging():
            if request.resumes_at <= self._region.now:
                request.resume()
        self.notifier.write()
        for _ in range(MESSAGES_PER_TICK):
            if self.notifier.send(self.service) == STEP_SECONDS:
                break
        self._requests = self._hanging()

    def saved(self):
        return self._file

    def stop(self):
        for request in self._hanging():
            request.resume(is_killed=True)

    def _hanging(self):
        return [request for request in self._requests if request.resumes_at is not None]

    def _store(self, content):
        if self._process.is_disk_full:
            raise NotWritten("no space left on device")
        self._file = content
