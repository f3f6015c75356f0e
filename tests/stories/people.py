"""How people silence jobs and servers, and answer their pages."""

from collections import Counter
from contextlib import suppress
from random import Random
from unittest.mock import patch

from msgspec.structs import replace

from compose.alertmanager_api.api import Matcher
from compose.alertmanager_api.maintenance import Where, plan_agent, plan_job
from compose.serve.alertmanager import answers as with_alertmanager
from compose.serve.answering.answers import NotAnswered
from compose.serve.answering.links import query_in
from compose.serve.answering.silences import SilenceKind, new_silence
from compose.serve.notify import answers as with_notify
from tests.stories.cluster import NAMESPACE
from tests.stories.events import Kind
from tests.telemetry.recovery.world import Delivery

UNDONE = "undone acknowledgement"
_PERSON = "the operator"


class People:
    """*active* counts the silences in effect, by kind and target. *answers* counts everything that has worked."""

    def __init__(self, monitoring):
        self.active = Counter()
        self.answers = Counter()
        self.quiet_hours = []
        """For each quiet hour in effect, the keys of its incidents, and the names of what they had at its start."""
        self._monitoring, self._world = monitoring, monitoring.world

    def actions(self):
        silences = dict.fromkeys((Kind.SILENCE_JOB, Kind.SILENCE_SERVER, Kind.SILENCE_BY_HAND), self._silence)
        return silences | {Kind.ACKNOWLEDGE: self._acknowledge, Kind.QUIET: self._quiet}

    def _silence(self, event):
        add = self._silence_in_serve if self._world.delivery is Delivery.NOTIFY else self._silence_in_alertmanager
        if add(event):
            self.answers[event.kind] += 1
            self.active[event.kind, event.target] += 1
            yield event.seconds
            self.active[event.kind, event.target] -= 1

    def _silence_in_serve(self, event):
        if self._world.first.delivery is None or event.kind is Kind.SILENCE_BY_HAND:
            return False
        answers = self._world.first.delivery.answers
        if event.kind is Kind.SILENCE_JOB:
            silence = new_silence(SilenceKind.JOB, (NAMESPACE, event.target), answers.now(), event.seconds, _PERSON)
        else:
            silence = new_silence(SilenceKind.AGENT, (event.target,), answers.now(), event.seconds, _PERSON)
            silence = replace(silence, with_risk=True)
        with suppress(NotAnswered):  # With a full disk, it applies all the same.
            answers.add(silence)
        return True

    def _silence_in_alertmanager(self, event):
        alertmanager = self._world.alertmanager
        if alertmanager.is_running:
            for matchers in self._matchers_of(event):
                alertmanager.silence(matchers, event.seconds)
        return alertmanager.is_running

    def _matchers_of(self, event):
        settings = self._world.installation.settings
        if event.kind is Kind.SILENCE_BY_HAND:
            return [[Matcher("exported_job", event.target)]]
        if event.kind is Kind.SILENCE_JOB:
            plan = plan_job(settings, NAMESPACE, event.target, Where())
        else:
            plan = plan_agent(settings, event.target, Where(), with_risk=True)
        return [matchers for _, matchers in plan.silences]

    def _acknowledge(self, event):
        """If the event has a duration, the person then undoes it."""
        process, queries = self._process_for(event), self._links_for(event)
        self.answers[event.kind] += len(self._press("acknowledge", process, queries))
        yield event.seconds
        if event.seconds:
            self.answers[UNDONE] += len(self._press("undo_acknowledgement", process, queries))

    def _quiet(self, event):
        with (
            patch.object(with_notify, "QUIET_SECONDS", event.seconds),
            patch.object(with_alertmanager, "QUIET_SECONDS", event.seconds),
        ):
            states = self._press("quiet", self._process_for(event), self._links_for(event))
        self.answers[event.kind] += len(states)
        names = {name_of(record) for state in states for record in state.records}
        quiet_hour = {state.key for state in states}, names
        self.quiet_hours.append(quiet_hour)
        yield event.seconds
        self.quiet_hours.remove(quiet_hour)

    def _process_for(self, event):
        return Random(event.at).choice(list(self._monitoring.processes.values()))

    def _links_for(self, event):
        """Return the links of the open incidents: all, or those that name the event's job. The team answers the rest."""
        for person in (self._world.person, self._world.team):
            last = {message.key: message for message in person.received}
            linked = (last[key] for key in sorted(person.open) if last[key].link)
            if meant := [each for each in linked if not event.target or f"/{event.target}" in each.text]:
                return [query_in(message.link) for message in meant]
        return []

    def _press(self, button, process, queries):
        """Open each link at *process*, and press *button*. Return the incidents for which that has had an effect."""
        answered = []
        for query in queries if process.delivery else ():
            answers = process.delivery.answers
            state = answers.of_link(query)
            if state is None:
                continue
            try:
                getattr(answers, button)(state.key, _PERSON)
            except NotAnswered as error:
                if "the change applies" not in str(error):
                    continue
            answered.append(state)
        return answered


def name_of(record):
    """Return the job of an alert, or else the alert's name."""
    return record.job[1] if record.job else record.alert
