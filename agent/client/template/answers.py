"""Template functions that read variables, keys, services and secrets from the responses received so far. Pure."""

import hashlib
import json
from collections.abc import Callable
from typing import Any

import msgspec

from agent.client.template.consul import ConsulFunctions, ConsulQuery
from agent.client.template.parser import MissingError, TemplateError
from agent.client.template.values import Items, Number, Struct, Text, text_with
from agent.client.template.vault import VaultFunctions
from agent.model.records import ServiceRegistration, Variable
from agent.rpc import records as r
from agent.vault.query import VaultQuery
from telemetry.shared.compiled import compiled

SOURCES_MAX = 1000
QUESTION_BYTES_MAX = 2048
VAULT_QUESTION_BYTES_MAX = 16_384
"""A write may carry a certificate request."""

_RECORDS: dict[str, Any] = {
    r.VARIABLE_READ.name: list[Variable], r.VARIABLE_LIST.name: list[Variable],
    r.SERVICE_GET.name: list[ServiceRegistration], r.SERVICE_LIST.name: list[ServiceRegistration],
}  # fmt: skip


class Query(msgspec.Struct, frozen=True, tag=True):
    """One query to the servers."""

    method: str
    namespace: str
    key: str = ""
    prefix: str = ""


Question = Query | ConsulQuery | VaultQuery


class Known(msgspec.Struct, frozen=True):
    """What one task has received: `answers` as JSON, and the `errors` of queries that have no answer yet."""

    region: str
    namespace: str
    has_consul: bool
    answers: list[tuple[Question, bytes]] = []
    errors: list[tuple[Question, str]] = []
    has_vault: bool = False


class Answers:
    """Serves one rendering. `used` lists the queries that the rendering made."""

    def __init__(self, known: Known) -> None:
        self.used: list[Question] = []
        self._region, self._namespace, self._has_consul = known.region, known.namespace, known.has_consul
        self._has_vault = known.has_vault
        self._answers, self._errors = dict(known.answers), dict(known.errors)
        self._decoded: dict[Question, Any] = {}

    @property
    def functions(self) -> dict[str, Callable[..., Any]]:
        """The template functions; each may raise MissingError."""
        return {
            **ConsulFunctions(self._answer).functions,
            **VaultFunctions(self._answer).functions,
            "nomadVar": self._variable,
            "nomadVarExists": lambda path: bool(self._answer(Query(r.VARIABLE_READ.name, *self._scoped(path)))),
            "nomadVarList": self._variables,
            "nomadVarListSafe": self._some_variables,
            "nomadService": self._service,
            "nomadServices": self._services,
        }

    def _answer(self, question: Question) -> Any:
        if question not in self._decoded:
            self._admit(question)
            self._decoded[question] = _decode(question, self._answers[question]) if question in self._answers else None
        if question not in self._answers:
            raise MissingError(self._errors.get(question, ""))
        return self._decoded[question]

    def _admit(self, question: Question) -> None:
        if isinstance(question, ConsulQuery) and not self._has_consul:
            raise TemplateError("the template reads from Consul, and this client has no consul block")
        if isinstance(question, VaultQuery) and not self._has_vault:
            raise TemplateError("the template reads from Vault, and the task has no vault block")
        if len(self.used) == SOURCES_MAX:
            raise TemplateError(f"a task may read {SOURCES_MAX} variables and services")
        most = VAULT_QUESTION_BYTES_MAX if isinstance(question, VaultQuery) else QUESTION_BYTES_MAX
        if len(msgspec.msgpack.encode(question)) > most:
            raise TemplateError(f"the name is too long; a query may have {most} bytes")
        self.used.append(question)

    def _scoped(self, text: str) -> tuple[str, str]:
        path, _, namespace = text.partition("@")
        return namespace.partition(".")[0] or self._namespace, path.strip("/")

    def _variable(self, text: str) -> Items:
        namespace, path = self._scoped(text)
        found: list[Variable] = self._answer(Query(r.VARIABLE_READ.name, namespace, path))
        if not found:
            raise MissingError(f"Missing: nomad.var.block({path}@{namespace}.{self._region})")
        pairs = sorted((found[0].items or {}).items())
        about = _metadata(found[0])
        about.fields["Items"] = Items({key: text_with(value, Key=key, Value=value) for key, value in pairs})
        about.fields["Items"].fields = {}
        items = Items(
            {key: text_with(value, Key=key, Value=value, Metadata=about, Parent=about) for key, value in pairs}
        )
        items.fields = {
            "Keys": [*items],
            "Values": [value for _, value in pairs],
            "Tuples": [Struct(K=key, V=value) for key, value in pairs],
            "ItemsMap": dict(pairs),
            "Metadata": about,
            "Parent": about,
        }
        return items

    def _variables(self, text: str = "") -> list[Text]:
        namespace, prefix = self._scoped(text)
        return [_metadata(each) for each in self._answer(Query(r.VARIABLE_LIST.name, namespace, prefix=prefix))]

    def _some_variables(self, text: str = "") -> list[Text]:
        if not (found := self._variables(text)):
            raise MissingError(f"Missing: nomad.var.list({text})")
        return found

    def _service(self, *arguments: Any) -> list[dict[str, Any]]:
        """Accept "NAME" or "TAG.NAME", optionally after an instance count and a key that selects the instances."""
        tag, _, name = arguments[-1].partition("@")[0].rpartition(".")
        found: list[ServiceRegistration] = self._answer(Query(r.SERVICE_GET.name, self._namespace, name))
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
        for each in self._answer(Query(r.SERVICE_LIST.name, self._namespace)):
            tags.setdefault(each.service_name, set()).update(each.tags)
        return [{"Name": name, "Tags": sorted(tags[name])} for name in sorted(tags)]


def _metadata(variable: Variable) -> Text:
    names = ("Namespace", "Path", "CreateIndex", "ModifyIndex", "CreateTime", "ModifyTime")
    return text_with(
        variable.path, **{name: value for name, value in msgspec.to_builtins(variable).items() if name in names}
    )


def _decode(question: Question, answer: bytes) -> Any:
    found: Any = msgspec.json.decode(
        answer, type=compiled(_RECORDS[question.method] if isinstance(question, Query) else Any)
    )
    if isinstance(question, VaultQuery):
        found["data"] = json.loads(answer, parse_int=Number, parse_float=Number).get("data")
    return found
