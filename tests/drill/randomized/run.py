"""Runs a random drill from its seed to its record."""

import re
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec

from alert_rules.choices.settings import RuleSettings, Times
from alert_rules.model import budget
from compose.lab.local.cluster import LocalError
from compose.lab.local.settings import LOOPBACK
from compose.tools import Tool, find_tool, has_start_delay
from telemetry.apis.nomad_api import ApiFailure
from telemetry.shared.clock import Clock
from tests.drill.drill import versions_of
from tests.drill.pause import Pause, Stopped
from tests.drill.randomized import jobspec, lasting
from tests.drill.randomized.consul import find_consul
from tests.drill.randomized.pager import read_notices
from tests.drill.randomized.pager_alerts import PagerAlert
from tests.drill.randomized.pager_judging import still_open
from tests.drill.randomized.phone import Phone
from tests.drill.randomized.plan import Abilities, draw
from tests.drill.randomized.prober import Prober
from tests.drill.randomized.record import OPERATORS, OWNERS, Job, Kind, Record, Reported, Step, Story
from tests.drill.randomized.region import Region
from tests.drill.randomized.region_steps import RegionSteps
from tests.drill.randomized.report_reader import fetch_report
from tests.drill.randomized.stage import StageSettings, mailbox
from tests.drill.randomized.steps import Steps
from tests.drill.randomized.story_plans import draw_story
from tests.drill.randomized.story_steps import StorySteps, small_disks
from tests.drill.randomized.warning_subjects import DEPLOYMENT_FAILED
from tests.drill.randomized.witness import Witness

_SAVE_SECONDS = 60.0
_JOIN_SECONDS = 20.0
_SETTLE_SECONDS = 780.0
"""The longest wait for the last "resolved". A flapping page needs five minutes, and its incident's update five more."""
_LOOK_SECONDS = 10.0
_MAY_BE_REFUSED = frozenset({Kind.RESTART, Kind.ALLOC_STOP, Kind.PRESTART_HANGS})
"""These steps name an allocation, which may be gone or unreachable. Any other rejected step aborts the drill."""


def abilities_of(version: str) -> Abilities:
    """Return what a version of Nomad supports; the empty version is Outrider's agent."""
    # Nomad before 1.6 has no native checks, or does not interpolate the allocation ID into a check's path. Before
    # 1.9.7, an in-place update removes that ID, which is needed to distinguish a primary from a replica.
    return Abilities(checks=_is_at_least(version, 1, 6), disconnect=bool(version), pairs=_is_at_least(version, 1, 9, 7))


def _is_at_least(version: str, *numbers: int) -> bool:
    return not version or tuple(int(part) for part in re.findall(r"\d+", version)) >= numbers


class RandomDrill:
    """One drill on a dedicated cluster."""

    def __init__(
        self, seed: int, seconds: float, version: str, settings: StageSettings, pause: Pause, clock: Clock
    ) -> None:
        self._seed = seed
        self._seconds = seconds
        self._version = version
        self._settings = settings
        self._pause = pause
        self._clock = clock
        self._zero, self._began = clock.monotonic(), clock.wall()
        self._watched = 0.0
        consul = find_consul() if version else None
        abilities = replace(abilities_of(version), cuts=settings.firewall is not None, consul=consul is not None)
        self._plan = (
            draw(seed, seconds, abilities, is_standalone=settings.is_standalone)
            if settings.story is Story.MIXED
            else draw_story(settings.story, seed, seconds)
        )
        self._jobs = (*self._plan.jobs, *self._plan.others)
        needs_consul = any(job.uses_consul or job.reads_consul for job in self._jobs)
        if needs_consul and consul is None:
            raise LocalError("this plan needs Consul; run `compose/fetch-nomad 1.7.3 consul`")
        self._stage = Region(replace(settings, consul=consul if needs_consul else None), pause, clock)
        self._witness = Witness(self._jobs, settings.witness_ports, self._now)
        self._prober = Prober(
            self._stage.servers.values(), self._jobs, self._now, pause, has_variables=_is_at_least(version, 1, 4)
        )
        self._steps = Steps(self._jobs, self._stage, self._witness, self._request, self._now, pause)
        self._steps.add(RegionSteps(self._stage, self._steps, settings.firewall, pause).changes())
        self._notes = [f"left out: {name}" for name in abilities.left_out]
        if settings.story is Story.MIXED and not self._plan.others:
            self._notes.append(f"left out: {lasting.WHAT}, which need {lasting.LEAST_SECONDS / 60:.0f} minutes")
        if not settings.is_standalone and not has_start_delay(find_tool(Tool.ALERTMANAGER, settings.tools)):
            self._notes.append('Alertmanager is older than 0.30: after its restart it can send a false "resolved"')
        self._threads: list[threading.Thread] = []
        self._performing: list[threading.Thread] = []
        self._phone: Phone | None = None
        self._is_settled = False
        self._reports: tuple[Reported, ...] = ()
        self._failure = ""

    def run(self, file: Path, say: Callable[[str], None]) -> Record:
        """Run until the time is over or the pause is stopped, and return the record, which is also in *file*.

        Raises what `Stage.open` raises. No process is left in any case.
        """
        for note in self._notes:
            say(note)
        resources = ExitStack()
        try:
            self._witness.start()
            if self._settings.is_standalone:
                self._phone = phone = Phone(self._stage.local.receiver_port, self._now)
                resources.enter_context(phone.running())
                self._steps.add({Kind.RECEIVER_REFUSES: lambda _: phone.refusing()})
            self._stage.open()
            if self._settings.story is Story.CASCADES:
                resources.enter_context(small_disks(self._stage.local.directory))
            if stand_ins := self._settings.stand_ins:
                self._steps.add(StorySteps(self._stage, self._steps, self._witness, stand_ins, self._pause).prepare())
            self._zero, self._began = self._clock.monotonic(), self._clock.wall()
            self._spawn(self._prober.run)
            self._break_then_watch()
            self._note_versions()
            self._spawn(self._start_steps)
            end = self._watched + self._seconds
            with suppress(Stopped):
                while self._now() < end:
                    self._pause(min(_SAVE_SECONDS, end - self._now()))
                    self._expect_checks()
                    record = self._save(file)
                    say(f"{record.seconds:5.0f} s: {len(record.acts)} steps, {len(record.messages)} notifications")
                if self._plan.others:
                    say("the plan is over; waiting until every alert has resolved")
                    self._settle(file)
                serves = self._stage.serves.items()
                self._reports = tuple(fetch_report(*each, self._began, self._now()) for each in serves)
            return self._save(file)
        finally:
            self._pause.stop()
            # A step that still runs could start a process after the cluster has stopped.
            deadline = self._clock.monotonic() + _JOIN_SECONDS
            for thread in self._threads:
                thread.join(max(deadline - self._clock.monotonic(), 0.0))
            self._stage.close()
            self._witness.stop()
            resources.close()

    def _break_then_watch(self) -> None:
        """Kill a client and break a job, then start the monitoring. The plan's times are relative to that start."""
        old = self._plan.old_fault
        self._stage.start_clients()
        self._steps.perform(Step(at=0, kind=Kind.REGISTER, target=old.target))
        self._steps.perform(Step(at=0, kind=Kind.OLD_DEAD_CLIENT))
        self._spawn(self._perform, old)
        self._stage.start_monitoring()
        self._watched = self._now()

    def _settle(self, file: Path) -> None:
        """Let the steps end, repair the jobs, and wait for the last "resolved"."""
        self._pause.until(lambda: not any(thread.is_alive() for thread in self._performing), _SETTLE_SECONDS)
        self._pause(_LOOK_SECONDS)  # The last step may have just deployed a job.
        failed = self._failed_deployments(file)
        repaired_at = self._now()
        self._spawn(self._steps.repair_all, failed)
        deadline = self._now() + _SETTLE_SECONDS
        self._pause(_LOOK_SECONDS)
        while self._now() < deadline and self._still_open(file):
            # A deployment that a crash loop has halted is reported when the loop is over.
            # If Nomad then reverts the job to a stopped version, that is a page.
            paged = {each.first.job for each in self._still_open(file) if each.first.at > repaired_at}
            if later := (self._failed_deployments(file) | (paged & self._steps.job_keys)) - failed:
                failed |= later
                self._spawn(self._steps.redeploy, later)
            self._pause(_LOOK_SECONDS)
        self._is_settled = True

    def _failed_deployments(self, file: Path) -> frozenset[str]:
        return frozenset(each.first.job for each in self._still_open(file) if each.name == DEPLOYMENT_FAILED)

    def _still_open(self, file: Path) -> list[PagerAlert]:
        return [alert for each in self.by_stack(self._save(file)) for alert in still_open(each)]

    def _expect_checks(self) -> None:
        """Abort the drill if Nomad runs no service checks, because the judge assumes that they pass."""
        if any(group.services for job in self._plan.jobs for group in job.groups) and not self._witness.is_checked:
            self._failure = f"at {self._now():.0f} s: no service check has reached the drill"
            self._pause.stop()

    def _now(self) -> float:
        return self._clock.monotonic() - self._zero

    def _request(self, job: Job, release: jobspec.Release) -> dict[str, Any]:
        body = jobspec.body(job, self._jobs.index(job), release, self._settings.witness_ports)
        return jobspec.with_disconnect(body, has_block=_is_at_least(self._version, 1, 8)) if job.disconnects else body

    def _spawn(self, work: Callable[..., None], *arguments: object) -> threading.Thread:
        def guarded() -> None:
            try:
                work(*arguments)
            except Stopped:
                pass
            except Exception as error:  # noqa: BLE001
                # Abort: after a half-finished step, the record would be inaccurate.
                if not self._pause.is_stopped:
                    self._failure = f"at {self._now():.0f} s: {error!r} in {arguments}"
                    self._pause.stop()

        thread = threading.Thread(target=guarded, name="drill", daemon=True)
        thread.start()
        self._threads.append(thread)
        return thread

    def _note_versions(self) -> None:
        if self._settings.is_standalone or self._stage.stacks:
            return
        local = self._stage.local
        versions = versions_of(
            f"http://{LOOPBACK}:{local.prometheus_port}", f"http://{LOOPBACK}:{local.alertmanager_port}"
        )
        self._notes.append(f"ran: Prometheus {versions.prometheus}, Alertmanager {versions.alertmanager}")

    def _start_steps(self) -> None:
        for step in self._plan.steps:
            self._pause(self._watched + step.at - self._now())
            self._performing.append(self._spawn(self._perform, step))

    def _perform(self, step: Step) -> None:
        try:
            self._steps.perform(step)
        except ApiFailure as error:
            if step.kind not in _MAY_BE_REFUSED:
                raise
            self._notes.append(f"refused at {self._now():.0f} s: {step.kind.value} of {step.target}: {error}")

    def _save(self, file: Path) -> Record:
        record = Record(
            seed=self._seed,
            nomad=self._version,
            began=self._began,
            seconds=self._now(),
            jobs=self._jobs,
            acts=self._steps.acts(),
            lives=self._witness.lives(),
            marks=self._prober.marks(),
            hosts=self._stage.hosts,
            listings=self._prober.listings(),
            live_at=self._prober.live_at(),
            watched=self._watched,
            writes=tuple(self._prober.writes),
            messages=self._witness.messages(),
            notices=tuple(read_notices(self._stage.webhooks, self._began)),
            reports=self._reports,
            notes=tuple(self._notes),
            failure=self._failure,
            story=self._settings.story,
            is_settled=self._is_settled,
        )
        if phone := self._phone:
            record = msgspec.structs.replace(
                record,
                is_standalone=True,
                messages=tuple(phone.messages),
                copies=tuple(phone.copies),
                notices=tuple(phone.notices),
                heartbeats=tuple(phone.heartbeats),
            )
        for each in self.by_stack(record):
            own = file.with_stem(f"{file.stem}-{each.stack}") if each.stack else file
            scratch = own.with_suffix(".tmp")
            scratch.write_bytes(msgspec.json.encode(each))
            scratch.replace(own)
        return record

    def by_stack(self, record: Record) -> list[Record]:
        """Return a record for each stack, with its messages alone. Without stacks, that is *record* itself."""
        return [of_stack(record, stack.name, stack.rules) for stack in self._stage.stacks] or [record]


def of_stack(record: Record, stack: str, settings: RuleSettings) -> Record:
    """Return the record of one stack, whose rules are built from *settings*."""
    receivers = {mailbox(stack, name): name for name in (OPERATORS, OWNERS)}
    own = (message for message in record.messages if message.receiver in receivers)
    messages = tuple(msgspec.structs.replace(each, receiver=receivers[each.receiver]) for each in own)
    notices = tuple(notice for notice in record.notices if notice.stack == stack)
    slower = max(_rule_seconds(settings.times) - _rule_seconds(Times()), 0.0)
    return msgspec.structs.replace(record, stack=stack, messages=messages, notices=notices, rules_slower=slower)


def _rule_seconds(times: Times) -> float:
    """Return the longest time for a scrape, an evaluation and a notification."""
    return budget.promised_seconds(budget.SCRAPE, 0.0, times)
