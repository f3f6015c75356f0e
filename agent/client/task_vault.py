"""Logs one task in to Vault with its workload identity, and keeps its token valid."""

import asyncio
import contextlib
import io
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from agent.client.task_files import TaskFiles
from agent.client.task_runner import Event, Kill, Note, Notify, Restart
from agent.errors import OutriderError
from agent.model.blocks import Vault
from agent.shared.files import write_atomically
from agent.vault.api import Access, Auth, VaultError, pauses
from agent.vault.secrets import Session, is_running_out
from telemetry.catalogue import vault as catalogue
from telemetry.metrics.recorder import Recorder

TOKEN_FILE = "secrets/vault_token"  # noqa: S105 - a path
_TOKEN = re.compile(r"[!-~]{1,8192}")
_NEW_TOKEN = "Vault: new Vault token acquired"  # noqa: S105 - a message

Post = Callable[[Event], None]


@dataclass(frozen=True, slots=True)
class TokenFile:
    """Persists a token across agent restarts: in the task's token file, or in `private` if that is disabled."""

    files: TaskFiles
    private: Path | None

    def read(self) -> str:
        """Return the token, or "" if there is none; blocks."""
        with contextlib.suppress(OSError, ValueError):
            text = (self.private.read_bytes() if self.private else self.files.read(TOKEN_FILE, 8192)).decode()
            if _TOKEN.fullmatch(text):
                return text
        return ""

    def write(self, token: str) -> None:
        """Store *token*; blocks, and raises OSError and ValueError."""
        if self.private:
            write_atomically(self.private, token.encode(), mode=0o600)
        else:
            self.files.write(TOKEN_FILE, io.BytesIO(token.encode()))


class TaskVault:
    """*sign* returns a new JWT. `ready` is set once `env`, the file and the `session` have a token."""

    def __init__(
        self,
        block: Vault,
        session: Session,
        sign: Callable[[], Awaitable[str]],
        file: TokenFile,
        env: dict[str, str],
        recorder: Recorder,
    ) -> None:
        self.ready = asyncio.Event()
        self._block = block
        self._session = session
        self._api = session.api
        self._sign = sign
        self._file = file
        self._env = env
        self._recorder = recorder

    async def run(self, post: Post, *, task_runs: bool) -> None:
        """Keep the token valid until cancelled. Once the task has had a token, no error of Vault stops it."""
        try:
            if token := await asyncio.to_thread(self._file.read):
                await self._resume(token)
            while True:
                is_change = task_runs or self.ready.is_set()
                auth = await self._log_in(post, may_fail=not is_change)
                await asyncio.to_thread(self._file.write, auth.client_token)
                self._use(auth.client_token)
                if is_change and self._block.change_mode == "restart":
                    post(Restart(_NEW_TOKEN))
                elif is_change and self._block.change_mode == "signal":
                    post(Notify(self._block.change_signal.upper(), _NEW_TOKEN))
                elif is_change:
                    post(Note("Vault", _NEW_TOKEN))
                await self._renew(auth.lease_duration if auth.renewable else 0)
        except VaultError as error:
            post(Kill("Killing", f"Vault: failed to derive vault token: {error}", fails=True))
        except (OSError, ValueError) as error:
            post(Kill("Killing", f"Vault: failed to write the token: {error}", fails=True))
        finally:
            self._api.failing.discard(self)

    def _use(self, token: str) -> None:
        if self._block.env:
            self._env["VAULT_TOKEN"] = token
            if self._session.access.namespace:
                self._env["VAULT_NAMESPACE"] = self._session.access.namespace
        self._session.use(token)
        self.ready.set()

    async def _resume(self, token: str) -> None:
        """Continue with the token from before the agent's restart; return once it has to be replaced."""
        seconds, pause = 0, None
        if not self._block.allow_token_expiration:
            try:
                seconds = await self._renewed(token)
            except VaultError as error:
                if error.status == 403:
                    return
                # Any other refusal means that the token is valid but not renewable.
                pause = None if error.is_refusal else next(pauses())
        self._use(token)
        await self._renew(seconds, pause)

    async def _log_in(self, post: Post, *, may_fail: bool) -> Auth:
        """Return a new token, retrying while Vault or the servers are down. With *may_fail*, raise Vault's refusal."""
        settings, last_error = self._api.settings, ""
        path, nobody = (
            f"auth/{settings.jwt_auth_backend_path.strip('/')}/login",
            Access("", self._session.access.namespace),
        )
        waits = pauses()
        while True:
            try:
                body = {"role": self._block.role or settings.create_from_role, "jwt": await self._sign()}
                auth = (await self._api.ask("PUT", path, nobody, body)).auth
                if auth is None or not _TOKEN.fullmatch(auth.client_token):
                    raise VaultError(f"the answer of {path} has no token")
            except OutriderError as error:
                if may_fail and isinstance(error, VaultError) and error.is_refusal:
                    raise
                self._api.failing.add(self)
                if str(error) != last_error:
                    post(Note("Vault", f"Vault: failed to log in, and will try again: {(last_error := str(error))}"))
                await asyncio.sleep(next(waits))
            else:
                self._api.failing.discard(self)
                return auth

    async def _renew(self, granted: int, pause: float | None = None) -> None:
        """Renew a token of *granted* seconds, first after *pause*; return once it has to be replaced."""
        if self._block.allow_token_expiration or not (granted or pause):
            await asyncio.Event().wait()
        pause, waits = pause or granted / 2, pauses()
        while True:
            await asyncio.sleep(pause)
            try:
                seconds = await self._renewed(self._session.access.token)
            except VaultError as error:
                if error.is_refusal:
                    return
                pause = next(waits)
                continue
            granted = granted or seconds
            if not seconds or is_running_out(seconds, granted):
                return
            pause, waits = seconds / 2, pauses()

    async def _renewed(self, token: str) -> int:
        """Return for how many seconds *token* is valid after a renewal; raises VaultError."""
        try:
            answer = await self._api.ask(
                "PUT", "auth/token/renew-self", Access(token, self._session.access.namespace), {}
            )
        except VaultError as error:
            self._recorder.add(catalogue.RENEW_TOKEN, expansion="failure" if error.is_refusal else "error")
            if not error.is_refusal:
                self._api.failing.add(self)
            raise
        self._api.failing.discard(self)
        return answer.auth.lease_duration if answer.auth else 0
