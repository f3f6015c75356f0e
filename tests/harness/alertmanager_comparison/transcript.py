"""Performs actions on the model or on the real program, and writes down what it answers and sends.

A stage has an `api`, a `transcript`, and a method for each `Command`.
"""

import math
import re
from datetime import datetime, timedelta
from typing import NamedTuple

from compose.alertmanager_api.api import AlertmanagerRefused, PostedAlert, Silence
from tests.harness.alertmanager_comparison.script import Command, EndSilence, Post, PostSilence, Read, words_of

UNKNOWN_ID = "00000000-0000-4000-8000-000000000000"
_API = "API"
_STATUS = re.compile(r"refused with \d+")


class Line(NamedTuple):
    second: int
    subject: str
    text: str

    @property
    def is_notification(self):
        return self.subject != _API

    def __str__(self):
        return f"{self.second:2} s  {self.subject}: {self.text}"


class SentAlert(NamedTuple):
    """*ends_at* is None while it fires."""

    labels: dict
    annotations: dict
    starts_at: datetime
    ends_at: datetime | None


class Transcript:
    """*origin* is the datetime at which the script begins."""

    def __init__(self, origin):
        self.origin = origin
        self._lines = []
        self._last_sent = {}

    def lines(self):
        """Return the lines by second. Within a second, only the order within each group is defined."""
        return sorted(self._lines, key=lambda line: (line.second, line.subject))

    def answered(self, second, text):
        self._lines.append(Line(second, _API, text))

    def sent(self, second, receiver, group_labels, alerts, *, is_accepted):
        """Add a notification. The number of retries is random, so a text that fails again is left out."""
        subject = f"{receiver} {words_of(group_labels)}"
        text = f"{'sent' if is_accepted else 'failed'} {'; '.join(map(self._text_of, alerts))}"
        if is_accepted or text != self._last_sent.get(subject):
            self._lines.append(Line(second, subject, text))
        self._last_sent[subject] = text

    def moment(self, milliseconds):
        return self.origin + timedelta(milliseconds=milliseconds)

    def seconds(self, moment):
        return (moment - self.origin).total_seconds()

    def _text_of(self, alert):
        state = f"resolved at {self.seconds(alert.ends_at)}" if alert.ends_at else "firing"
        return f"{words_of(alert.labels)} {words_of(alert.annotations)} from {self.seconds(alert.starts_at)} {state}"


class Performer:
    """It names silences by number, because their ids differ in each run."""

    def __init__(self, stage):
        self._stage = stage
        self._api = stage.api
        self._transcript = stage.transcript
        self.silence_ids = []

    def perform(self, second, action):
        try:
            answer = self._answer_to(action)
        except AlertmanagerRefused as error:
            answer = _STATUS.search(str(error))[0]
        self._transcript.answered(second, f"{action} -> {answer}")

    def _answer_to(self, action):
        match action:
            case Command(name):
                getattr(self._stage, name)()
            case Post(alerts):
                self._api.post_alerts([self._posted(alert) for alert in alerts])
            case PostSilence():
                return self._post_silence(action)
            case EndSilence(number):
                self._api.end_silence(self._id_of(number))
            case Read():
                alerts = sorted(map(self._alert_text, self._api.alerts_named("Down|Slow")))
                silences = sorted(map(self._silence_text, self._api.silences()))
                return "; ".join([*alerts, *silences])
        return "ok"

    def _posted(self, alert):
        return PostedAlert(
            labels=alert.labels,
            annotations={"text": alert.text},
            starts_at=self._transcript.moment(alert.starts_ms),
            ends_at=self._transcript.moment(alert.ends_ms),
        )

    def _post_silence(self, action):
        silence_id = "" if action.replaces is None else self._id_of(action.replaces)
        starts_at = self._transcript.moment(action.starts_ms or 0)
        if action.starts_ms is None:
            listed_starts = {silence.id: silence.starts_at for silence in self._api.silences()}
            starts_at = listed_starts.get(silence_id, starts_at)
        silence = Silence(
            id=silence_id,
            matchers=action.matchers,
            starts_at=starts_at,
            ends_at=self._transcript.moment(action.ends_ms),
            created_by="ada",
            comment="work",
        )
        new_id = self._api.add_silence(silence)
        if new_id not in self.silence_ids:
            self.silence_ids.append(new_id)
        return f"silence {self.silence_ids.index(new_id)}"

    def _id_of(self, number):
        return self.silence_ids[number] if number < len(self.silence_ids) else UNKNOWN_ID

    def _alert_text(self, alert):
        silences = sorted(map(self.silence_ids.index, alert.status.silenced_by or ()))
        muted = f"silenced by {silences}, inhibited {bool(alert.status.inhibited_by)}"
        start = self._transcript.seconds(alert.starts_at)
        return f"{words_of(alert.labels)} {words_of(alert.annotations)} from {start}, {muted}"

    def _silence_text(self, silence):
        # A silence starts when its request arrives, so only the second can be compared.
        start = math.floor(self._transcript.seconds(silence.starts_at))
        end = self._transcript.seconds(silence.ends_at)
        matchers = ",".join(map(str, silence.matchers))
        return f"silence {self.silence_ids.index(silence.id)} {matchers} {silence.state} from {start} to {end}"


def lines_before(second, lines):
    return [line for line in lines if line.second < second]
