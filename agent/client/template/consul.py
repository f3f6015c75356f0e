"""The functions with which templates read Consul's keys and services. Source: consul-template's reference."""

import base64
from collections.abc import Callable
from typing import Any

import msgspec

from agent.client.template.parser import MissingError, TemplateError

_WORST_FIRST = ("maintenance", "critical", "warning", "passing")


class ConsulQuery(msgspec.Struct, frozen=True, tag=True):
    """One query to Consul."""

    path: str
    query: tuple[tuple[str, str], ...]


class ConsulFunctions:
    """*answer* returns Consul's last answer, or raises MissingError. A name may end with @DATACENTER."""

    def __init__(self, answer: Callable[[ConsulQuery], Any]) -> None:
        self._answer = answer

    @property
    def functions(self) -> dict[str, Callable[..., Any]]:
        return {
            "key": self._key,
            "keyExists": lambda path: self._value(path) is not None,
            "keyOrDefault": lambda path, default: self._value(path) or default,
            "ls": lambda prefix: [each for each in self._tree(prefix) if "/" not in each["Key"]],
            "tree": self._tree,
            "safeLs": lambda prefix: _some(prefix, self.functions["ls"](prefix)),
            "safeTree": lambda prefix: _some(prefix, self._tree(prefix)),
            "service": self._service,
            "services": self._services,
        }

    def _ask(self, path: str, datacenter: str, **query: str) -> Any:
        return self._answer(ConsulQuery(path, tuple(pair for pair in (*query.items(), ("dc", datacenter)) if pair[1])))

    def _value(self, text: str) -> str | None:
        path, _, datacenter = text.partition("@")
        found = self._ask(f"/v1/kv/{path.lstrip('/')}", datacenter)
        return _decoded(found[0]) if found else None

    def _key(self, text: str) -> str:
        if (value := self._value(text)) is None:
            raise MissingError(f"Missing: kv.block({text})")
        return value

    def _tree(self, text: str) -> list[dict[str, str]]:
        path, _, datacenter = text.partition("@")
        prefix = f"{path.strip('/')}/".lstrip("/")
        return [
            {"Path": each["Key"], "Key": each["Key"].removeprefix(prefix), "Value": _decoded(each)}
            for each in self._ask(f"/v1/kv/{prefix}", datacenter, recurse="true") or ()
            if not each["Key"].endswith("/")
        ]

    def _service(self, *words: str) -> list[dict[str, Any]]:
        """Take "TAG.NAME@DATACENTER|STATUS,STATUS"; only NAME is required."""
        text, _, statuses = "|".join(words).partition("|")
        text, _, datacenter = text.partition("~")[0].partition("@")
        tag, _, name = text.rpartition(".")
        wanted = {each.strip() for each in (statuses or "passing").split(",")}
        if wrong := wanted - {"any", *_WORST_FIRST}:
            raise TemplateError(f'service has no status "{min(wrong)}"; use any, {", ".join(_WORST_FIRST)}')
        found = map(_instance, self._ask(f"/v1/health/service/{name}", datacenter, tag=tag) or ())
        return sorted(
            (each for each in found if wanted & {"any", each["Status"]}), key=lambda each: (each["Node"], each["ID"])
        )

    def _services(self, text: str = "") -> list[dict[str, Any]]:
        found = self._ask("/v1/catalog/services", text.removeprefix("@"))
        return [{"Name": name, "Tags": sorted(found[name] or ())} for name in sorted(found)]


def _some(prefix: str, pairs: list[dict[str, str]]) -> list[dict[str, str]]:
    if not pairs:
        raise MissingError(f"Missing: kv.list({prefix})")
    return pairs


def _decoded(pair: dict[str, Any]) -> str:
    return base64.b64decode(pair["Value"] or "").decode(errors="surrogateescape")


def _instance(entry: dict[str, Any]) -> dict[str, Any]:
    node, service = entry["Node"], entry["Service"]
    is_in_maintenance = any(
        each["CheckID"].startswith(("_node_maintenance", "_service_maintenance")) for each in entry["Checks"]
    )
    statuses = {each["Status"] for each in entry["Checks"]} | {"maintenance" if is_in_maintenance else "passing"}
    return {
        "Node": node["Node"], "NodeID": node["ID"], "NodeAddress": node["Address"], "NodeMeta": node["Meta"] or {},
        "ID": service["ID"], "Name": service["Service"], "Address": service["Address"] or node["Address"],
        "Port": service.get("Port", 0), "Tags": sorted(service["Tags"] or ()), "ServiceMeta": service["Meta"] or {},
        "Weights": service["Weights"], "Checks": entry["Checks"], "Status": min(statuses, key=_WORST_FIRST.index),
    }  # fmt: skip
