"""The functions with which templates read Vault's secrets. Source: consul-template's reference."""

from collections.abc import Callable
from typing import Any
from urllib.parse import parse_qsl

from agent.client.template.parser import MissingError, TemplateError
from agent.model.base import nomad_name
from agent.vault.query import VaultQuery


class VaultFunctions:
    """*answer* returns Vault's last answer, or raises MissingError."""

    def __init__(self, answer: Callable[[VaultQuery], Any]) -> None:
        self._answer = answer

    @property
    def functions(self) -> dict[str, Callable[..., Any]]:
        return {"secret": self._secret, "secrets": self._secrets}

    def _secret(self, text: str, *pairs: str) -> dict[str, Any]:
        """Read the path *text*; with KEY=VALUE *pairs*, write them there and return the answer."""
        path, _, query = text.strip().partition("?")
        if any("=" not in each for each in pairs if each.strip()):
            raise TemplateError('each argument after the path must be "KEY=VALUE"')
        data = tuple(
            (key.strip(), value.strip()) for key, _, value in (each.partition("=") for each in pairs if each.strip())
        )
        question = VaultQuery("write" if pairs else "read", path.strip("/"), data, tuple(parse_qsl(query)))
        found = _named(self._answer(question))
        if found["Auth"] is None and found["Data"] is None and not pairs:
            raise MissingError(f"Missing: {question}")
        return found | {"Data": found["Data"] or {}, "Auth": found["Auth"] and _named(found["Auth"])}

    def _secrets(self, path: str) -> list[str]:
        return sorted((self._answer(VaultQuery("list", path.strip().strip("/")))["data"] or {}).get("keys") or ())


def _named(fields: dict[str, Any]) -> dict[str, Any]:
    return {nomad_name(name): value for name, value in fields.items()}
