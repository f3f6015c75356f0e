"""Draws a script from a seed. It avoids the known races, so the real program has only one way to play it."""

from random import Random

from compose.alertmanager_api.api import Matcher
from tests.harness.alertmanager_comparison.script import (
    GROUP_WAIT_SECONDS,
    REPEAT_SECONDS,
    SECONDS,
    Alert,
    Command,
    EndSilence,
    Post,
    PostSilence,
    Read,
    Script,
    Setup,
)
from tests.harness.alertmanager_comparison.simulated import SimulatedStage, play
from tests.harness.alertmanager_model import VERSIONS

_SHARING = (
    {"alertname": "Down", "incident": "a", "job": "db", "level": "low", "zone": "east", "team": "shop"},
    {"alertname": "Slow", "incident": "a", "job": "api", "level": "low", "zone": "west", "team": ""},
    {"alertname": "Down", "incident": "a", "instance": "c1", "level": "middle", "zone": "east"},
    {"alertname": "Down", "incident": "a", "level": "low", "rack": "r1"},
    {"alertname": "Lost", "incident": "a", "level": "none"},
    {"alertname": "Down", "incident": "b", "level": "high", "zone": "east"},
    {"alertname": "Down", "incident": "b", "level": "middle", "rack": "r2", "zone": "east"},
    {"alertname": "Down", "incident": "b", "level": "high", "rack": "r1"},
    {"alertname": "Slow", "incident": "b", "job": "cron", "level": "high", "zone": "east"},
)
_ALONE = _SHARING[:3]
_MATCHERS = (
    (Matcher("incident", "a"),),
    (Matcher("job", "db"),),
    (Matcher("job", "db|api", is_regex=True),),
    (Matcher("level", "high"), Matcher("zone", "east")),
    (Matcher("alertname", "Down"), Matcher("level", "low", is_equal=False)),
)
_MATCHES_EVERYTHING = (Matcher("job", ".*", is_regex=True),)
_EARLY_MS = 90
"""Alerts and silences begin and end up to this long before a second."""
_LAST_READ_SECONDS = 6


def draw(version, seed):
    """Return the script of *seed* for *version*."""
    random = Random(seed)
    delays = (0, 0, 6) if VERSIONS[version].has_start_delay else (0,)
    setup = Setup(version, groups_alerts=seed % 3 > 0, start_delay_seconds=random.choice(delays))
    while True:
        script = _Author(setup, random).write()
        if not _depends_on_timing(script):
            return script


def _depends_on_timing(script):
    """Return whether it matters which comes first, if housekeeping or a repeat falls into the second of another event."""
    stages = [
        play(script, repeat_seconds=REPEAT_SECONDS + shift, late_seconds=late_seconds)
        for shift in (-0.25, 0.25)
        for late_seconds in (0, 0.01)
    ]
    # A flush that moves can meet an action, even if the model sends the same.
    results = [(stage.transcript.lines(), stage.flush_seconds) for stage in stages]
    return any(result != results[0] for result in results)


class _Author:
    """It plays the script on the model as it writes, and acts only in seconds in which no group flushes."""

    def __init__(self, setup, random):
        self._setup = setup
        self._random = random
        self._stage = SimulatedStage(setup)
        self._labels = random.sample(_SHARING, random.randint(3, 7)) if setup.groups_alerts else _ALONE
        self._second = 0
        self._posts = 0
        self._posted_second = 0
        self._started_second = 0
        self._starts_ms = {}
        self._matchers = _MATCHERS[0]
        self._receiver_fails = False

    def write(self):
        steps = []
        for second in range(SECONDS):
            self._second = second
            self._stage.begin(second)
            actions = self._actions(has_flushed=second in self._stage.flush_seconds)
            self._stage.perform(actions)
            steps.append(actions)
        return Script(self._setup, steps)

    def _actions(self, has_flushed):
        if self._second == 0 or not self._stage.api.is_running:
            self._started_second = self._second
            return [Command("start")]
        if self._second == SECONDS - 1:
            return [Read()]
        if has_flushed or self._second >= SECONDS - _LAST_READ_SECONDS:
            return []
        if self._receiver_fails and self._chance(0.2):
            self._receiver_fails = False
            return [Command("recover_receiver")]
        # Alertmanager handles alerts in the background, so they come last.
        actions = [Read()]
        if not self._receiver_fails and self._chance(0.08):
            self._receiver_fails = True
            actions.append(Command("fail_receiver"))
        if self._chance(0.4):
            actions.append(self._silence_action())
        return [*actions, self._last_action()]

    def _last_action(self):
        if self._chance(0.07):
            is_clean = self._chance(0.4) and not self._is_in_start_delay()
            return Command("stop" if is_clean else "crash")
        if self._can_reload() and self._chance(0.3 if self._setup.groups_alerts else 0.12):
            return Command("reload")
        self._posted_second = self._second
        if self._chance(0.6):
            return Post((self._any_alert(),))
        # An old alert would flush its group while the rest of the request is being dispatched.
        chosen = self._random.sample(self._labels, self._random.randint(1, 3))
        return Post(tuple(self._alert(labels, self._ms(0)) for labels in chosen))

    def _is_in_start_delay(self):
        """A reload or a clean stop blocks until the start delay is over. In the model, neither takes time."""
        return self._second <= self._started_second + self._setup.start_delay_seconds

    def _can_reload(self):
        """A reload dispatches the alerts in a random order, which must not matter."""
        if self._is_in_start_delay():
            return False
        if not self._setup.groups_alerts:
            return True
        are_all_old = self._second - self._posted_second >= GROUP_WAIT_SECONDS
        return are_all_old and not VERSIONS[self._setup.version].flushes_while_loading

    def _any_alert(self):
        labels = self._random.choice(self._labels)
        if self._setup.groups_alerts and labels["level"] == "middle":
            # It is a source and a target, so a flush at once would race with the inhibitor.
            return self._alert(labels, self._ms(0))
        last_start_ms = self._starts_ms.get(str(labels), self._ms(-30))
        starts_ms = self._random.choice((last_start_ms, last_start_ms, self._ms(-3), self._ms(-12), self._ms(0)))
        return self._alert(labels, starts_ms)

    def _alert(self, labels, starts_ms):
        """An end that is two seconds old can be before the start, which makes the alert invalid."""
        self._posts += 1
        self._starts_ms[str(labels)] = starts_ms
        seconds = self._random.choice((-2, 0, 0, 0, 3, 8, 20, 100, 100, 100))
        # No two alerts end at the same time, because a reload would choose the source of an inhibition by chance.
        ends_ms = self._ms(seconds) + self._posts % _EARLY_MS
        return Alert(labels, f"post {self._posts}", starts_ms, ends_ms)

    def _silence_action(self):
        count = len(self._stage.performer.silence_ids)
        number = self._random.choice((max(count - 1, 0), self._random.randint(0, count)))
        ends_ms = self._ms(self._random.choice((-1, 3, 6, 12, 12, 100)))
        starts_ms = self._ms(self._random.choice((-30, -30, -30, 4)))
        if self._chance(0.03):
            return PostSilence(_MATCHES_EVERYTHING, starts_ms, ends_ms)
        if self._chance(0.3):
            return EndSilence(number)
        if self._chance(0.45):
            return PostSilence(self._matchers, self._random.choice((None, None, starts_ms)), ends_ms, replaces=number)
        self._matchers = self._random.choice(_MATCHERS)
        return PostSilence(self._matchers, starts_ms, ends_ms)

    def _ms(self, seconds_from_now):
        return (self._second + seconds_from_now) * 1_000 - _EARLY_MS

    def _chance(self, probability):
        return self._random.random() < probability
