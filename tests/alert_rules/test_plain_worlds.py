"""What a person gets from the plain rules alone: the fall-backs beside a dead `serve`, and the mixin.

The servers are scraped at different moments. The rules run in the order of their file, and in the reverse order.
With discovery, a dead server is no target, and the mixin's targets have no `role`.
"""

import random
import re
from collections import defaultdict
from dataclasses import dataclass, field, replace
from functools import cache

import pytest

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import SHIPPED, ExpectedRegion
from alert_rules.fallbacks import fallback_seconds
from alert_rules.mixin import rules as mixin
from alert_rules.rule_set import NOMAD_FILE, rule_files, rule_set
from tests.alert_rules.asking import Question, ask, rules_in
from tests.alert_rules.dispatching import first_notifications
from tests.alert_rules.mutation_graph import RuleGraph, name_of
from tests.alert_rules.nomad_series import REGION, World
from tests.alert_rules.world_cases import BEFORE, FIVE
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT), pytest.mark.timeout(600)]

STEP = 5
OPERATORS_ROUTE = {
    "receiver": "operators",
    "group_by": ["alertname"],
    "group_wait": "5s",
    "group_interval": "15s",
    "repeat_interval": "4h",
}
"""The mixin has no routes. This one looks at each group after every evaluation."""
FAULT, WORSE, REPAIR, END = 300, 600, 840, 1_140
LOST, NO_LEADER, AT_RISK, DOWN = "NomadQuorumLost", "NomadNoLeader", "NomadQuorumAtRisk", "NomadServerDown"
ALERTS = {LOST, NO_LEADER, AT_RISK, DOWN, "NomadTwoLeaders", "NomadClusterShrunk", "NomadServerUnhealthy"}
MIXIN_SECONDS = {LOST: 80, NO_LEADER: 110, AT_RISK: 140, DOWN: 260, "NomadClusterShrunk": 140}
"""The times of the mixin without its two scrapes."""


@dataclass(frozen=True)
class Story:
    """*due* has each alert that a person must get, and when its fault begins. Every fault ends at `REPAIR`."""

    world: World
    due: dict = field(default_factory=dict)
    allowed: tuple = ()
    serve_dies: int = FAULT


def away(*servers, start=FAULT, end=REPAIR):
    return dict.fromkeys(servers, ((start, end),))


def led(*changes, **more):
    return World(leaders=(BEFORE, *changes), seconds=END, clients=(), **more)


def outage(start=FAULT, **more):
    return led((start, None), (REPAIR + 5, "s1"), **more)


ROLLING = away("s2", end=FAULT + 15) | away("s3", start=FAULT + 30, end=FAULT + 45)
ROLLING |= away("s1", start=FAULT + 60, end=FAULT + 75)
STORIES = {
    "health": Story(led()),
    "a rolling restart": Story(led((FAULT + 60, None), (FAULT + 65, "s2"), dead=ROLLING), serve_dies=0),
    "a slow failover": Story(led((FAULT, None), (FAULT + 10, "s2"), paused=away("s1", end=FAULT + 15)), serve_dies=0),
    "the leader dies": Story(led((FAULT, None), (FAULT + 5, "s2"), dead=away("s1")), {AT_RISK: FAULT}),
    "both followers die": Story(outage(dead=away("s2", "s3")), {LOST: FAULT}),
    "the leader and a follower hang": Story(outage(paused=away("s1", "s2")), {LOST: FAULT}),
    "all die": Story(outage(dead=away("s1", "s2", "s3")), {LOST: FAULT}),
    "the servers are cut from each other": Story(outage(), {NO_LEADER: FAULT}),
    "one dies, and later another": Story(
        outage(WORSE, dead=away("s2") | away("s3", start=WORSE)), {AT_RISK: FAULT, LOST: WORSE}
    ),
    "two die, and later the third": Story(outage(dead=away("s2", "s3") | away("s1", start=WORSE)), {LOST: FAULT}),
    "there is no leader, and later all die": Story(
        outage(dead=away("s1", "s2", "s3", start=WORSE)), {NO_LEADER: FAULT, LOST: WORSE}
    ),
    "only the scrapes of two servers fail": Story(led(unseen=away("s2", "s3", end=FAULT + 100))),
    "one of five dies, and is removed": Story(
        led(servers=FIVE, dead=away("s5"), voters=((FAULT + 44, 4), (REPAIR + 15, 5))), {DOWN: FAULT}
    ),
    # When it is back, NomadServerDown stops inhibiting before autopilot calls the server healthy.
    "one of five dies, and autopilot keeps it": Story(
        led(servers=FIVE, dead=away("s5")), {DOWN: FAULT}, allowed=("NomadServerUnhealthy",)
    ),
    "two of five die, and are removed": Story(
        led(servers=FIVE, dead=away("s4", "s5"), voters=((FAULT + 66, 3), (REPAIR, 5))),
        {"NomadClusterShrunk": FAULT + 66},
        allowed=(AT_RISK,),
    ),
}
SINGLE = {
    "the only server restarts": Story(
        led((FAULT, None), (FAULT + 20, "s1"), servers=("s1",), dead=away("s1", end=FAULT + 15)), serve_dies=0
    ),
    "the only server dies": Story(outage(servers=("s1",), dead=away("s1")), {LOST: FAULT}),
}


def replaced(old, new, *, servers=3):
    """Return the story in which the servers *new* join, and *old* leave four minutes later."""
    names = (*FIVE[:servers], *new)
    leaves = FAULT + 240
    absent = away(*new, start=-600, end=FAULT) | away(*old, start=leaves, end=2 * END)
    voters = ((-600, servers), (FAULT + 15, len(names)), (leaves, servers))
    failover = ((leaves, None), (leaves + 5, new[0])) if "s1" in old else ()
    return Story(led(*failover, servers=names, dead=absent, unlisted=absent, voters=voters))


REPLACEMENTS = {
    "a server is replaced": replaced(["s3"], ["n1"]),
    "all servers are replaced at once": replaced(["s1", "s2", "s3"], ["n1", "n2", "n3"]),
    "two of five are replaced": replaced(["s4", "s5"], ["n1", "n2"], servers=5),
    "the only server is replaced": replaced(["s1"], ["n1"], servers=1),
}
OF_SERVE = {
    "serve sees health while no server is scraped": Story(led(unseen=away("s1", "s2", "s3")), serve_dies=END + STEP)
}


@dataclass(frozen=True)
class SetUp:
    scrape: int = 5
    is_mixin: bool = False
    is_reversed: bool = False
    is_single: bool = False
    has_discovery: bool = False

    def stories(self):
        if self.is_mixin:
            return STORIES | SINGLE | REPLACEMENTS
        return SINGLE if self.is_single else STORIES | OF_SERVE

    def settings(self):
        sizes = (len(story.world.servers) for story in self.stories().values())
        regions = (ExpectedRegion(name=f"r{number}", expected_servers=size) for number, size in enumerate(sizes))
        return replace(SHIPPED, regions=tuple(regions))

    def rules(self):
        content = mixin.mixin_file(SHIPPED)[0] if self.is_mixin else rule_files(self.settings())[NOMAD_FILE]
        needed = RuleGraph(rules_in(content)).ancestors(ALERTS)
        rules = [rule for rule in rules_in(content) if name_of(rule) in needed]
        return {"groups": [{"name": "all", "rules": rules[::-1] if self.is_reversed else rules}]}

    def notified(self, course):
        if self.is_mixin:
            inhibit_rules = mixin.inhibit_rules(SHIPPED)
            return first_notifications(course, SHIPPED, route=OPERATORS_ROUTE, inhibit_rules=inhibit_rules)
        return first_notifications(course, SHIPPED)

    @property
    def evaluation(self):
        return 15 if self.is_mixin else 5

    def seconds(self, alert):
        late = self.evaluation * self.is_reversed
        if self.is_mixin:
            return MIXIN_SECONDS[alert] + 2 * self.scrape + late
        settings = self.settings()
        return fallback_seconds(BY_NAME[alert], rule_set(settings).alert(alert), settings) + late


SET_UPS = {
    "fall-backs": SetUp(),
    "fall-backs in reverse order": SetUp(is_reversed=True),
    "fall-backs of a single server": SetUp(is_single=True),
    "fall-backs with discovery": SetUp(has_discovery=True),
    "mixin with discovery at 15 s": SetUp(15, is_mixin=True, has_discovery=True),
    "mixin with discovery at 60 s": SetUp(60, is_mixin=True, has_discovery=True),
    "mixin at 5 s": SetUp(5, is_mixin=True),
    "mixin at 15 s in reverse order": SetUp(15, is_mixin=True, is_reversed=True),
    "mixin at 60 s": SetUp(60, is_mixin=True),
}


def scraped(story, region, set_up):
    """Yield the series of *story*. Each target has its own offset."""
    every = set_up.scrape // STEP
    world = replace(story.world, unlisted=story.world.dead) if set_up.has_discovery else story.world
    role = "" if set_up.has_discovery and set_up.is_mixin else ',role="server"'
    for selector, samples in world.input_series().items():
        offset = random.Random(region + re.search(r'instance="(\w+)"', selector)[1]).randrange(every)
        words, was_there = [], False
        for number, value in enumerate(samples):
            if number % every != offset:
                words.append("_")
                continue
            words.append(f"{value:.15g}" if value is not None else "stale" if was_there else "_")
            was_there = value is not None
        yield selector.replace(f'region="{REGION}",role="server"', f'region="{region}"{role}'), " ".join(words)
    for alert in ALERTS if story.serve_dies else ():
        # A process that hangs is not marked stale before its scrape times out.
        yield (
            f'outrider_alert_overruled{{cluster="demo",region="{region}",alert="{alert}"}}',
            f"1x{story.serve_dies // STEP - 1}",
        )


@cache
def firing(set_up):
    """Return the alerts that fire in each story at each evaluation."""
    regions = {f"r{number}": name for number, name in enumerate(set_up.stories())}
    series = dict(pair for region, name in regions.items() for pair in scraped(set_up.stories()[name], region, set_up))
    moments = range(0, END + 1, set_up.evaluation)
    questions = [Question('count by (alertname, region) (ALERTS{alertstate="firing"})', at) for at in moments]
    found = defaultdict(lambda: {at: set() for at in moments})
    for at, samples in zip(
        moments, ask(PROMTOOLS[-1], [set_up.rules()], series, STEP, questions, set_up.evaluation), strict=True
    ):
        for sample in samples:
            found[regions[sample.labels["region"]]][at].add(sample.labels["alertname"])
    return found


@pytest.mark.parametrize(("kind", "name"), [(kind, name) for kind, each in SET_UPS.items() for name in each.stories()])
def test_each_fault_is_reported_once_in_time_and_until_its_repair(kind, name):
    set_up = SET_UPS[kind]
    story, course = set_up.stories()[name], firing(set_up)[name]

    notified = set_up.notified(course)

    assert story.due.keys() == notified.keys() - set(story.allowed)
    for alert, began in story.due.items():
        assert notified[alert] - began <= set_up.seconds(alert), alert
        assert [] == [at for at, alerts in course.items() if notified[alert] <= at < REPAIR and alert not in alerts]
    assert set() == course[END]


def test_a_lost_quorum_pages_within_35_s_without_serve():
    assert SET_UPS["fall-backs"].seconds(LOST) <= 35
