"""The product's incidents, sender and notifier in a simulated process, wired as in `compose/serve`."""

from compose.alertmanager_api.api import AlertmanagerError
from compose.serve.alertmanager import stored, wanted
from compose.serve.alertmanager.answers import AlertmanagerAnswers
from compose.serve.alertmanager.posting import Posting
from compose.serve.alertmanager.sender import AlertmanagerSender
from compose.serve.alertmanager.statuses import Statuses
from compose.serve.answering.listing import SilenceReader
from compose.serve.incidents.feed import STEP_SECONDS, IncidentFeed
from compose.serve.incidents.table import IncidentTable
from compose.serve.notify import stored as notifications
from compose.serve.notify.audience import own_group
from compose.serve.notify.notifier import Notifier
from telemetry.shared.whole_files import NotWritten
from tests.telemetry.recovery.webhook import Request, WatchedService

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
    """Sends the alerts of *process* to *alertmanager*. *file* has the stored incidents."""

    def __init__(self, process, file, installation, alertmanager):
        incidents, self._links = stored.decoded_with_links(file) if file else ((), {})
        self.table = IncidentTable(installation.messages, incidents, wanted.own_group)
        self.feed = IncidentFeed(table=self.table, region_state=process.region_state, clock=process.clock)
        posting = Posting(self.feed, reaches_alertmanager=lambda: not self._sender.failing_seconds, links=self._links)
        posting.links.are_signed = True
        posting.instance, posting.other_instances, posting.alertmanagers = process.name, process.peers, ["only"]
        route = _Route(process, alertmanager)
        self._sender = AlertmanagerSender(posting, "only", route, Statuses(), process.host)
        reader = SilenceReader(process.host, start=lambda read: read())
        self.answers = AlertmanagerAnswers(posting, installation.settings, route, reader, str)

    @property
    def failing_seconds(self):
        return self._sender.failing_seconds

    def step(self):
        self._sender.step()

    def saved(self):
        return stored.encoded(self.table.incidents.values(), self._links)

    def stop(self):
        pass

    kill = stop


class Standalone:
    """Notifies the webhook as `serve --notify` does. *file* is the stored notifications."""

    def __init__(self, process, file, installation):
        content = notifications.decoded(file) if file else notifications.StoredNotifications()
        if process.has_stop_mark:
            content.running_at, process.has_stop_mark = 0.0, False
        self.table = IncidentTable(installation.messages, content.incidents, own_group)
        feed = IncidentFeed(table=self.table, region_state=process.region_state, clock=process.clock)
        self._file, self._region, self._requests = file, process.region, []
        self._process = process
        self.service = WatchedService()
        self.notifier = Notifier(
            feed, content, self._store, lambda send: self._requests.append(Request(send)), process.name
        )
        self.notifier.follow([self.service])
        self.answers = self.notifier.answers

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

    def kill(self):
        for request in self._hanging():
            request.resume(is_killed=True)

    def stop(self):
        self.kill()
        self._process.has_stop_mark = self.notifier.save()

    def _hanging(self):
        return [request for request in self._requests if request.resumes_at is not None]

    def _store(self, content):
        if self._process.is_disk_full:
            raise NotWritten("no space left on device")
        self._file = content
