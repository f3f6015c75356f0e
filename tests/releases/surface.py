"""What a version of Outrider offers by name. `make release-surface FROM=COMMIT` records it for a release.

This file runs on the code of any release, so it imports the product by the names of the first one.

A release with `outrider.api` supports only the Python names of that module. Its record also has `details` and `builds`.
"""

import ast
import dataclasses
import inspect
import json
import os
import re
import subprocess
import sys
import tempfile
import warnings
from contextlib import chdir, suppress
from enum import Enum
from functools import cache
from importlib import import_module
from itertools import product
from pathlib import Path
from unittest.mock import patch

import click
import msgspec
import yaml

PACKAGES = ("agent", "alert_rules", "compose", "dashboards", "telemetry")
SCRIPTS = ("compose.production.bootstrap",)
"""Importing them would run them."""

SERVERS = {
    "exporter": "telemetry.exporter",
    "discovery": "telemetry.scrape.endpoint",
    "receiver": "compose.receiver",
    "serve": "compose.serve.server",
}
LEAST_SETTINGS = {"cluster": "production", "servers": [{"name": "nomad-1", "address": "10.0.0.11:4646"}]}
THEIRS = "route:\n  receiver: theirs\nreceivers:\n  - name: theirs\n"
THEIR_PROMETHEUS = "scrape_configs: []\n"
BACKENDS = (
    "scrape_interval: 1m",
    "backend: {remote_write: true}",
    "backend: victoriametrics",
    "backend: mimir",
    "backend: grafana",
)
MORE_EXAMPLES = ("backend: {form: portable}",)
"""For the choices that the loader reads only if they are given."""
API = "compose/entry/outrider/api.py"
OPAQUE = {"Settings": ["cluster"], "SettingsError": []}
"""The classes of `outrider.api` that no script constructs, with the attributes that docs/operate/python.md lists."""

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


def python_names(root):
    """Return the public names that each module below *root* defines, with the parameters of what can be called."""
    found = {}
    for path in sorted(path for package in PACKAGES for path in (root / package).rglob("*.py")):
        name = ".".join(path.relative_to(root).with_suffix("").parts).removesuffix(".__init__")
        if "._" not in name and name not in SCRIPTS:
            found[name] = list(_defined(ast.parse(path.read_text()).body, import_module(name)))
    return found


def api_names():
    """Return the names of docs/operate/python.md, in the form of `python_names`."""
    from outrider import api

    called = [name + _parameters(getattr(api, name)) for name in api.__all__ if name not in OPAQUE]
    attributes = [f"{name}.{each}" for name, listed in OPAQUE.items() for each in listed]
    return {"outrider.api": sorted([*called, *OPAQUE, *attributes])}


def _defined(body, owner, prefix=""):
    for node in body:
        for name in (each for each in _names_of(node) if not each.startswith("_")):
            value = inspect.getattr_static(owner, name, None)
            if isinstance(node, ast.ClassDef):
                is_made = dataclasses.is_dataclass(value) or issubclass(value, msgspec.Struct)
                has_init = any(getattr(each, "name", "") == "__init__" for each in node.body)
                yield (
                    prefix
                    + name
                    + (_parameters(value) if is_made or (has_init and not issubclass(value, Enum)) else "")
                )
                yield from _defined(node.body, value, f"{prefix}{name}.")
            elif isinstance(node, _FUNCTIONS) and inspect.isroutine(value) and callable(getattr(owner, name)):
                yield prefix + name + _parameters(getattr(owner, name))
            elif not (prefix and isinstance(node, ast.AnnAssign)):  # a field is a parameter of its class
                yield prefix + name


def _names_of(node):
    match node:
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
            return [node.name]
        case ast.Assign():
            return [each.id for target in node.targets for each in ast.walk(target) if _is_assigned(each)]
        case ast.AnnAssign(target=ast.Name(id=name)) if node.value is not None:
            return [name]
    return []


def _is_assigned(node):
    return isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)


def _parameters(function):
    """Return the signature without annotations and defaults, such as `(a,b=,*,c)`."""
    bare = [
        each.replace(annotation=each.empty, default=each.empty if each.default is each.empty else 0)
        for each in inspect.signature(function).parameters.values()
    ]
    return str(inspect.Signature(bare)).replace("=0", "=").replace(" ", "")


@cache
def commands():
    """Return each command with its flags, their environment variables, and the words that a flag accepts."""
    from agent.cli import SHORTHANDS
    from compose.cli import outrider

    def below(command, name, more=()):
        options = [each for each in command.params if isinstance(each, click.Option)]
        flags = [flag for each in options for flag in (*each.opts, *each.secondary_opts)]
        words = [
            f"{flag}={word}" for each in options for flag in each.opts for word in getattr(each.type, "choices", ())
        ]
        yield name, sorted({*flags, *words, *(f"${each.envvar}" for each in options if each.envvar)})
        context = click.Context(command)
        for word in (*command.list_commands(context), *more) if isinstance(command, click.Group) else ():
            yield from below(command.get_command(context, word), f"{name} {word}")

    return dict(below(outrider, "outrider", SHORTHANDS))


@cache
def _read_from(text):
    """Load *text* as outrider.yaml. Return the keys that the loader looked for, and `key=word` for each choice."""
    from compose.yaml_reader import Section

    from compose.settings import parse_settings

    keys, words = set(), set()

    def noting(method):
        def noted(section, name, *more, **named):
            keys.add(key := re.sub(r"\[\d+\]", "[]", section.field(name)))
            words.update(f"{key}={word}" for choices in more[:1] for word in choices)
            return method(section, name, *more, **named)

        return noted

    with patch.multiple(Section, **{name: noting(getattr(Section, name)) for name in ("has", "choice", "choices")}):
        parse_settings(text)
    return keys, words


def keys_read_from(text):
    """Load *text* as outrider.yaml, and return every key that the loader looked for, given or not."""
    return _read_from(text)[0]


def settings_files(root):
    """Return as few of the release's own examples of outrider.yaml as reach all the keys that its examples reach."""
    pages = sorted(path for folder in (*PACKAGES, "docs") for path in (root / folder).rglob("*.md"))
    blocks = [block for page in pages for block in re.findall(r"```yaml\n(.*?)```", page.read_text(), re.DOTALL)]
    blocks += [path.read_text() for path in sorted(root.glob("compose/**/outrider.yaml"))]
    loaded = _loaded(blocks)
    if (root / API).exists():  # also the sections that no example fills, and the words of each choice
        empty = [_with_empty(key) for key in sorted(set().union(*loaded.values())) if "[]" not in key]
        loaded = {text: set().union(*_read_from(text)) for text in loaded | _loaded([*empty, *MORE_EXAMPLES])}
    chosen, missing = [], set().union(*loaded.values())
    while missing:
        chosen.append(max(loaded, key=lambda text: len(loaded[text] & missing)))
        missing -= loaded[chosen[-1]]
    return chosen


def _loaded(blocks):
    """Return each outrider.yaml that can be made of one of *blocks*, with the keys that it reaches."""
    loaded = {}
    for block, base in product(blocks, ({}, {"cluster": "production"}, LEAST_SETTINGS)):
        with suppress(ValueError, TypeError, yaml.YAMLError):  # it is another program's file, or needs another base
            text = _one_line(base | yaml.safe_load(block))
            loaded[text] = keys_read_from(text)
    return loaded


def _one_line(value):
    return yaml.safe_dump(value, default_flow_style=True, width=10**6, sort_keys=False)


def _with_empty(key):
    """Return `{a: {b: {}}}` for the key `a.b`."""
    return "".join(f"{{{name}: " for name in key.split(".")) + "{}" + "}" * len(key.split("."))


def settings(files):
    """Return the keys of outrider.yaml that *files* reach, the numbers of the alerts, and the agent's keys."""
    from alert_rules.rules import SPECS

    from agent.config.schema_agent import AGENT

    def working(block, prefix):
        for entry in (each for each in block.entries if each.state.name == "WORKING"):
            yield prefix + entry.name
            yield from working(entry, f"{prefix}{entry.name}.") if hasattr(entry, "entries") else ()

    return {
        "outrider.yaml": sorted(set().union(*map(keys_read_from, files))),
        "rules": [f"{spec.alert}.{number.name}" for spec in SPECS for number in spec.numbers],
        "agent": list(working(AGENT, "")),
    }


@cache
def routes():
    """Return the methods and paths of the agent, and the paths that the handler of each other server names."""
    from agent.http.server import ROUTES

    def paths(pattern):
        parts = [re.fullmatch(r"\{\w+:([\w|-]+)\}|(\{.*\})|(.*)", part).groups() for part in pattern.split("/")]
        words = [choice.split("|") if choice else ["*" if free else word] for choice, free, word in parts]
        return map("/".join, product(*words))

    # One handler for writing and deleting only refuses.
    served = [
        (verb, each.path)
        for each in ROUTES
        for verb, handler in each.handlers.items()
        if not each.handlers.get("PUT") is handler is each.handlers.get("DELETE")
    ]
    found = {"agent": sorted({f"{verb} {path}" for verb, pattern in served for path in paths(pattern)})}
    for server, module in SERVERS.items():
        with suppress(ModuleNotFoundError):  # a later release brought it
            texts = {node.value for node in _in_handlers(module) if isinstance(node, ast.Constant)}
            found[server] = _paths_among(texts)
    return found


def _in_handlers(module):
    tree = ast.parse(inspect.getsource(import_module(module)))
    handlers = [node for node in ast.walk(tree) if getattr(node, "name", "") in {"do_GET", "do_POST", "respond"}]
    return [node for each in handlers for node in ast.walk(each)]


def _paths_among(values):
    return sorted({each for each in values if isinstance(each, str) and re.fullmatch(r"/[\w/]+", each)})


def details(files):
    """Return the words that the keys of outrider.yaml accept, and each server's paths, also those in constants."""
    found = {"outrider.yaml": sorted(set().union(*(_read_from(text)[1] for text in files)))}
    for server, module in SERVERS.items():
        names = vars(import_module(module))
        constants = [names.get(node.id) for node in _in_handlers(module) if isinstance(node, ast.Name)]
        found[server] = _paths_among([*routes()[server], *constants])
    return found


def metrics():
    """Return each metric of the catalogue with its labels."""
    from telemetry.catalogue import CATALOGUE

    return {metric.name: sorted(metric.labels) for metric in CATALOGUE}


@cache
def generated(text):
    """Return the paths, rules, alerts and dashboards that the outrider.yaml *text* gives."""
    from compose.generate import artefacts

    from compose.settings import parse_settings

    files = artefacts(parse_settings(text))
    groups = [group for name in files if name.startswith("rules/") for group in yaml.safe_load(files[name])["groups"]]
    rules = [rule for group in groups for rule in group["rules"]]
    boards = [json.loads(files[name]) for name in files if name.startswith("dashboards/")]
    return {
        "generated": {"paths": sorted(files)},
        "rules": {kind: sorted({rule[kind] for rule in rules if kind in rule}) for kind in ("alert", "record")},
        "dashboards": {board["uid"]: _linkable(board) for board in boards},
    }


def builds(text):
    """Return what the outrider.yaml *text* gives on each other back end, with merges, and through `outrider.api`."""
    found = {}
    for backend in BACKENDS:
        built = generated(_one_line(yaml.safe_load(text) | yaml.safe_load(backend)))
        found |= {f"{backend}, {owner}": names for owner, names in (built["generated"] | built["rules"]).items()}
    return found | {"merges and outrider.api, paths": _more_paths(text)}


def _more_paths(text):
    from click.testing import CliRunner
    from outrider import api

    from compose.cli import outrider

    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        for name, content in {"outrider.yaml": text, "a.yml": THEIRS, "p.yml": THEIR_PROMETHEUS}.items():
            Path(name).write_text(content)
        said = CliRunner().invoke(outrider, "build -o out --merge-alertmanager a.yml --merge-prometheus p.yml")
        assert 0 == said.exit_code, said.output
        api.build(api.load_settings("outrider.yaml"), "out")
        paths = {str(path.relative_to("out")) for path in Path("out").rglob("*") if path.is_file()}
    return sorted(paths - {*generated(text)["generated"]["paths"]})


def _linkable(board):
    panels = [panel for each in board["panels"] for panel in (each["panels"] if each["type"] == "row" else [each])]
    variables = board["templating"]["list"]
    return [*(f"viewPanel={panel['id']}" for panel in panels), *(f"var-{each['name']}" for each in variables)]


@cache
def merged(text, theirs):
    """Return the alertmanager.yml *theirs* after a merge with the outrider.yaml *text*."""
    from compose.generate import MERGED_FILE, merged_alertmanager

    from compose.settings import parse_settings

    with tempfile.TemporaryDirectory() as folder:
        (file := Path(folder, "alertmanager.yml")).write_text(theirs)
        return merged_alertmanager(parse_settings(text), file)[MERGED_FILE]


def written(text):
    """Return the files that the commands write and read again later."""
    from compose.local_config import remember
    from compose.local_settings import LocalSettings

    with tempfile.TemporaryDirectory() as folder:
        remember(LocalSettings(directory=Path(folder), servers=5))
        return {"cluster.json": Path(folder, "cluster.json").read_text(), "alertmanager.yml": merged(text, THEIRS)}


def surface(inputs):
    """Return everything but the Python names, as lists of names by kind and owner. *inputs* are a release's settings."""
    return {
        "commands": commands(),
        "settings": settings(inputs["settings"]),
        "routes": routes(),
        "metrics": metrics(),
        **generated(inputs["build"][0]),
    }


def record(root):
    """Return the JSON of the release in *root*, whose packages must come first on the path: one line for each owner."""
    has_api, text = (root / API).exists(), (root / "compose/outrider.yaml").read_text()
    if has_api:  # only this discovery writes targets/
        text = _one_line(yaml.safe_load(text) | {"discovery": "file"})
    inputs = {"settings": settings_files(root), "build": [text]}
    python = api_names() if has_api else python_names(root)
    kinds = {"inputs": inputs, "written": written(text), "python": python, **surface(inputs)}
    if has_api:
        kinds |= {"details": details(inputs["settings"]), "builds": builds(text)}
    lines = {
        kind: ",\n".join(f"  {json.dumps(owner)}: {json.dumps(names)}" for owner, names in owners.items())
        for kind, owners in kinds.items()
    }
    return "{\n" + ",\n".join(f' "{kind}": {{\n{text}\n }}' for kind, text in lines.items()) + "\n}\n"


def main(commit):
    """Write the surface of *commit* beside this file, from a process that runs the code of that commit."""
    from tests.unpacking import check_out

    with tempfile.TemporaryDirectory() as folder:
        check_out(commit, Path(folder))
        command = [sys.executable, "-P", __file__, "--in", folder]
        path = f"{folder}:{Path(folder, API).parents[1]}"
        text = subprocess.check_output(command, env=os.environ | {"PYTHONPATH": path}, text=True)
    Path(__file__).with_name(f"{commit}.json").write_text(text)


if __name__ == "__main__":
    warnings.simplefilter("ignore", DeprecationWarning)
    match sys.argv[1:]:
        case ["--in", folder]:
            # The finder of `pip install -e` would supply today's modules where the release has none.
            sys.meta_path[:] = [each for each in sys.meta_path if not each.__module__.startswith("__editable__")]
            sys.stdout.write(record(Path(folder)))
        case [commit]:
            main(commit)
        case _:
            sys.exit("usage: python -m tests.releases.surface COMMIT")
