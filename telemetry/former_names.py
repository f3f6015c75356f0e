"""Modules that have moved can still be imported by their former names."""

import sys
from collections.abc import Callable, Mapping, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType
from typing import Any


class _FormerNames(MetaPathFinder, Loader):
    """Answers an import of a former name with the module that it is now."""

    def __init__(self, moved: Mapping[str, str]) -> None:
        self._moved = moved

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return how to load *fullname*, None when it is no former name."""
        del path, target
        return ModuleSpec(fullname, self) if fullname in self._moved else None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return the module as it is called now."""
        module = import_module(self._moved[spec.name])
        spec.loader_state = module.__spec__
        return module

    def exec_module(self, module: ModuleType) -> None:
        """Give the module back what the import of the former name has overwritten."""
        if module.__spec__ is not None:
            module.__spec__ = module.__spec__.loader_state


def keep_importable(package: str, moved: Mapping[str, str]) -> None:
    """Let modules of *package* be imported by former names; *moved* has the present ones, both without the package."""
    sys.meta_path.append(_FormerNames({f"{package}.{old}": f"{package}.{new}" for old, new in moved.items()}))


def attributes_of(module: str) -> Callable[[str], Any]:
    """Return the `__getattr__` of a package that has the name of a former module, which is now *module*."""

    def attribute(name: str) -> Any:
        # `from package import name` asks here before it imports a submodule, which must not load *module*.
        own = f"{module.rpartition('.')[0]}.{name}"
        return import_module(own) if find_spec(own) else getattr(import_module(module), name)

    return attribute
