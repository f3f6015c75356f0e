"""Runs one allocation: carries out what `task_runner` decides, with directories, drivers, timers and records."""

import asyncio
import contextlib
import signal
import weakref
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import cache, partial
from typing import Any, assert_never

import msgspec

from agent.client import alloc_runner, consul_services, task_runner
from agent.client.artifacts import ArtifactError
from agent.client.context import RunnerContext
from agent.client.drivers.base import OWN_STOP_SIGNAL, Command, DriverError, TaskHandle, TaskSpec
from agent.client.predecessors import Predecessors
from agent.client.preparation import Preparation
from agent.client.services import Checks, Offer, offers
from agent.client.task_identities import TaskIdentities
from agent.client.task_runner import (
    Aborted,
    AwaitExit,
    Count,
    DelayOver,
    Effect,
    Event,
    Exited,
    Kill,
    Note,
    Notify,
    Phase,
    Rerun,
    Restart,
    SetupFailed,
    Signal,
    Started,
    StartFailed,
    StartTask,
    TaskLife,
    TaskRules,
    Wake,
)
from agent.client.task_vault import TaskVault
from agent.client.template.watcher import TemplateWatcher
from agent.config.units import format_duration
from agent.errors import RequestRefused
from agent.model.alloc import Allocation, AllocDeploymentStatus, ClientStatus, DesiredStatus, TaskState, TaskStateInfo
from agent.model.blocks import Check, Update
from agent.model.groups import identities_of
from agent.model.health import verdict
from agent.model.job import SECOND_NS, Task, TaskGroup
from agent.scheduler.ports import held_by
from agent.shared.times import unix_nanoseconds
from telemetry.catalogue import client as catalogue
from telemetry.metrics.recorder import timed

HEALTH_LOOK_SECONDS = 0.25


class AllocRunner:
    """One allocation on this node, from its start until its data is removed."""

    def __init__(self, context: RunnerContext, alloc: Allocation, lives: Mapping[str, TaskLife] | None = None) -> None:
        """Take *alloc*; *lives* are the states of its tasks from an earlier agent."""
        self._context = context
        self._alloc = alloc
        self._group = _group_of(alloc)
        self._tasks = {task.name: task for task in self._group.tasks}
        self._lives = {name: (lives or {}).get(name, TaskLife()) for name in self._tasks}
        self._preparation = Preparation(context, alloc, self._group)
        self.directory = self._preparation.directory
        self._offers_problem = ""
        self._template_env: dict[str, dict[str, str]] = {}
        """By task: the variables of its templates, which its services may use."""
        self._offers = self._read_offers()
        # Without a cycle, the runner is freed at once. Old cycles are rarely collected; see `shared.pauses`.
        this = weakref.proxy(self)
        self._checks = Checks(
            context.clock,
            context.background,
            partial(AllocRunner._on_failed_check, this),
            partial(consul_services.result, context.consul, partial(AllocRunner.command, this)),
        )
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._preparing: dict[str, asyncio.Task[None]] = {}
        self._templates: dict[str, tuple[TemplateWatcher, asyncio.Task[None]]] = {}
        self._identities: dict[str, tuple[TaskIdentities, asyncio.Task[None]]] = {}
        self._tokens: dict[str, tuple[TaskVault, asyncio.Task[None]]] = {}
        self._leaving: set[str] = set()
        """Tasks whose services are withdrawn while their shutdown delay runs."""
        self._predecessors = Predecessors()
        self._killed = alloc.terminal
        self._ended = asyncio.Event()
        self._cleanups: list[asyncio.Task[None]] = []

    @property
    def alloc(self) -> Allocation:
        """The allocation with the current status, task states and services."""
        status, description = alloc_runner.client_status(self.states)
        if self.is_interrupted and status in {ClientStatus.COMPLETE, ClientStatus.FAILED}:
            status, description = ClientStatus.LOST, "Stopped because the client left"
        services = tuple(offer.registration for offer in self._offered() if not offer.in_consul)
        return msgspec.structs.replace(
            self._alloc,
            client_status=status,
            client_description=description,
            task_states=self.states,
            services=services,
        )

    @property
    def checks(self) -> Mapping[str, Any]:
        """The last result of each check."""
        with timed(self._context.recorder, catalogue.ALLOCATIONS_CHECKS, self._context.clock):
            return self._checks.results

    def is_in_the_way_of(self, new: Allocation) -> bool:
        """Return whether *new* needs this allocation's ports or its resources."""
        shares_port = not held_by(new.ports).isdisjoint(held_by(self._alloc.ports))
        return shares_port or self._alloc.id in (new.preempted_allocations or ())

    async def until_ended(self) -> None:
        """Return once all tasks are dead."""
        await self._ended.wait()

    async def until_cleaned_up(self) -> None:
        """Return once all tasks are dead, and their secrets and network are removed."""
        await self.until_ended()
        await asyncio.wait(self._cleanups)

    @property
    def is_interrupted(self) -> bool:
        """Whether a leaving client has stopped the tasks, although the servers wanted them to run."""
        return self._alloc.client_status == ClientStatus.LOST and self._alloc.desired_status == DesiredStatus.RUN

    @property
    def alloc_modify_index(self) -> int:
        """The version of the allocation that this client got from the servers."""
        return self._alloc.alloc_modify_index

    @property
    def states(self) -> dict[str, TaskStateInfo]:
        return {name: life.info for name, life in self._lives.items()}

    @property
    def lives(self) -> Mapping[str, TaskLife]:
        """The lifecycle state of each task, by name."""
        return self._lives

    @property
    def done(self) -> bool:
        """Whether all tasks have ended for good."""
        return all(life.phase is Phase.DEAD for life in self._lives.values())

    @property
    def stopping(self) -> bool:
        return self._killed

    @property
    def is_collectable(self) -> bool:
        """Whether the allocation has ended and still has its directory."""
        return self.done and self.directory.root.exists()

    def handles(self) -> dict[str, TaskHandle]:
        """Return the handles of the running tasks, by name."""
        return {name: life.handle for name, life in self._lives.items() if life.handle is not None}

    def start(self, after: Predecessors) -> None:
        """Start the tasks, once the allocations *after* have ended."""
        self._predecessors = after
        if not self._tasks:
            self._publish()
        self._watch_health()
        self._advance()

    def resume(self, after: Predecessors) -> None:
        """Continue after a restart of the agent: attach to running tasks, and start those that had not started."""
        for name, life in list(self._lives.items()):
            found = self._find(name, life)
            if found is not None:
                self._context.logger.info("task found again: alloc=%s task=%s pid=%d", self._alloc.id, name, found.pid)
            resumed, effects = task_runner.resume(
                self._rules(name), life, found, self._context.clock.wall(), self._context.rng
            )
            self._lives[name] = resumed
            self._save()
            self._perform(name, effects)
            # After a reboot the task is dead, and its secrets must not reach the disk before its next start.
            if resumed.phase is Phase.RUNNING and not self.directory.lost_tmpfs(name):
                self._spawn(name, "resume", partial(self._resume_inputs, self._tasks[name]))
        self._publish()
        self.start(after)

    def update(self, alloc: Allocation) -> None:
        """Apply a newer version from the servers; a stop or an eviction stops the tasks."""
        if self.is_interrupted:
            self._alloc = msgspec.structs.replace(self._alloc, alloc_modify_index=alloc.alloc_modify_index)
            return
        before, self._alloc = self._alloc, alloc
        self._group = _group_of(alloc)
        self._tasks |= {task.name: task for task in self._group.tasks}
        self._offers = self._read_offers()
        if alloc.deployment_id != before.deployment_id:
            self._watch_health()
        elif alloc.healthy is None and before.healthy is not None:
            self._set_health(healthy=before.healthy)
        self._save()
        if alloc.terminal:
            self.kill()
        elif self._offers or alloc.services or self._context.consul:
            self._publish()

    def kill(self) -> None:
        """Withdraw the services, and stop the tasks after their shutdown delay."""
        self._killed = True
        if self._offers:
            self._publish()
        self._advance()

    def interrupt(self) -> None:
        """Stop the tasks because the client leaves. Unless they were ending anyway, their work is not done."""
        if not self._killed and alloc_runner.to_rerun(self._group, self._lives):
            # With the index 0, the next agent asks the servers about this allocation.
            self._alloc = msgspec.structs.replace(self._alloc, client_status=ClientStatus.LOST, alloc_modify_index=0)
            self._save()
        self.kill()

    async def command(self, task: str, words: Sequence[str], *, terminal: bool = False) -> Command:
        """Return the command that runs *words* inside *task*; raises RequestRefused and DriverError."""
        name = self._running(task)[0]
        life, running = self._lives[name], self._tasks[name]
        assert life.handle is not None
        spec = await self._preparation.spec(running, life.info.restarts)
        return self._preparation.driver(running).command(life.handle, spec, words, terminal=terminal)

    def is_isolated(self, task: str) -> bool:
        """Return whether *task* is isolated from the node by its driver; with no name, whether every task is."""
        drivers = (self._context.drivers.get(each.driver) for each in self._tasks.values() if task in {"", each.name})
        return all(driver is not None and driver.isolated for driver in drivers)

    def restart(self, task: str = "") -> None:
        """Restart *task*, or every running task; raises RequestRefused if none runs."""
        with timed(self._context.recorder, catalogue.ALLOCATIONS_CHANGE, self._context.clock, "restart"):
            for name in self._running(task):
                self.post(name, Restart())

    def restart_all(self) -> None:
        """Run all tasks again in their order, also those that have ended; raises RequestRefused."""
        with timed(self._context.recorder, catalogue.ALLOCATIONS_CHANGE, self._context.clock, "restart"):
            if self._killed or self._leaving or not (names := alloc_runner.to_rerun(self._group, self._lives)):
                raise RequestRefused("the allocation is stopping or has ended; run its job again", 400)
            for name in names:
                self.post(name, Rerun())

    def signal(self, name: str, task: str = "") -> None:
        """Send the signal *name* to *task*, or to every running task; raises RequestRefused."""
        known = {each.name for each in signal.Signals}
        if f"SIG{name.upper().removeprefix('SIG')}" not in known:
            raise RequestRefused(f'unknown signal "{name}"; there are {", ".join(sorted(known))}', 400)
        with timed(self._context.recorder, catalogue.ALLOCATIONS_CHANGE, self._context.clock, "signal"):
            for each in self._running(task):
                self.post(each, Notify(name, f"Task being sent signal {name}"))

    def _running(self, task: str) -> list[str]:
        if task and task not in self._lives:
            raise RequestRefused(f'task "{task}" not found in the allocation', 404)
        wanted = [task] if task else list(self._lives)
        found = [name for name in wanted if self._lives[name].phase is Phase.RUNNING]
        if not found:
            raise RequestRefused("Task not running", 400)
        return found

    def post(self, name: str, event: Event) -> None:
        """Process *event* for the task *name*: decide, save, report, act, in this order."""
        before = self._lives[name]
        now = self._context.clock.wall()
        rules = alloc_runner.rules_of(self._alloc, self._tasks[name], self._context.settings.kill_timeout_max_seconds)
        after, effects = task_runner.step(rules, before, event, now, self._context.rng)
        if after is before and not effects:
            return
        self._lives[name] = after
        if after.phase is Phase.DEAD:
            self._clear_timer(name)
            for watchers in (self._templates, self._identities, self._tokens):
                if name in watchers:
                    watchers.pop(name)[1].cancel()
        if after is not before:
            self._save()
            self._log_change(name, before, after)
        if after.info != before.info:
            self._publish()
        self._perform(name, effects)
        if after.killed and (preparing := self._preparing.pop(name, None)) is not None:
            preparing.cancel()
            self.post(name, Aborted())
        if after.phase is not before.phase:
            self._advance()

    def detach(self) -> None:
        """Stop watching the tasks, which keep running until the next agent finds them."""
        for name in list(self._timers):
            self._clear_timer(name)

    def destroy(self) -> None:
        """Remove the record and the data of an ended allocation; may block, so not on the event loop."""
        self._context.store.remove(self._alloc.id)
        self.remove_files()

    def remove_files(self) -> None:
        """Remove the directory of an ended allocation; blocks. Its record stays, so that it never runs again."""
        try:
            self.directory.destroy()
        except OSError as error:
            self._context.logger.warning("allocation data not removed: alloc=%s reason=%s", self._alloc.id, error)

    # --- the order of tasks

    def _advance(self) -> None:
        for name, event in alloc_runner.next_events(self._group, self._lives, stopping=self._killed).items():
            if isinstance(event, Kill) and self._lives[name].phase is Phase.RUNNING:
                self._kill_after_delay(name, event)
            else:
                self.post(name, event)
        if self.done and not self._ended.is_set():
            self._ended.set()
            self._cleanups.append(self._spawn("", "secrets", self._preparation.remove_secrets))
            if self._preparation.network.is_isolated:
                self._cleanups.append(self._spawn("", "network", self._preparation.remove_network))

    def _kill_after_delay(self, name: str, kill: Kill) -> None:
        # The group's delay has passed once any of its tasks was killed.
        waits = self._group.services and not any(life.killed for life in self._lives.values())
        seconds = ((self._group.shutdown_delay or 0) * bool(waits) + self._tasks[name].shutdown_delay) / SECOND_NS
        if not seconds:
            self.post(name, kill)
        elif name not in self._leaving:
            self._leaving.add(name)
            self._timers[name] = asyncio.get_running_loop().call_later(seconds, self.post, name, kill)
            self.post(
                name,
                Note(
                    "Waiting for shutdown delay",
                    f"Waiting for shutdown_delay of {format_duration(seconds)} before killing the task.",
                ),
            )

    # --- services and health

    def _read_offers(self) -> list[Offer]:
        words = cache(
            lambda name: self._preparation.words(self._tasks.get(name) or Task(), self._template_env.get(name))
        )
        try:
            found, self._offers_problem = offers(self._alloc, self._group, self._context.settings.datacenter, words), ""
        except ValueError as error:
            found, self._offers_problem = [], f"services: {error}"
            self._context.logger.warning("services are not registered: alloc_id=%s reason=%s", self._alloc.id, error)
        return [each for each in found if self._context.consul or not each.in_consul]

    def _offered(self) -> list[Offer]:
        if self._killed or self._leaving or self.done:
            return []
        return [each for each in self._offers if not each.task or self._lives[each.task].phase is Phase.RUNNING]

    def _on_failed_check(self, check: Check, failures: list[float]) -> None:
        grace = check.check_restart.grace if check.check_restart else 0
        for name, life in list(self._lives.items()):
            if (
                check.task_name in {"", name}
                and unix_nanoseconds(life.info.started_at or "") + grace <= failures[0] * SECOND_NS
            ):
                self.post(name, Restart(f'healthcheck: check "{check.name}" unhealthy', failure=True))

    def _watch_health(self) -> None:
        if self._alloc.job is not None and self._alloc.job.type in alloc_runner.RUNS_FOR_EVER:
            self._spawn("", "health", partial(self._judge, self._alloc.deployment_id))

    async def _judge(self, deployment_id: str) -> None:
        """Decide the health, by the update block in a deployment, and otherwise by the migrate block for drains."""
        wall, group = self._context.clock.wall, self._group
        rules = (group.update if deployment_id else group.migrate or group.update) or Update()
        began = int(wall() * SECOND_NS)
        while self._alloc.healthy is None and self._alloc.deployment_id == deployment_id and not self.is_interrupted:
            healthy = verdict(group, rules, self.states, began, self._checks.passing_since, int(wall() * SECOND_NS))
            if healthy is False or (healthy and not self._killed):
                self._set_health(healthy=healthy)
            elif self._killed or self.done or rules.health_check == "manual":
                return
            await asyncio.sleep(HEALTH_LOOK_SECONDS)

    def _set_health(self, *, healthy: bool) -> None:
        self._alloc = msgspec.structs.replace(
            self._alloc, deployment_status=AllocDeploymentStatus(healthy, self._alloc.canary)
        )
        self._save()
        self._publish()

    # --- effects

    def _perform(self, name: str, effects: tuple[Effect, ...]) -> None:
        for effect in effects:
            match effect:
                case StartTask():
                    self._preparing[name] = self._spawn(name, "start", partial(self._start, name))
                case AwaitExit(handle):
                    self._spawn(name, "wait", partial(self._wait, name, handle))
                case Wake(delay):
                    self._clear_timer(name)
                    loop = asyncio.get_running_loop()
                    self._timers[name] = loop.call_later(delay, self.post, name, DelayOver())
                case Signal(handle, signal_name):
                    self._signal(name, handle, signal_name)
                case Count(tally):
                    self._context.on_tally(self._alloc, name, tally)
                case _:
                    assert_never(effect)

    async def _start(self, name: str) -> None:
        event: Event
        try:
            spec = await self._prepare(self._tasks[name])
            # From here on a process may exist, so a kill waits for the driver.
            del self._preparing[name]
            event = (
                Aborted()
                if self._lives[name].killed
                else Started(await self._preparation.driver(self._tasks[name]).start(spec))
            )
        except (OSError, ValueError, KeyError) as error:
            event = SetupFailed(f"{error}")
        except ArtifactError as error:
            event = StartFailed(str(error), recoverable=True, kind="Failed Artifact Download")
        except DriverError as error:
            event = StartFailed(str(error), error.recoverable)
        self._preparing.pop(name, None)
        self.post(name, event)

    async def _prepare(self, task: Task) -> TaskSpec:
        await self._predecessors.until_ended()
        if problem := await self._preparation.take_over(self._predecessors.directories):
            self.post(task.name, Note("Task Setup", problem))
        self._predecessors = Predecessors()
        if self._offers_problem:
            raise ValueError(self._offers_problem)
        info = self._lives[task.name].info
        await self._preparation.make_directories(task)
        if info.started_at is None and task.name not in self._templates:
            if task.artifacts:
                self.post(task.name, Note("Downloading Artifacts", "Client is downloading artifacts"))
            await self._preparation.fetch_inputs(task)
        await self._preparation.refetch_secrets(task)
        if task.name in self._templates and self._rules(task.name).policy.render_templates:
            self._templates.pop(task.name)[1].cancel()
        await self._watch_inputs(task)
        spec = await self._preparation.spec(task, info.restarts)
        await self._preparation.driver(task).fetch(spec)
        return spec

    async def _resume_inputs(self, task: Task) -> None:
        try:
            await self._watch_inputs(task)
        except ValueError as error:
            self.post(
                task.name, Note("Task Setup", f"The task keeps running, but its secrets are not renewed: {error}")
            )

    async def _watch_inputs(self, task: Task) -> None:
        """Return once the task has its identities and its token for Vault, and then its templates, which may use them."""
        name = task.name
        if identities_of(task):
            if name not in self._identities:
                identities = self._preparation.identities(task)
                run = partial(
                    identities.run, partial(self.post, name), task_runs=self._lives[name].phase is Phase.RUNNING
                )
                self._identities[name] = identities, self._spawn(name, "identities", run)
            await self._identities[name][0].ready.wait()
        if task.vault is not None and self._lives[name].phase is not Phase.DEAD:
            if name not in self._tokens:
                token = self._preparation.vault(task)
                run = partial(token.run, partial(self.post, name), task_runs=self._lives[name].phase is Phase.RUNNING)
                self._tokens[name] = token, self._spawn(name, "vault", run)
            await self._tokens[name][0].ready.wait()
        if task.templates and self._lives[name].phase is not Phase.DEAD:
            await self._watch_templates(name).ready.wait()
            if task.services:
                with contextlib.suppress(OSError, ValueError):  # the task's start reports the same error
                    self._template_env[name] = await self._preparation.templates(task).environment()
        if task.services and (offered := self._read_offers()) != self._offers:
            self._offers = offered
            self._publish()

    def _watch_templates(self, name: str) -> TemplateWatcher:
        if name not in self._templates:
            files = self._preparation.templates(self._tasks[name])
            watcher = TemplateWatcher(files, partial(self.post, name), partial(self.command, name), self._context.rng)
            run = partial(watcher.run, task_runs=self._lives[name].phase is Phase.RUNNING)
            self._templates[name] = watcher, self._spawn(name, "templates", run)
        return self._templates[name][0]

    async def _wait(self, name: str, handle: TaskHandle) -> None:
        driver = self._context.drivers.get(handle.driver) or self._preparation.driver(self._tasks[name])
        result = await driver.wait(handle)
        self.post(name, Exited(result))
        # Delete the file only after the exit is recorded: until then, a restarted agent needs it to detect the exit.
        self._context.store.forget_run(handle.status_file)

    def _signal(self, name: str, handle: TaskHandle, signal_name: str) -> None:
        try:
            is_own = signal_name == alloc_runner.IMAGE_SIGNAL
            number = OWN_STOP_SIGNAL if is_own else signal.Signals["SIG" + signal_name.upper().removeprefix("SIG")]
        except KeyError:
            self._context.logger.warning(
                "unknown kill_signal, using SIGTERM: alloc=%s task=%s signal=%s", self._alloc.id, name, signal_name
            )
            number = signal.SIGTERM
        self._preparation.driver(self._tasks[name]).signal(handle, number)

    def _find(self, name: str, life: TaskLife) -> TaskHandle | None:
        driver = self._context.drivers.get(self._tasks[name].driver)
        if driver is None or life.phase not in {Phase.STARTING, Phase.RUNNING, Phase.STOPPING}:
            return None
        run = life.info.restarts
        status_file = self._context.store.status_file(self._alloc.id, name, run)
        unknown = TaskHandle(driver.name, self._task_id(name, run), status_file=str(status_file))
        return driver.find(life.handle or unknown)

    # --- helpers

    def _rules(self, name: str) -> TaskRules:
        return alloc_runner.rules_of(self._alloc, self._tasks[name], self._context.settings.kill_timeout_max_seconds)

    def _task_id(self, name: str, run: int) -> str:
        return f"{self._alloc.id}/{name}/{run}"

    def _spawn(self, name: str, what: str, run: Callable[[], Awaitable[None]]) -> asyncio.Task[None]:
        return self._context.background.spawn(f"client-task-{what}:{self._alloc.id[:8]}/{name}", run)

    def _clear_timer(self, name: str) -> None:
        timer = self._timers.pop(name, None)
        if timer is not None:
            timer.cancel()

    def _save(self) -> None:
        self._context.store.save(self._alloc, dict(self._lives))

    def _publish(self) -> None:
        offered = self._offered()
        self._checks.run(self._alloc.name, offered)
        if self._context.consul is not None:
            listed = (
                consul_services.registration(each, canary=self._alloc.canary) for each in offered if each.in_consul
            )
            self._context.consul.want(self._alloc.id, listed)
        alloc = self.alloc
        # The servers replace an allocation only if it is still live when its node goes down.
        if not (self.is_interrupted and alloc.client_terminal):
            self._context.on_change(alloc)

    def _log_change(self, name: str, before: TaskLife, after: TaskLife) -> None:
        if before.phase is after.phase or not after.info.events:
            return
        self._context.logger.info(
            "task %s: alloc=%s job=%s task=%s reason=%r",
            after.phase.value,
            self._alloc.id,
            self._alloc.job_id,
            name,
            after.info.events[-1].display_message,
        )


def _group_of(alloc: Allocation) -> TaskGroup:
    return (alloc.job.group(alloc.task_group) if alloc.job else None) or TaskGroup(name=alloc.task_group)


def counts(runners: Iterable[AllocRunner]) -> tuple[dict[ClientStatus, int], dict[TaskState, int]]:
    """Return how many allocations have each status, and how many tasks each state; without zeros."""
    allocs: dict[ClientStatus, int] = {}
    tasks: dict[TaskState, int] = {}
    for runner in runners:
        status, _ = alloc_runner.client_status(runner.states)
        allocs[status] = allocs.get(status, 0) + 1
        for info in runner.states.values():
            state = TaskState(info.state)
            tasks[state] = tasks.get(state, 0) + 1
    return allocs, tasks
