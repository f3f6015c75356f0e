"""A job's blocks were dicts in release 0.1.0. These are the methods that read a dict."""

from collections.abc import Callable
from typing import Any

from agent.model.blocks import Block


def _of_data(name: str) -> Callable[..., Any]:
    """Return a method that calls the method *name* of the block's plain data."""

    def method(self: Block, *args: Any) -> Any:
        return getattr(self.plain(), name)(*args)

    return method


block_contains = _of_data("__contains__")
block_getitem = _of_data("__getitem__")
block_iter = _of_data("__iter__")
block_len = _of_data("__len__")
block_or = _of_data("__or__")
block_reversed = _of_data("__reversed__")
block_ror = _of_data("__ror__")
block_copy = _of_data("copy")
block_get = _of_data("get")
block_items = _of_data("items")
block_keys = _of_data("keys")
block_values = _of_data("values")
