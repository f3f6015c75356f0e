"""A script for an Alertmanager: its setup, and the actions of each second.

All durations are whole seconds, so each timer of Alertmanager fires at the beginning of a second. Alerts and silences
begin and end just before one. The result therefore does not change if something happens a part of a second late.
"""

from typing import NamedTuple

from compose.alertmanager_api.api import Matcher

SECONDS = 60
GROUP_WAIT_SECONDS = 2
GROUP_INTERVAL_SECONDS = 5
"""Half of the shortest timeout, so a flush that is retried delays the next one."""
REPEAT_SECONDS = 17
MAINTENANCE_SECONDS = 15
ALERT_GC_SECONDS = 20


class Setup(NamedTuple):
    """With *groups_alerts*, alerts share groups and inhibit each other. Otherwise each has a group of its own."""

    version: str
    groups_alerts: bool
    start_delay_seconds: int

    def sections(self, url="", repeat_seconds=REPEAT_SECONDS):
        """Return the configuration, with webhooks to *url*."""
        team_routes = [
            {"receiver": "shop", "match": {"team": "shop"}, "continue": True, "group_by": ["team", "zone"]},
            {"receiver": "nobody", "matchers": ['job="cron"']},
            {"match_re": {"incident": "a|b"}},
        ]
        inhibit_rule = {
            "source_matchers": ['level=~"high|middle"'],
            "target_matchers": ['level=~"middle|low"'],
            "equal": ["zone"],
        }
        route = {
            "receiver": "operators",
            "group_by": ["incident"] if self.groups_alerts else ["..."],
            "group_wait": f"{GROUP_WAIT_SECONDS}s",
            "group_interval": f"{GROUP_INTERVAL_SECONDS}s",
            "repeat_interval": f"{round(repeat_seconds * 1_000)}ms",
            "routes": team_routes if self.groups_alerts else [],
        }
        webhooks = [{"name": name, "webhook_configs": [{"url": url}]} for name in ("operators", "shop")]
        return {
            "route": route,
            "receivers": [{"name": "nobody"}, *webhooks],
            "inhibit_rules": [inhibit_rule] if self.groups_alerts else [],
        }


class Alert(NamedTuple):
    """All times of a script are milliseconds since its beginning."""

    labels: dict
    text: str
    starts_ms: int
    ends_ms: int

    def __str__(self):
        return f"{words_of(self.labels)} '{self.text}' from {self.starts_ms} to {self.ends_ms} ms"


class Post(NamedTuple):
    alerts: tuple[Alert, ...]

    def __str__(self):
        return f"post {', '.join(map(str, self.alerts))}"


class PostSilence(NamedTuple):
    """*replaces* is the number of a silence, in the order of creation. A number that is too high is an unknown id.

    Without *starts_ms*, the silence keeps the start that Alertmanager lists.
    """

    matchers: tuple[Matcher, ...]
    starts_ms: int | None
    ends_ms: int
    replaces: int | None = None

    def __str__(self):
        verb = "add a silence" if self.replaces is None else f"replace silence {self.replaces} with"
        start = "its start" if self.starts_ms is None else self.starts_ms
        return f"{verb} {','.join(map(str, self.matchers))} from {start} to {self.ends_ms} ms"


class EndSilence(NamedTuple):
    number: int

    def __str__(self):
        return f"end silence {self.number}"


class Command(NamedTuple):
    """*name* is a method of a stage, such as `crash` or `fail_receiver`."""

    name: str

    def __str__(self):
        return self.name


class Read(NamedTuple):
    """List the alerts and the silences."""

    def __str__(self):
        return "read"


class Script(NamedTuple):
    """*steps* has a list of actions for each second."""

    setup: Setup
    steps: list

    def __str__(self):
        actions = (f"{second:2} s  {action}" for second, step in enumerate(self.steps) for action in step)
        return "\n".join([str(self.setup), *actions])


def words_of(labels):
    return "{" + ",".join(f"{name}={value}" for name, value in sorted(labels.items())) + "}"
