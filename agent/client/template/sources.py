"""The variables, keys, services and secrets that the templates of one task read, kept current."""

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Coroutine, Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import msgspec

from agent.client.template.answers import SOURCES_MAX, Answers, Known, Query, Question
from agent.client.template.consul import ConsulQuery
from agent.client.template.parser import TemplateError
from agent.client.template.watches import PAUSE_SECONDS, Reader, Watch, Watches
from agent.config.schema import TemplateLimits
from agent.consul.api import BLOCKING_MAX, POLLING_MAX, ConsulApi
from agent.errors import OutriderError
from agent.rpc import records as r
from agent.rpc.caller import Caller
from agent.rpc.methods import Method
from agent.vault.query import VaultQuery
from agent.vault.secrets import Session

__all__ = ["CALL_SECONDS", "PAUSE_SECONDS", "SOURCES_MAX", "WAIT_SECONDS", "ClientWatches", "Query", "Sources"]

WAIT_SECONDS, CALL_SECONDS = 60.0, 5.0

_READS: tuple[Method[r.Asked, Any], ...] = (r.VARIABLE_READ, r.VARIABLE_LIST, r.SERVICE_GET, r.SERVICE_LIST)
_METHODS = {each.name: each for each in _READS}


@dataclass(frozen=True, slots=True)
class ClientWatches:
    """The watches of all tasks of a client. Queries to the servers share a connection, so more of them may wait."""

    consul: Watches = field(default_factory=partial(Watches, BLOCKING_MAX, POLLING_MAX))
    servers: Watches = field(default_factory=partial(Watches, 512, 8))


class Sources:
    """The template data of one task of `job`. `changed` is set when new data arrives. Belongs to one event loop."""

    def __init__(
        self,
        caller: Caller,
        region: str,
        namespace: str,
        consul: ConsulApi | None = None,
        watches: ClientWatches | None = None,
        job: str = "",
        limits: TemplateLimits | None = None,
        vault: Session | None = None,
    ) -> None:
        self.changed = asyncio.Event()
        self.job = job
        self.limits = limits or TemplateLimits()
        self._caller = caller
        self._region = region
        self._namespace = namespace
        self._consul = consul
        self._shared = watches or ClientWatches()
        self._watches: dict[Question, tuple[Watches, Watch, Reader]] = {}
        self._vault = vault
        self._secrets: dict[Question, asyncio.Task[None]] = {}
        self._answers: dict[Question, bytes] = {}
        self._errors: dict[Question, str] = {}
        self._size = 0
        self._has_news = False
        self._new: deque[Question] = deque()
        self._has_new = asyncio.Event()
        self._polling: asyncio.Task[None] | None = None

    @property
    def functions(self) -> dict[str, Callable[..., Any]]:
        """The template functions, bound to the current data; each may raise MissingError."""
        return Answers(self.known()).functions

    def known(self) -> Known:
        """Return the present answers. If they are too large, stop watching and raise TemplateError."""
        for task in (self._polling, *self._secrets.values()):
            if task is not None and task.done():
                task.result()  # Only a bug ends this task. Re-raise, so that the templates do not wait forever.
        if self._size > self.limits.data_bytes_max:
            self.close()
            raise TemplateError(
                f"the templates read more than {self.limits.data_bytes_max >> 20} MiB of keys, variables and services; "
                "read less, or raise client.template.max_render_memory"
            )
        answers, errors = [*self._answers.items()], [*self._errors.items()]
        return Known(self._region, self._namespace, self._consul is not None, answers, errors, self._vault is not None)

    def follow(self, used: Iterable[Question] = ()) -> None:
        """Watch *used*, and nothing else."""
        wanted = dict.fromkeys(used)
        for question in (self._watches.keys() | self._secrets.keys()) - wanted.keys():
            if question in self._secrets:
                self._secrets.pop(question).cancel()
            else:
                watches, watch, reader = self._watches.pop(question)
                watches.leave(watch, reader)
            self._size -= len(self._answers.pop(question, b""))
            self._errors.pop(question, None)
        for question in wanted:
            if not self._follows(question):
                self._join(question)
        if self._watches and self._polling is None:
            self._polling = self._spawn(self._poll())

    def close(self) -> None:
        """Stop watching."""
        self.follow()
        if self._polling is not None:
            self._polling.cancel()
            self._polling = None

    def _follows(self, question: Question) -> bool:
        return question in self._watches or question in self._secrets

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work, name="client-template-sources")
        task.add_done_callback(lambda done: None if done.cancelled() else self.changed.set())
        return task

    def _join(self, question: Question) -> None:
        reader = partial(self._receive, question)
        if isinstance(question, VaultQuery):
            assert self._vault is not None
            # Vault has no blocking queries, and each read may create a new secret.
            self._secrets[question] = self._spawn(self._vault.keep(question, reader))
            return
        if isinstance(question, ConsulQuery):
            assert self._consul is not None
            # The token belongs to the ConsulApi, so tasks with the same one may share its answers.
            watches = self._shared.consul
            path, query, most = question.path, dict(question.query), self.limits.data_bytes_max
            ask = partial(self._consul.watch_json, path, query, bytes_max=most)
            watch = watches.join((self._consul, question), ask, reader)
        else:
            # Each task asks the servers with its own identity.
            watches = self._shared.servers
            watch = watches.join((self, question), partial(self._ask_servers, question), reader)
        self._watches[question] = watches, watch, reader
        self._new.append(question)
        self._has_new.set()

    async def _poll(self) -> None:
        """Poll all queries in rounds, new ones first."""
        while True:
            self._has_new.clear()
            rest = deque(self._watches.keys() - self._new)
            while (self._new or rest) and self._size <= self.limits.data_bytes_max:
                await self._renew((self._new or rest).popleft())
                self._announce()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(PAUSE_SECONDS):
                    await self._has_new.wait()

    async def _renew(self, question: Question) -> None:
        if question not in self._watches:
            return
        watches, watch, _ = self._watches[question]
        if question in self._answers:
            await watches.poll(watch, self.job)
        elif (answer := await watches.fetch(watch, self.job)) is not None and question not in self._answers:
            self._receive(question, answer)

    def _receive(self, question: Question, answer: bytes | OutriderError) -> None:
        if not self._follows(question) or answer == self._answers.get(question):
            return
        if isinstance(answer, bytes):
            self._size += len(answer) - len(self._answers.get(question, b""))
            self._answers[question] = answer
            self._has_news = True
            self._announce()
        elif question not in self._answers and (question not in self._errors or isinstance(question, VaultQuery)):
            # A running task keeps its files. A task that still waits for its first answer reports the reason.
            name = f"Missing: {question.key or question.prefix}: " if isinstance(question, Query) else ""
            name = f"Missing: {question}: " if isinstance(question, VaultQuery) else name
            if self._errors.get(question) != (text := f"{name}{answer}"):
                self._errors[question] = text
                self.changed.set()

    def _announce(self) -> None:
        """Set `changed` once all new queries have run, so that a thousand answers cause one rendering."""
        if self._has_news and (not self._new or self._size > self.limits.data_bytes_max):
            self._has_news = False
            self.changed.set()

    async def _ask_servers(self, query: Query, index: int) -> tuple[bytes | None, int]:
        asked = r.Asked(self._region, query.namespace, index, WAIT_SECONDS, index > 0, query.prefix, key=query.key)
        answer = await self._caller.call(_METHODS[query.method], asked, CALL_SECONDS)
        # Ignore a lagging server's response: it would revert a change.
        return (msgspec.json.encode(answer.records), answer.index) if answer.index >= index else (None, index)
