"""What the tasks of an allocation need before they start: directories, network, payload, artifacts, templates, volumes."""

import asyncio
import base64
import io
import os
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from agent.client import bridge, sticky_disk
from agent.client.alloc_dir import AllocDir, Hook, owner_of
from agent.client.artifacts import fetch
from agent.client.context import RunnerContext
from agent.client.drivers.base import Driver, TaskSpec
from agent.client.drivers.docker import Docker
from agent.client.drivers.exec import Exec
from agent.client.drivers.mock import MockDriver
from agent.client.environment import TaskPaths, Words, task_env
from agent.client.task_files import TaskFiles
from agent.client.task_identities import TaskIdentities
from agent.client.task_vault import TaskVault, TokenFile
from agent.client.template.files import TemplateFiles
from agent.client.template.sources import CALL_SECONDS, Sources
from agent.model import blocks
from agent.model.alloc import Allocation
from agent.model.groups import identities_of, network_of, ports_seen_by
from agent.model.job import LogConfig, Resources, Task, TaskGroup
from agent.rpc.acl import SIGN_IDENTITY, SignRequest
from agent.rpc.caller import WithToken, node_token
from agent.shared.mounts import is_sandboxed, shares_mounts, unmount
from agent.vault.secrets import Session

SECRETS_MB = 16
"""The size of a task's tmpfs unless its resources set `secrets`. Nomad's 1 MB would not hold the largest template."""


class Preparation:
    """Prepares one allocation.

    Its methods raise OSError, ValueError and KeyError for errors that a retry cannot fix.
    """

    def __init__(self, context: RunnerContext, alloc: Allocation, group: TaskGroup) -> None:
        self.directory = AllocDir.of(context.settings.alloc_dir, alloc.id)
        self.network = network_of(group)
        self._context = context
        self._alloc = alloc
        self._group = group
        self._identity_env: dict[str, dict[str, str]] = {}
        self._vault_sessions: dict[str, Session] = {}
        self._shared_made = False
        self._bridge_address = ""
        self._lost_secrets: set[str] = set()
        """Tasks whose artifacts in `secrets` must be fetched again."""
        self._making_shared = asyncio.Lock()
        docker = context.drivers.get(Docker.name) if any(task.driver == Docker.name for task in group.tasks) else None
        self._docker = docker if isinstance(docker, Docker) else None

    def driver(self, task: Task) -> Driver:
        """Return the driver of *task*."""
        driver = self._context.drivers.get(task.driver)
        if driver is None:
            raise ValueError(f"this client has no driver {task.driver!r}")
        return driver

    async def take_over(self, earlier: Sequence[AllocDir]) -> str:
        """Take the data of a sticky disk from the *earlier* allocations. Return a task event's text if they have none."""
        disk = self._group.ephemeral_disk
        if disk is None or not disk.is_kept or not self._alloc.previous_allocation:
            return ""
        tasks = [task.name for task in self._group.tasks]
        async with self._making_shared:
            has_data = await asyncio.to_thread(sticky_disk.take_over, self.directory, earlier, tasks)
        return (
            ""
            if has_data
            else "The sticky disk starts empty, because this client has no data of the previous allocation"
        )

    async def make_directories(self, task: Task) -> None:
        """Make the task's directories, and the shared resources on first use; also raises DriverError."""
        user, is_container = self._user(task), task.driver == Docker.name
        async with self._making_shared:
            if not self._shared_made:
                await self._hook(Hook.ALLOC_DIR, self.directory.build_shared)
                if self.network.is_isolated:
                    pid = await self._docker.start_sandbox(self._alloc.id) if self._docker else 0
                    await self._context.bridge.make(
                        self._alloc.id, self._alloc.ports, connected=self.network.mode == blocks.BRIDGE, pid=pid
                    )
                self._shared_made = True

        def build() -> None:
            self.directory.build(task.name, user, for_any_user=is_container)
            self._mount_secrets(task)

        await self._hook(Hook.TASK_DIR, build)

    async def remove_secrets(self) -> None:
        """Free the memory of the secrets directories, once all tasks are dead."""
        for name in self._vault_sessions:
            self._context.store.token_file(self._alloc.id, name).unlink(missing_ok=True)
        if paths := [
            self.directory.secrets(each.name) for each in self._group.tasks if self.directory.has_tmpfs(each.name)
        ]:
            await asyncio.to_thread(unmount, *paths)

    async def remove_network(self) -> None:
        """Remove the allocation's network namespace."""
        await self._context.bridge.remove(self._alloc.id, self._alloc.ports)
        if self._docker is not None:
            await self._docker.stop_sandbox(self._alloc.id)

    async def fetch_inputs(self, task: Task) -> None:
        """Write the payload and the artifacts; also raises ArtifactError."""
        job = self._alloc.job
        if task.dispatch_payload and job is not None and job.payload:
            name = task.dispatch_payload.file
            await asyncio.to_thread(self._files(task).write, f"local/{name}", io.BytesIO(base64.b64decode(job.payload)))
        for artifact in task.artifacts:
            await self._fetch(task, artifact)
        self._lost_secrets.discard(task.name)

    async def refetch_secrets(self, task: Task) -> None:
        """Fetch the artifacts that a reboot removed from the task's tmpfs; also raises ArtifactError."""
        if task.name in self._lost_secrets:
            for artifact in task.artifacts:
                if self._files(task).is_secret(artifact.relative_dest):
                    await self._fetch(task, artifact)
            self._lost_secrets.discard(task.name)

    def templates(self, task: Task) -> TemplateFiles:
        """Return the template manager of *task*."""
        context, alloc = self._context, self._alloc
        node, consul, limits = context.node(), context.consul.api if context.consul else None, context.settings.template
        as_task = WithToken(context.caller, partial(node_token, node.id, node.secret_id, alloc.id, task.name))
        # All children of a job share one place in the render queue.
        job = f"{alloc.namespace}/{(alloc.job and alloc.job.started_by) or alloc.job_id}"
        vault = self._vault_sessions.get(task.name)
        sources = Sources(
            as_task, context.settings.region, alloc.namespace, consul, context.watches, job, limits, vault
        )
        return TemplateFiles(task.templates, self._files(task), self.words(task), sources, context.renderers)

    def identities(self, task: Task) -> TaskIdentities:
        """Return the workload identity manager of *task*."""
        env = self._identity_env.setdefault(task.name, {})
        return TaskIdentities(identities_of(task), partial(self._sign, task), self._files(task), env)

    def vault(self, task: Task) -> TaskVault:
        """Return the Vault token manager of *task*."""
        context, block = self._context, task.vault or blocks.Vault()
        if context.vault is None:
            raise ValueError("the task has a vault block, but Vault is not enabled on this client")
        session = Session(context.vault, block.namespace or context.vault.settings.namespace, context.clock)
        self._vault_sessions[task.name], env = session, self._identity_env.setdefault(task.name, {})
        private = context.store.token_file(self._alloc.id, task.name) if block.disable_file else None
        sign = partial(self._sign, task, blocks.VAULT_IDENTITY)
        return TaskVault(block, session, sign, TokenFile(self._files(task), private), env, context.recorder)

    async def _sign(self, task: Task, name: str) -> str:
        asked = SignRequest(self._context.settings.region, alloc_id=self._alloc.id, task=task.name, name=name)
        return (await self._context.caller.call(SIGN_IDENTITY, asked, CALL_SECONDS)).jwt

    def words(self, task: Task, more: dict[str, str] | None = None) -> Words:
        """Return the environment of *task*, with the variables *more* from its templates."""
        context, directory, driver = self._context, self.directory, self._context.drivers.get(task.driver)
        paths = TaskPaths("/alloc", "/local", "/secrets")
        if driver is None or not driver.isolated:
            paths = TaskPaths(str(directory.shared), str(directory.local(task.name)), str(directory.secrets(task.name)))
        inherited = os.environ if driver is not None and driver.inherits_env else {}
        node, region = context.node(), context.settings.region
        more = self._identity_env.get(task.name, {}) | (more or {})
        if self.network.mode == blocks.BRIDGE and not self._bridge_address:
            self._bridge_address = bridge.address_of(self._alloc.id)
        env = task_env(
            self._alloc,
            task,
            node,
            region,
            paths,
            inherited,
            more,
            bridge_address=self._bridge_address,
        )
        return Words(env, node, region)

    async def spec(self, task: Task, run: int) -> TaskSpec:
        """Return the driver's specification of one run."""
        words = self.words(task, await self.templates(task).environment() if task.templates else None)
        resources = self._alloc.task_resources.get(task.name) or task.resources or Resources()
        volumes, mounts = self._group.volumes, self._covers(task)
        for mount in task.volume_mounts:
            if not self.driver(task).isolated:
                raise ValueError(f'task driver "{task.driver}" does not support host volumes; use exec or docker')
            path, read_only = await self._context.volumes.find(volumes[mount.volume].source, self._alloc.namespace)
            mounts.append(
                (path, words.fill(mount.destination), read_only or mount.read_only or volumes[mount.volume].read_only)
            )
        is_quiet = task.log_config is not None and task.log_config.disabled
        stdout, stderr = (
            Path(os.devnull) if is_quiet else self.directory.log(task.name, name) for name in ("stdout", "stderr")
        )
        return TaskSpec(
            task_id=f"{self._alloc.id}/{task.name}/{run}", name=task.name,
            config=words.fill_all(task.config or {}, escapes=True),
            env=words.env, user=task.user or self.driver(task).default_user, task_dir=self.directory.task(task.name),
            status_file=self._context.store.status_file(self._alloc.id, task.name, run), stdout=stdout, stderr=stderr,
            cpu_mhz=resources.cpu, cpu_share=resources.cpu / max(1, self._context.node().node_resources.cpu.cpu_shares),
            memory_mb=resources.memory_mb, ports=ports_seen_by(task.name, self._group, self._alloc.ports),
            mounts=mounts,
            log_limits=None if is_quiet else task.log_config or LogConfig(),
            network=str(bridge.namespace_of(self._alloc.id)) if self.network.is_isolated else "",
            address=self._bridge_address,
        )  # fmt: skip

    async def _fetch(self, task: Task, artifact: blocks.Artifact) -> None:
        job = self._alloc.job
        async with self._context.downloads.slot(self._alloc.namespace, (job and job.started_by) or self._alloc.job_id):
            await fetch(artifact, self._files(task), self._context.settings.artifact)

    def _mount_secrets(self, task: Task) -> None:
        """Keep the task's secrets in memory where the host allows it; blocks."""
        settings, resources = self._context.settings, task.resources or Resources()
        if self.directory.lost_tmpfs(task.name, forget=True):
            self._lost_secrets.add(task.name)
        if not settings.secrets_tmpfs or os.geteuid() != 0 or isinstance(self.driver(task), MockDriver):
            return
        # The scheduler reserves only the task's memory, so that is the limit.
        size_mb = max(1, min(resources.secrets_mb or SECRETS_MB, resources.memory_mb))
        try:
            if is_sandboxed(settings.alloc_dir):
                problem = "the agent has its own mount namespace, so a restart would lose the tmpfs"
            elif task.driver == Docker.name and not shares_mounts(settings.docker.endpoint.removeprefix("unix://")):
                problem = "the Docker engine does not see the agent's mounts"
            else:
                self.directory.mount_secrets(task.name, size_mb)
                return
        except OSError as error:
            problem = f"a tmpfs cannot be mounted: {error}"
        self._context.logger.info(
            "secrets stay on disk: alloc=%s task=%s reason=%s", self._alloc.id, task.name, problem
        )

    def _covers(self, task: Task) -> list[tuple[Path, str, bool]]:
        """Return mounts that hide the allocations from an exec task if they are below a directory that it sees."""
        driver, settings = self.driver(task), self._context.settings
        if not isinstance(driver, Exec):
            return []
        allocs, empty, covers = settings.alloc_dir.resolve(), settings.state_dir / "empty", []
        for source, target in driver.chroot:
            # The task does not see other file systems that are mounted below the directory.
            if allocs.is_relative_to(seen := Path(source).resolve()) and seen.stat().st_dev == allocs.stat().st_dev:
                empty.mkdir(exist_ok=True)
                covers.append((empty, str(target / allocs.relative_to(seen)), True))
        return covers

    def _user(self, task: Task) -> str:
        """Return the host's user who owns the task's files; a container's user is not a host user."""
        return "" if task.driver == Docker.name else task.user or self.driver(task).default_user

    def _files(self, task: Task) -> TaskFiles:
        return TaskFiles(
            self.directory, task.name, self.words(task).fill, owner_of(self._user(task)), self.driver(task).isolated
        )

    async def _hook(self, hook: Hook, run: Callable[[], None]) -> None:
        clock = self._context.clock

        def timed() -> float:
            began = clock.monotonic()
            run()
            return clock.monotonic() - began

        try:
            seconds = await asyncio.to_thread(timed)
        except OSError, ValueError, KeyError:
            self._context.on_hook(self._alloc, hook, None)
            raise
        self._context.on_hook(self._alloc, hook, seconds)
