"""A template's Vault query. This is a separate module so that the renderer need not import an HTTP client."""

import msgspec


class VaultQuery(msgspec.Struct, frozen=True, tag=True):
    """`verb` is "read", "list" or "write"."""

    verb: str
    path: str
    data: tuple[tuple[str, str], ...] = ()
    query: tuple[tuple[str, str], ...] = ()

    def __str__(self) -> str:
        return f"vault.{self.verb}({self.path})"
