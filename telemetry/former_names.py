"""Keeps the Python names of earlier releases working. Each use gives a DeprecationWarning.

Each package has one table, `FORMER_NAMES` in `former/__init__.py`. The names in a table leave out the package:

    "old": "new"                        a module moved, or a package with all its modules
    "old:*": "new"                      `old` still exists, perhaps as a package, and its missing names are in `new`
    "old:NAME": "new:OTHER"             one name moved; "new" alone means that it kept its name
    "old:Class.member": "new:function"  a method or property that the class lost
    "old:function(a, b)": "new:other"   `function` lost these parameters, and `other` handles calls with the old signature

A module of another package begins with two dots: "..telemetry.shared.clock". The other entries follow a module that moves, so
a move needs only its own entry. Code that only former names need is in the modules beside the table, and loads on
first use.
"""

import sys
import warnings
from collections.abc import Callable, Mapping, Sequence
from functools import partial, update_wrapper
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, NamedTuple


class _Entry(NamedTuple):
    """One line of a table, with full names of modules. *name* and *new_name* are empty for a whole module."""

    module: str
    name: str
    new_module: str
    new_name: str

    def warn(self, stacklevel: int) -> None:
        """Warn the code that is *stacklevel* calls above."""
        old = f"{self.module}.{self.name}".rstrip(".")
        new = f"{_FINDER.present(self.new_module)}.{self.new_name}".rstrip(".")
        advice = "see docs/operate/python.md for the supported API" if ".former." in new else f"use {new}"
        warnings.warn(f"{old} is deprecated; {advice}", DeprecationWarning, stacklevel=stacklevel + 1)

    def value(self) -> Any:
        """Return the object that the former name refers to."""
        return getattr(import_module(_FINDER.present(self.new_module)), self.new_name)


class _Finder:
    """Imports moved modules by their former names, and adds former attributes to modules as they load."""

    def __init__(self) -> None:
        self._entries: list[_Entry] = []
        self._moves: dict[str, str] = {}
        self._names: dict[str, list[_Entry]] = {}  # keyed by the current module name

    def add(self, entries: list[_Entry]) -> None:
        """Register the table of one package."""
        self._entries += entries
        moves = [each for each in self._entries if not each.name]
        self._moves = {each.module: each.new_module for each in moves}
        for each in moves:  # if the package also moved, the old module name works in the new package too
            parent, _, last = each.module.rpartition(".")
            self._moves.setdefault(f"{self.present(parent)}.{last}", each.new_module)
        self._names = {}
        for each in (each for each in self._entries if each.name):
            self._names.setdefault(self.present(each.module), []).append(each)
        # Classes may have moved to the new module, so register their former members there too.
        for each in (each for each in self._entries if each.name == "*"):
            members = [own for own in self._names[self.present(each.module)] if _is_member(own)]
            self._names.setdefault(self.present(each.new_module), []).extend(members)
        for name in self._names.keys() & sys.modules.keys():
            self.equip(sys.modules[name])

    def present(self, name: str) -> str:
        """Return the current name of the module *name*."""
        parent, dot, last = name.rpartition(".")
        here = f"{self.present(parent)}.{last}" if dot else name
        moved = self._moves.get(name) or self._moves.get(here)
        return self.present(moved) if moved else here

    def find_spec(self, name: str, path: Sequence[str] | None = None, _target: object = None) -> ModuleSpec | None:
        """Return the spec for the module *name*, or None if no table mentions it."""
        if self.present(name) != name:
            return ModuleSpec(name, _Alias())  # type: ignore[arg-type] # importlib.abc would slow every start
        if name not in self._names:
            return None
        spec = PathFinder.find_spec(name, path) or ModuleSpec(name, None)  # some modules hold only former names
        spec.loader = _Equipping(spec.loader)  # type: ignore[assignment] # as above
        return spec

    def equip(self, module: ModuleType) -> None:
        """Give *module* and its classes their former names; idempotent."""
        entries = self._names[module.__name__]
        vars(module)["__getattr__"] = partial(_attribute, module, entries)
        for entry in filter(_is_member, entries):
            path, is_call, parameters = entry.name.rstrip(")").partition("(")
            class_name, _, name = path.rpartition(".")
            if (class_name or name) not in vars(module):  # the class or function is in another module
                continue
            owner = vars(module)[class_name] if class_name else module
            if not is_call:
                setattr(owner, name, _Member(entry))
            elif not hasattr(vars(owner)[name], "former_form"):
                setattr(owner, name, _with_former_form(vars(owner)[name], parameters.replace(",", " ").split(), entry))


class _Alias:
    """Resolves a former name to the current module object, without loading a copy."""

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        _Entry(spec.name, "", spec.name, "").warn(2)
        module = import_module(_FINDER.present(spec.name))
        spec.loader_state = module.__spec__
        return module

    def exec_module(self, module: Any) -> None:
        # Restore the module's real spec, which importing the former name has overwritten.
        module.__spec__ = module.__spec__.loader_state

    def get_code(self, name: str) -> CodeType:
        """Let `python -m` run a module by its former name."""
        run = f"import runpy; runpy.run_module({_FINDER.present(name)!r}, run_name='__main__', alter_sys=True)"
        return compile(run, name, "exec")


class _Equipping:
    """Loads a module with *loader*, then adds its former names. Without a loader, the module starts empty."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: Any) -> None:
        if self._loader is not None:
            module.__loader__ = module.__spec__.loader = self._loader
            self._loader.exec_module(module)
        _FINDER.equip(module)


class _Member:
    """A former method or property of a class."""

    def __init__(self, entry: _Entry) -> None:
        self._entry = entry

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        self._entry.warn(2)
        return self._entry.value().__get__(instance, owner)


def _is_member(entry: _Entry) -> bool:
    """Return whether *entry* changes a class or a function, rather than adding a name to a module."""
    return "." in entry.name or "(" in entry.name


def _attribute(module: ModuleType, entries: list[_Entry], name: str) -> Any:
    """Return the former *name* of *module*."""
    found = [each for each in entries if each.name == name]
    # `from package import name` calls this before it imports a submodule. Load nothing else in that case.
    if not name.startswith("__") and not ("__path__" in vars(module) and find_spec(f"{module.__name__}.{name}")):
        found += [each._replace(name=name, new_name=name) for each in entries if each.name == "*"]
    for entry in found:
        if (value := getattr(import_module(_FINDER.present(entry.new_module)), entry.new_name, entry)) is not entry:
            entry.warn(2)
            return value
    raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}", name=name, obj=module)


def _with_former_form(function: Callable[..., Any], former: list[str], entry: _Entry) -> Callable[..., Any]:
    """Wrap *function* so that calls with the old signature go to the target of *entry*.

    A call has the old signature if it names a *former* parameter, has the wrong number of arguments, or starts with a
    string or number where *function* expects another type.
    """
    from inspect import Parameter, signature  # noqa: PLC0415, slow to import, and few modules need it

    today = signature(function)
    required = [name for name, each in today.parameters.items() if each.default is each.empty]
    placed = [each.annotation for each in today.parameters.values() if each.kind is not each.KEYWORD_ONLY]
    first = int(next(iter(today.parameters)) == "self")

    def either(*args: Any, **kwargs: Any) -> Any:
        fits = len(args) <= len(placed) and kwargs.keys() >= {*required[len(args) :]}
        if fits and len(args) > first and isinstance(args[first], str | int | float):
            fits = placed[first] in type(args[first]).__mro__
        if not fits or not kwargs.keys().isdisjoint(former):
            entry.warn(2)
            return entry.value()(*args, **kwargs)
        return function(*args, **kwargs)

    added = (Parameter(name, Parameter.KEYWORD_ONLY, default=None) for name in former)
    both = today.replace(parameters=[*today.parameters.values(), *added])
    vars(update_wrapper(either, function)).update(__signature__=both, former_form=entry.value)
    return either


_FINDER = _Finder()
sys.meta_path.insert(0, _FINDER)


def keep_importable(package: str, moved: Mapping[str, str]) -> None:
    """Keep the former names of *package* working; *moved* is its table."""
    entries = []
    for old, new in moved.items():
        (module, _, name), (new_module, _, new_name) = old.partition(":"), new.partition(":")
        new_module = new_module.removeprefix("..") if new_module.startswith("..") else f"{package}.{new_module}"
        own_name = name.partition("(")[0].rpartition(".")[2]
        entries.append(_Entry(f"{package}.{module}", name, new_module, new_name or own_name))
    _FINDER.add(entries)
