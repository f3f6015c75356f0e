"""Gets the workload identities of one task from the servers, and renews those that expire."""

import asyncio
import io
from collections.abc import Awaitable, Callable

from agent.client.task_files import TaskFiles
from agent.client.task_runner import Event, Kill, Note, Notify, Restart
from agent.errors import OutriderError
from agent.model.blocks import DEFAULT_IDENTITY, Identity
from agent.model.job import SECOND_NS

RETRY_SECONDS = 2.0
_JWT_BYTES_MAX = 64 * 1024


class TaskIdentities:
    """*sign* returns the JWT for a name. `ready` is set once `env` and the files have all identities."""

    def __init__(
        self, wanted: list[Identity], sign: Callable[[str], Awaitable[str]], files: TaskFiles, env: dict[str, str]
    ) -> None:
        self.ready = asyncio.Event()
        self._wanted = wanted
        self._sign = sign
        self._files = files
        self._env = env
        self._lacking = {each.name for each in wanted}

    async def run(self, post: Callable[[Event], None], *, task_runs: bool) -> None:
        """Keep the identities current until cancelled. A task that already runs gets its `change_mode` at once."""
        await asyncio.gather(*(self._keep(each, post, is_renewal=task_runs) for each in self._wanted))

    async def _keep(self, identity: Identity, post: Callable[[Event], None], *, is_renewal: bool) -> None:
        if await asyncio.to_thread(self._is_kept, identity):
            self._has(identity)
        while True:
            try:
                await asyncio.to_thread(self._hand_over, identity, await self._signed(identity, post))
            except (OSError, ValueError) as error:
                post(Kill("Killing", f"Identity {identity.name} was not written: {error}", fails=True))
                return
            self._has(identity)
            if not identity.ttl:
                return
            if is_renewal and identity.change_mode == "restart":
                post(Restart(f"Identity[{identity.name}]: new token acquired"))
            elif is_renewal and identity.change_mode == "signal":
                post(Notify(identity.change_signal.upper(), f"Identity[{identity.name}]: new token acquired"))
            is_renewal = True
            await asyncio.sleep(max(1.0, identity.ttl / SECOND_NS / 2))

    def _has(self, identity: Identity) -> None:
        self._lacking.discard(identity.name)
        if not self._lacking:
            self.ready.set()

    def _is_kept(self, identity: Identity) -> bool:
        """Return whether the file from before the agent's restart is enough, so that the task needs no server."""
        try:
            return not identity.ttl and not identity.env and bool(self._files.read(_path(identity), _JWT_BYTES_MAX))
        except OSError, ValueError:
            return False

    async def _signed(self, identity: Identity, post: Callable[[Event], None]) -> str:
        is_reported = False
        while True:
            try:
                return await self._sign(identity.name)
            except OutriderError as error:
                if not is_reported:
                    post(Note("Identity", f"Waiting for the servers to sign the identity {identity.name}: {error}"))
                is_reported = True
                await asyncio.sleep(RETRY_SECONDS)

    def _hand_over(self, identity: Identity, jwt: str) -> None:
        is_default = identity.name == DEFAULT_IDENTITY
        if identity.env:
            self._env["NOMAD_TOKEN" if is_default else f"NOMAD_TOKEN_{identity.name}"] = jwt
        if identity.file:
            self._files.write(_path(identity), io.BytesIO(jwt.encode()))


def _path(identity: Identity) -> str:
    is_default = identity.name == DEFAULT_IDENTITY
    return identity.filepath or ("secrets/nomad_token" if is_default else f"secrets/nomad_{identity.name}.jwt")
