"""The variables, keys and services that templates read, kept current by blocking queries."""

import asyncio
import hashlib
from collections.abc import Callable
from typing import Any, NamedTuple

import msgspec

from agent.client.template.consul import ConsulFunctions, ConsulQuery
from agent.client.template.functions import Items, Text
from agent.client.template.parser import MissingError, TemplateError
from agent.consul.api import ConsulApi
from agent.errors import OutriderError
from agent.model.records import ServiceRegistration, Variable
from agent.rpc import records as r
from agent.rpc.caller import Caller
from agent.rpc.methods import Method

SOURCES_MAX = 1000
WAIT_SECONDS, CALL_SECONDS, PAUSE_SECONDS = 60.0, 5.0, 1.0


class Query(NamedTuple):
    """One question to the servers."""

    method: Method[r.Asked, Any]
    namespace: str
    key: str = ""
    prefix: str = ""


class Sources:
    """The answers for one task. The `functions` may run in a thread while `follow` is not called."""

    def __init__(self, caller: Caller, region: str, namespace: str, consul: ConsulApi | None = None) -> None:
        self._consul = consul
        self._errors: dict[Query | ConsulQuery, str] = {}
        self.changed = asyncio.Event()
        self._caller = caller
        self._region = region
        self._namespace = namespace
        self._answers: dict[Query | ConsulQuery, list[Any]] = {}
        self._used: set[Query | ConsulQuery] = set()
        self._watchers: dict[Query | ConsulQuery, asyncio.Task[None]] = {}

    @property
    def functions(self) -> dict[str, Callable[..., Any]]:
        """What templates can call; each may raise MissingError."""
        return {
            **ConsulFunctions(self._answer).functions,
            "nomadVar": self._variable,
            "nomadVarExists": lambda path: bool(self._answer(Query(r.VARIABLE_READ, *self._scoped(path)))),
            "nomadVarList": self._variables,
            "nomadService": self._service,
            "nomadServices": self._services,
        }

    def follow(self) -> None:
        """Watch what was read since the last call, and nothing else."""
        used, self._used = self._used, set()
        for query in self._watchers.keys() - used:
            self._watchers.pop(query).cancel()
            self._answers.pop(query, None)
            self._errors.pop(query, None)
        for query in used - self._watchers.keys():
            self._watchers[query] = asyncio.create_task(self._watch(query), name="client-template-source")

    def close(self) -> None:
        """Stop watching."""
        self._used = set()
        self.follow()

    async def _watch(self, query: Query | ConsulQuery) -> None:
        index = 0
        while True:
            try:
                found, index = await self._next(query, index)
            except OutriderError as error:
                # A running task keeps its files. One that waits for its first answer learns why.
                index = 0
                if query not in self._answers and query not in self._errors:
                    self._errors[query] = (
                        f"Missing: {query.key or query.prefix}: {error}" if isinstance(query, Query) else str(error)
                    )
                    self.changed.set()
            else:
                if query not in self._answers or self._answers[query] != found:
                    self._answers[query] = found
                    self.changed.set()
            await asyncio.sleep(PAUSE_SECONDS)

    async def _next(self, query: Query | ConsulQuery, index: int) -> tuple[Any, int]:
        if isinstance(query, ConsulQuery):
            assert self._consul is not None
            return await self._consul.watch(query.path, dict(query.query), index)
        asked = r.Asked(self._region, query.namespace, index, WAIT_SECONDS, index > 0, query.prefix, key=query.key)
        answer = await self._caller.call(query.method, asked, CALL_SECONDS)
        # A server that lags behind must not take a change back.
        return (answer.records, answer.index) if answer.index >= index else (self._answers[query], index)

    def _answer(self, query: Query | ConsulQuery) -> list[Any]:
        if isinstance(query, ConsulQuery) and self._consul is None:
            raise TemplateError("the template reads from Consul, and this client has no consul block")
        self._used.add(query)
        if len(self._used) > SOURCES_MAX:
            raise TemplateError(f"a task may read {SOURCES_MAX} variables and services")
        if query not in self._answers:
            raise MissingError(self._errors.get(query, ""))
        return self._answers[query]

    def _scoped(self, text: str) -> tuple[str, str]:
        path, _, namespace = text.partition("@")
        return namespace.partition(".")[0] or self._namespace, path.strip("/")

    def _variable(self, text: str) -> Items:
        namespace, path = self._scoped(text)
        found: list[Variable] = self._answer(Query(r.VARIABLE_READ, namespace, path))
        if not found:
            raise MissingError(f"Missing: nomad.var.block({path}@{namespace}.{self._region})")
        pairs = sorted((found[0].items or {}).items())
        items = Items({key: _text(value, {"Key": key, "Value": value}) for key, value in pairs})
        tuples, about = [{"K": key, "V": value} for key, value in pairs], _metadata(found[0])
        items.fields = {
            "Keys": [*items],
            "Values": [*items.values()],
            "Tuples": tuples,
            "Metadata": about,
            "Parent": about,
        }
        return items

    def _variables(self, text: str = "") -> list[Text]:
        namespace, prefix = self._scoped(text)
        return [_metadata(each) for each in self._answer(Query(r.VARIABLE_LIST, namespace, prefix=prefix))]

    def _service(self, *arguments: Any) -> list[dict[str, Any]]:
        """Take "NAME" or "TAG.NAME"; before it, optionally how many instances, and a key that chooses them."""
        tag, _, name = arguments[-1].partition("@")[0].rpartition(".")
        found: list[ServiceRegistration] = self._answer(Query(r.SERVICE_GET, self._namespace, name))
        found = [each for each in found if not tag or tag in each.tags]
        if len(arguments) > 1:
            count, key, _ = arguments
            found = sorted(found, key=lambda each: hashlib.sha256(f"{key}{each.id}".encode()).digest())[: int(count)]
        return [
            msgspec.to_builtins(each) | {"Name": name, "Node": each.node_id, "Tags": sorted(each.tags)}
            for each in found
        ]

    def _services(self) -> list[dict[str, Any]]:
        tags: dict[str, set[str]] = {}
        for each in self._answer(Query(r.SERVICE_LIST, self._namespace)):
            tags.setdefault(each.service_name, set()).update(each.tags)
        return [{"Name": name, "Tags": sorted(tags[name])} for name in sorted(tags)]


def _metadata(variable: Variable) -> Text:
    names = ("Namespace", "Path", "CreateIndex", "ModifyIndex", "CreateTime", "ModifyTime")
    return _text(variable.path, {name: value for name, value in msgspec.to_builtins(variable).items() if name in names})


def _text(value: str, fields: dict[str, Any]) -> Text:
    text = Text(value)
    text.fields = fields
    return text
