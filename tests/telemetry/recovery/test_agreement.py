"""The page, the report, `why` and `ok-to-stop` never contradict each other about a group.

Each reads the simulated Nomad by itself. `make properties SEED=7000 SEEDS=500` tries other seeds.
"""

import os
import re
from collections import Counter
from itertools import pairwise

import pytest

from compose.inspection.servers.verdict import Code
from telemetry.history.availability import AvailabilityState
from telemetry.jobs.intervals import OPEN
from telemetry.jobs.policies.stopping import Effect
from tests.telemetry.recovery.commands import ok_to_stop, why
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.region import START
from tests.telemetry.recovery.test_availability import recording

FIRST_SEED = int(os.environ.get("OUTRIDER_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("OUTRIDER_PROMISE_SEEDS", "100")) // 20)
ACTIONS = ("crash", "check", "deploy", "hang", "break", "canary", "drain", "lose", "return", "heal", "heal", "wait")
READ_SECONDS = 15
"""`serve` reads checks in rounds, so it may learn of a change this much later than a command."""
PAGE_SECONDS = 60
_WORD = re.compile(r"(?:is|has been) (healthy|degraded|unstable|down|disconnected|starting|waiting|failing|running)")


class Service:
    """A job in a node pool of its own, and what its tasks really do."""

    def __init__(self, world, name):
        self.region = world.region
        self.random = random = world.random
        self.clients = [self.region.join(f"{name}-{number}", name) for number in range(3)]
        self.sick = set()
        self.job = Job(
            self.region,
            name,
            pool=name,
            count=random.choice((1, 1, 2, 3)),
            provider=random.choice(("", "nomad", "consul")),
            tasks=random.choice((("main",), ("main", "proxy"))),
            disconnects=random.random() < 0.2,
            restarts=random.choice((2, 1_000)),
            progress_seconds=200,
            passes=lambda allocation: allocation not in self.sick,
        ).submit()
        self.steps = []
        self.last_answering = set()
        self.changed_at = self.region.now
        self.down_since = OPEN
        self.region.every(1.0, self._sample)

    def answering(self):
        """Return the clients on which the job answers its users."""
        reachable = (each for each in self.job.live() if not (each.is_canary and self.job.provider))
        return {each.client for each in reachable if each.passes and each.client.is_up}

    def is_settled(self):
        """Return whether every reader can know the present state."""
        is_noticed = all(client.is_up or client.status != "ready" for client in self.clients)
        return (
            is_noticed and self.region.now - self.changed_at > READ_SECONDS and self.answering() == self.last_answering
        )

    def _sample(self):
        if self.answering() != self.last_answering:
            self.last_answering = self.answering()
            self.changed_at = self.region.now

    def act(self):
        job, action = self.job, self.random.choice(ACTIONS)
        reachable = [each for each in job.live() if each.client.is_up]
        one = self.random.choice(reachable) if reachable else None
        self.steps.append(f"{self.region.now - START:.0f} {action}")
        match action:
            case "crash" if one:
                one.crash(self.random.choice(job.tasks), delay=self.random.choice((17, 45, 120)))
            case "check" if one and job.provider:
                self.sick.add(one)
            case "deploy" | "heal":
                job.submit(crashes=never, waits_for="", has_room=True)
            case "hang":
                job.submit(waits_for="a variable")
            case "break":
                job.submit(crashes=always)
            case "canary" if any(client.takes_work for client in self.clients):
                job.submit(canaries=1)
            case "drain" if one:
                job.has_room = self.random.random() < 0.7
                one.migrate()
                self.region.change(one.client, is_eligible=False)
            case "lose" if one:
                self.region.kill_client(one.client)
            case "return":
                for client in self.clients:
                    if not client.is_up:
                        self.region.start_client(client)
                    self.region.change(client, is_eligible=True)


def compare(past, service, seen):
    job, now = service.job, past.region.now
    pages = [
        each for each in past.world.records({"alert": "NomadJobDown"}) if each.job == job.key and not each.ended_at
    ]
    report = past.of(job, START).state
    has_down_time = any(each.end is None for each in past.outages(job))
    answer = why(job, serve=past.world.first)
    word = _WORD.search(answer.state)[1]
    stop = ok_to_stop(past.region, *service.clients)
    story = f"{job.name} ({job.provider}, {job.count}) at {now - START:.0f} after {service.steps[-6:]}: {report}; {answer.state} {stop}"
    seen[word] += 1
    seen["pages"] += bool(pages)

    if service.answering():
        assert word not in {"down", "disconnected", "waiting"}, story
        assert _WORD.search(why(job).state)[1] != "down", story
        assert not has_down_time, story
        assert stop.code is Code.NO, story
    else:
        assert word not in {"healthy", "degraded", "unstable"}, story
        assert not why(job).is_well, story
        may_still_run = any(each.body["ClientStatus"] == "unknown" for each in job.live())
        assert Effect.GOES_DOWN.value not in stop.reason or may_still_run, story
    if has_down_time:
        assert word == "down" or (word == "disconnected" and pages), story
    if word == "down":
        assert report is AvailabilityState.DOWN, story
    if any(not page.is_flapping for page in pages):
        assert report is not AvailabilityState.UP, story
        assert not answer.is_well, story
    if has_down_time and now - max(service.down_since, service.changed_at) >= PAGE_SECONDS:
        assert pages, story
    service.down_since = min(service.down_since, now) if has_down_time else OPEN

    for client in service.answering():
        is_yes = ok_to_stop(past.region, client).code is Code.YES
        assert not is_yes or service.answering() - {client}, story
        seen["yes" if is_yes else "no"] += 1


def check_intervals(past, job):
    intervals = past.world.first.region_state.workload._jobs[job.key].groups["g"].timeline.intervals
    assert (-OPEN, OPEN) == (intervals[0].start, intervals[-1].end)
    assert all(earlier.start < earlier.end == later.start for earlier, later in pairwise(intervals)), intervals


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_the_page_the_report_why_and_ok_to_stop_agree(tmp_path, seed):
    seen = Counter()
    with recording(tmp_path, seed) as past:
        services = [Service(past.world, f"web-{number}") for number in range(6)]
        past.run(60)
        for _ in range(16):
            for service in services:
                if past.world.random.random() < 0.6:
                    service.act()
            past.run(past.world.random.choice((20, 20, 45, 70)))
            for service in services:
                check_intervals(past, service.job)
                if service.is_settled():
                    compare(past, service, seen)

    assert all(seen[each] for each in ("healthy", "down", "pages", "no")), seen
