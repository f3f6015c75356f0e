"""Plays a script on a real Alertmanager.

A recording ends before the first second in which the machine was too slow. Only clocks decide that, never the result.
"""

import json
import re
import threading
import time
import urllib.request
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from typing import NamedTuple

from compose.alertmanager_api.api import Alertmanagers
from tests.harness.alertmanager_comparison.script import ALERT_GC_SECONDS, MAINTENANCE_SECONDS, SECONDS
from tests.harness.alertmanager_comparison.transcript import Performer, SentAlert, Transcript, lines_before
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_port

BEGUN_SECONDS = 0.6
"""How far into its second an action must be done, and a flush must have begun."""
DONE_SECONDS = 0.9
"""How far into its second everything must be over. Alerts and silences end soon after."""
BUDGET_SECONDS = SECONDS + 15
"""For all runs of one script."""

_FLUSH_IN_LOG = re.compile(r"^(?:ts|time)=(\S+) .*msg=flushing", re.MULTILINE)
_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Recording(NamedTuple):
    """The transcript of the first *seconds* of a script."""

    lines: list
    seconds: int


class _Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status = self.server.receive(json.loads(body))
        with suppress(OSError):  # Alertmanager has given up, or was stopped.
            self.send_response(status)
            self.end_headers()

    def log_message(self, *_):
        pass


class _Receiver(ThreadingHTTPServer):
    """While it fails, it holds each request, and answers with 503 when it recovers.

    Alertmanager's random pause has passed by then, so the retry comes at once.
    """

    def __init__(self, transcript):
        super().__init__(("127.0.0.1", free_port()), _Webhook)
        self._transcript = transcript
        self.url = f"http://127.0.0.1:{self.server_port}/"
        self.works = threading.Event()
        self.works.set()
        self.arrivals = []

    def receive(self, body):
        seconds = self._transcript.seconds(datetime.now(UTC))
        self.arrivals.append(seconds)
        is_accepted = self.works.is_set()
        alerts = [_sent_alert(alert) for alert in body["alerts"]]
        self._transcript.sent(int(seconds), body["receiver"], body["groupLabels"], alerts, is_accepted=is_accepted)
        if is_accepted:
            return 200
        self.works.wait(SECONDS)
        return 503


def _sent_alert(alert):
    ends_at = datetime.fromisoformat(alert["endsAt"]) if alert["status"] == "resolved" else None
    return SentAlert(alert["labels"], alert["annotations"], datetime.fromisoformat(alert["startsAt"]), ends_at)


class _RealStage:
    def __init__(self, program, setup, folder):
        self._program = program
        self._setup = setup
        self._folder = folder
        self._port = free_port()
        self._process = ExitStack()
        self._server = None
        self._log = folder / "data.log"
        self._log_offset = 0
        self._has_logged_flush = False
        # The API lists times in whole milliseconds.
        self.transcript = Transcript(datetime.fromtimestamp(round(time.time() + 0.1, 3), UTC))
        self.api = Alertmanagers([f"127.0.0.1:{self._port}"])
        self._receiver = _Receiver(self.transcript)
        self.fail_receiver = self._receiver.works.clear
        self.recover_receiver = self._receiver.works.set

    def play(self, steps):
        """Return the `Recording` of the *steps* that were on time."""
        self._folder.mkdir(parents=True)
        (self._folder / "alertmanager.yml").write_text(json.dumps(self._setup.sections(self._receiver.url)))
        threading.Thread(target=self._receiver.serve_forever, daemon=True).start()
        try:
            seconds = self._play_until_late(steps)
        finally:
            self.stop()
            self.recover_receiver()
            self._receiver.shutdown()
            self._receiver.server_close()
        assert self._has_logged_flush or not self._receiver.arrivals, f"{self._program} does not log its flushes"
        return Recording(lines_before(seconds, self.transcript.lines()), seconds)

    def start(self):
        flags = [
            "--log.level=debug",
            f"--data.maintenance-interval={MAINTENANCE_SECONDS}s",
            f"--alerts.gc-interval={ALERT_GC_SECONDS}s",
        ]
        if self._setup.start_delay_seconds:
            flags.append(f"--dispatch.start-delay={self._setup.start_delay_seconds}s")
        config = self._folder / "alertmanager.yml"
        running = run_alertmanager(self._program.path, config, self._folder / "data", self._port, flags=flags)
        self._server = self._process.enter_context(running)

    def stop(self):
        self._process.close()
        self._server = None

    def crash(self):
        self._server.process.kill()
        self.stop()

    def reload(self):
        _DIRECT.open(f"{self._server.url}/-/reload", data=b"", timeout=30).close()

    def _play_until_late(self, steps):
        """Return how many seconds were on time."""
        performer = Performer(self)
        for second, actions in enumerate(steps):
            is_on_time = self._play_second(performer, second, actions)
            if late_seconds := self._late_background_work():
                return min(second, *late_seconds)
            if not is_on_time:
                return second
        return len(steps)

    def _play_second(self, performer, second, actions):
        """Return whether the actions and the health check were on time."""
        if actions:
            self._sleep_until(second)
            for action in actions:
                performer.perform(second, action)
            if self._seconds() > second + BEGUN_SECONDS:
                return False
        # A process that answers now has had a processor since its timers were due.
        self._sleep_until(second + BEGUN_SECONDS)
        if self._server:
            self._server.get("/-/healthy")
        return self._seconds() <= second + DONE_SECONDS

    def _late_background_work(self):
        """Return the seconds with a late flush or notification. A group's timer keeps each delay, so delays add up."""
        flushes = [int(seconds) for seconds in self._new_flushes() if seconds % 1 > BEGUN_SECONDS]
        notifications = [int(seconds) for seconds in self._receiver.arrivals if seconds % 1 > DONE_SECONDS]
        return flushes + notifications

    def _new_flushes(self):
        """Return the time of each flush that was logged since the last call, also if it sends nothing."""
        with self._log.open("rb") as log:
            log.seek(self._log_offset)
            text = log.read()
        self._log_offset += len(text)
        stamps = _FLUSH_IN_LOG.findall(text.decode())
        if stamps:
            self._has_logged_flush = True
        return [self.transcript.seconds(datetime.fromisoformat(stamp)) for stamp in stamps]

    def _seconds(self):
        return self.transcript.seconds(datetime.now(UTC))

    def _sleep_until(self, seconds):
        time.sleep(max(0, seconds - self._seconds()))


def record(program, script, folder):
    """Return the longest `Recording` of *script* on *program*. A late run is repeated if there is time to get further."""
    deadline = time.monotonic() + BUDGET_SECONDS
    best = Recording([], 0)
    for attempt in count():
        steps = script.steps[: max(0, int(deadline - time.monotonic()))]
        if len(steps) <= best.seconds:
            break
        recording = _RealStage(program, script.setup, folder / str(attempt)).play(steps)
        if recording.seconds > best.seconds:
            best = recording
    return best
