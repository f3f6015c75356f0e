"""The stacks of a drill: their files and commands, and the results of several stacks for one fault."""

import random
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from click.testing import CliRunner
from msgspec.structs import replace

from alert_rules.choices.settings import ExpectedRegion, RuleSettings, Times
from compose.lab.local.config import outrider_yaml
from compose.lab.local.receiver import Alert, Notification, Record
from compose.lab.local.settings import LocalSettings
from telemetry.shared.clock import ManualClock
from tests.drill.command import drill_command
from tests.drill.fault import one
from tests.drill.grading import Grade
from tests.drill.judge.violations import Breach
from tests.drill.ports import BLOCK
from tests.drill.randomized.judgement import judge
from tests.drill.randomized.record import OPERATORS
from tests.drill.randomized.run import of_stack
from tests.drill.randomized.stage import mailbox
from tests.drill.randomized.test_promises import life, over, page, record
from tests.drill.runner import FaultRunner
from tests.drill.stacks.layout import MONITORING, PORTS, STORAGE, Layout, scraper_of
from tests.drill.stacks.running import layouts, watched_by
from tests.drill.stacks.table import STACKS
from tests.drill.test_runner import LOST, PAGE, Played, PlayedStage, fault

CLUSTER = LocalSettings(directory=Path("/cluster"), exporter_port=4650)
REGIONS = (ExpectedRegion(name="global", expected_servers=3),)


def test_each_host_scrapes_its_own_agent_and_the_storage_scrapes_nothing():
    """Otherwise a dead host would still have `up` at 0, and the stack would prove nothing."""
    files = Layout(STACKS["agents"], CLUSTER, 10_000).files()

    def instances(process):
        jobs = yaml.safe_load(files[f"{process}.yml"])["scrape_configs"]
        return [each["labels"].get("instance", job["job_name"]) for job in jobs for each in job["static_configs"]]

    assert [] == instances(STORAGE)
    assert ["exporter", "prometheus", "alertmanager"] == instances(scraper_of(MONITORING))
    for agent in CLUSTER.agents:
        assert [agent.name] == instances(scraper_of(agent.name))


def test_victoriametrics_gets_only_addresses_and_paths():
    """A flag such as -rule.evalDelay would hide what happens with the defaults."""
    commands = Layout(STACKS["victoriametrics"], CLUSTER, 10_000).commands(Path)

    flags = [word for words in commands.values() if words[0].startswith("v") for word in words[1:]]

    assert flags
    assert [] == [flag for flag in flags if not flag.partition("=")[2].startswith(("/", "http://", "127.0.0.1:"))]


def test_all_stacks_of_the_largest_cluster_fit_into_one_block_of_ports():
    """Five servers, eight clients and a second region."""
    cluster = LocalSettings(servers=5, clients=8, far_servers=3)

    for each in layouts(list(STACKS.values()), cluster, 0):
        assert each.first_relay_port + len(each.hosts) <= each.first_port + PORTS <= BLOCK


def test_the_shared_service_gets_the_settings_of_the_slowest_stack():
    """Its verdicts must last until the slowest scrape. The cluster starts no Prometheus of its own."""
    cluster = watched_by(list(STACKS.values()), CLUSTER)

    assert STACKS["slow"].settings.items() <= cluster.more_settings.items()
    assert "prometheus" not in cluster.ports


def results(*stacks):
    """Run one fault on stacks, each with a delay and its played alerts, and return the verdicts by stack."""
    clock = ManualClock()
    stage = PlayedStage(clock=clock)
    watchers = [
        SimpleNamespace(
            name=name,
            rules=RuleSettings(cluster="c", regions=REGIONS, times=Times(delay_seconds=delay)),
            observer=PlayedStage(*alerts, clock=clock),
        )
        for name, delay, alerts in stacks
    ]
    stage.play = lambda: [each.observer.play() for each in watchers]
    runs = FaultRunner(stage, clock, watchers).runs(fault(one(LOST)), 1, random.Random(1))
    assert 1 == stage.done.count("inject")
    return {run.stack: run.verdict for run in runs}


def test_each_stack_is_judged_alone_against_its_own_promise():
    """The same notification is in time on a stack with a delay, and late on one without."""
    slow = Played(LOST, pending=60.0, firing=60.0, told=65.0, over=150.0, told_over=190.0)

    found = results(("quick", 0.0, [PAGE]), ("delayed", 60.0, [slow]), ("late", 0.0, [slow]), ("mute", 0.0, []))

    assert {"quick": Grade.OK, "delayed": Grade.OK, "late": Grade.LATE, "mute": Grade.MISSING} == found


def test_a_notification_just_before_the_fault_is_unexpected():
    """The drill waits for a random moment, and observes during that wait."""
    early = Played("NomadNoLeader", pending=-0.9, firing=-0.9, told=-0.9, over=-0.1, told_over=1.0)

    assert {"one": Grade.UNEXPECTED} == results(("one", 0.0, [early, PAGE]))


def test_a_notification_during_the_start_counts_against_the_first_fault_alone():
    """A new stack that watches a healthy cluster must notify nobody."""
    clock = ManualClock()
    stage = PlayedStage(clock=clock)
    alerts = [Alert(status=status, labels={"alertname": LOST}) for status in ("firing", "resolved")]
    stage.traces_of.received(Record(clock.wall(), Notification(status="firing", alerts=alerts)))
    runner = FaultRunner(stage, clock, [SimpleNamespace(name="one", rules=stage.rule_settings(), observer=stage)])

    runs = [runner.run(fault(), number, random.Random(1)) for number in (1, 2)]

    assert [Grade.UNEXPECTED, Grade.OK] == [run.verdict for run in runs]


@pytest.mark.parametrize(
    ("back", "paged", "broken"),
    [
        (300, 150, []),
        (300, 155, [Breach.MISSED]),
        (145, 150, []),
        (145, None, [Breach.MISSED]),
    ],
)
def test_a_slower_stack_must_page_for_a_job_in_the_same_time(back, paged, broken):
    """The stack delays only its rules by 30 s. An outage that ends before the limit must page all the same."""
    own = [] if paged is None else [page(paged), over(back + 70)]
    messages = [replace(each, receiver=mailbox("delayed", OPERATORS)) for each in own]
    messages.append(replace(page(140), receiver=mailbox("other", OPERATORS)))
    settings = RuleSettings(cluster="c", regions=REGIONS, times=Times(delay_seconds=30.0))

    its = of_stack(record([life(0, 100, crashed=True), life(back)], messages), "delayed", settings)

    assert 30 == its.rules_slower
    assert broken == [violation.kind for violation in judge(its).violations]


@pytest.mark.parametrize("other", [["--fast"], ["--churn", "1"], ["--via", "compose"]])
def test_options_that_would_ignore_the_stack_are_refused(other):
    """The message names both options."""
    done = CliRunner().invoke(drill_command, ["--stack", "slow", *other])

    assert 2 == done.exit_code
    assert f"{other[0]}" in done.output
    assert "cannot be combined with --stack" in done.output


def test_serve_posts_to_the_alertmanager_of_every_stack():
    stacks = list(STACKS.values())
    of_serve = yaml.safe_load(outrider_yaml(watched_by(stacks, CLUSTER, 30_000)))
    of_stacks = [yaml.safe_load(layout.outrider_yaml()) for layout in layouts(stacks, CLUSTER, 30_000)]

    assert [settings["alertmanager"] for settings in of_stacks] == of_serve["alertmanager"]
