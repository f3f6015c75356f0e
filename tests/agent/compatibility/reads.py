"""Finds the fields and the query parameters that the agent's code reads."""

import ast
import inspect
import os
import re
import textwrap
from collections import defaultdict
from importlib import import_module

import msgspec
from mypy import build
from mypy.find_sources import create_source_list
from mypy.nodes import MemberExpr
from mypy.options import Options
from mypy.types import Instance, UnionType, get_proper_type

from tests.agent.compatibility.pages import AGENT

_QUERY = re.compile(r"request|request\.query|params")


def parameters_read_by(handler):
    """Return the names that *handler* looks up in a query, itself or through other functions of `agent.http`."""
    names, seen, waiting = set(), set(), [handler]
    while waiting:
        function = waiting.pop()
        if function in seen or not inspect.isfunction(function) or not function.__module__.startswith("agent.http"):
            continue
        seen.add(function)
        scope = function.__globals__ | inspect.getclosurevars(function).nonlocals
        for node in ast.walk(ast.parse(textwrap.dedent(inspect.getsource(function)))):
            names |= _looked_up(node)
            if isinstance(node, ast.Name):
                waiting += filter(inspect.isfunction, [scope.get(node.id)])
    return names


def _looked_up(node):
    """Return the name in `query.get(NAME)`, `helper(query or request, NAME)`, `query[NAME]` or `NAME in query`."""
    match node:
        case (
            ast.Call(func=ast.Attribute(value=query), args=[ast.Constant(name), *_])
            | ast.Call(args=[query, ast.Constant(name), *_])
            | ast.Subscript(value=query, slice=ast.Constant(name))
            | ast.Compare(left=ast.Constant(name), comparators=[query])
        ) if _QUERY.fullmatch(ast.unparse(query)):
            return {name}
    return set()


def fields_read():
    """Return Nomad's names of the fields that are read, by the agent's struct. mypy knows the type of each object."""
    options = Options()
    options.export_types = options.preserve_asts = options.no_site_packages = options.ignore_missing_imports = True
    options.incremental = False
    options.cache_dir = os.devnull
    options.follow_imports = "skip"
    folders = [
        str(path) for path in AGENT.iterdir() if (path / "__init__.py").exists() and path.name not in {"cli", "config"}
    ]
    types = build.build(create_source_list(folders, options), options).types
    attributes = defaultdict(set)
    for node in types:
        if isinstance(node, MemberExpr):
            for info in _classes(types.get(node.expr)):
                attributes[info.module_name, info.name].add(node.name)
    read = {}
    for (module, name), used in attributes.items():
        kind = getattr(import_module(module), name, None) if module.startswith("agent.") else None
        if inspect.isclass(kind) and issubclass(kind, msgspec.Struct):
            names = zip(kind.__struct_fields__, kind.__struct_encode_fields__, strict=True)
            read[kind] = {encoded for field, encoded in names if field in used}
    return read


def unread_fields(read, names, wanted):
    """Return which of *wanted* are not read from the struct that is most like the type with *names*."""

    def distance(struct):
        fields = set(struct.__struct_encode_fields__)
        return len(wanted - fields), len(fields - names), len(wanted - read[struct])

    return wanted - read[min(read, key=distance)]


def _classes(mypy_type):
    mypy_type = get_proper_type(mypy_type)
    if isinstance(mypy_type, UnionType):
        return [info for item in mypy_type.items for info in _classes(item)]
    return mypy_type.type.mro if isinstance(mypy_type, Instance) else []
