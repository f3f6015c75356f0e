"""The render request for one task's templates, and its result. Only the `renderer` process executes it."""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from agent.client.alloc_dir import AllocDir
from agent.client.environment import Words
from agent.client.task_files import TaskFiles
from agent.client.template.answers import Answers, Known, Question
from agent.client.template.env_file import read_env
from agent.client.template.parser import MissingError, Parser, TemplateError
from agent.client.template.render import render
from agent.client.template.timestamp import timestamp
from agent.client.template.values import SIZE_MAX
from agent.config.schema import TemplateLimits
from agent.model.blocks import Template
from agent.model.node import Node
from telemetry.shared.clock import SystemClock

VARIABLES_MAX = 10_000
"""The maximum number of variables from one task's templates. The client's event loop handles each of them."""
MESSAGE_MAX = 1000
"""The maximum length of an error message. The message becomes a task event, and may quote the template."""


class Place(msgspec.Struct, frozen=True):
    """A task's directory and environment. Values are bytes, because those from the host need not be UTF-8."""

    root: bytes
    task: str
    isolated: bool
    env: dict[str, bytes]
    node: Node
    region: str

    @classmethod
    def of(cls, files: TaskFiles, words: Words) -> Place:
        """Return the place that *files* and *words* describe."""
        env = {name: _encoded(value) for name, value in words.env.items()}
        return cls(os.fsencode(files.directory.root), files.task, files.isolated, env, words.node, words.region)

    def words(self) -> Words:
        """Return the environment."""
        return Words({name: _decoded(value) for name, value in self.env.items()}, self.node, self.region)


class Order(msgspec.Struct, frozen=True):
    """A request to render `templates` from the `known` data or, without data, to read the variables in their files."""

    limits: TemplateLimits
    place: Place
    templates: list[Template]
    known: Known | None = None


class Result(msgspec.Struct, frozen=True):
    """`texts` are complete if there is no `error` and `missing` is None. `used` has the queries to watch."""

    texts: list[bytes] = []
    env: dict[str, str] = {}
    used: list[Question] = []
    missing: str | None = None
    error: str = ""


def carry_out(order: Order, on_begin: Callable[[int], None]) -> Result:
    """Return the result of *order*; *on_begin* gets each template's index before that template is processed."""
    place = order.place
    words = place.words()
    files = TaskFiles(AllocDir(Path(os.fsdecode(place.root))), place.task, words.fill, isolated=place.isolated)
    answers = None if order.known is None else Answers(order.known)
    try:
        if answers is None:
            return _environment(order, files, on_begin)
        return _texts(order, files, words, answers, on_begin)
    except (OSError, ValueError) as error:
        return Result(used=answers.used if answers else [], error=message(error))


def message(problem: object) -> str:
    """Return *problem* as a short and valid text."""
    text = str(problem)
    return text[:MESSAGE_MAX].encode(errors="replace").decode() + "…" * (len(text) > MESSAGE_MAX)


def _text(template: Template, files: TaskFiles, words: Words, answers: Answers) -> bytes:
    def read(path: str) -> str:
        return _decoded(files.read(path, SIZE_MAX))

    def required(name: str) -> str:
        if not (value := words.lookup(name, "")):
            raise TemplateError(f"{name} is empty; set it in the task's env block")
        return value

    functions: dict[str, Callable[..., Any]] = {
        **answers.functions,
        "env": lambda name: words.lookup(name, ""),
        "envOrDefault": words.lookup,
        "mustEnv": required,
        "timestamp": partial(timestamp, SystemClock().wall()),
        "file": read,
    }
    parsed = Parser(template.embedded_tmpl or read(template.source_path), template.left_delim, template.right_delim)
    return _encoded(render(parsed, functions, strict=template.err_missing_key))


def _texts(order: Order, files: TaskFiles, words: Words, answers: Answers, on_begin: Callable[[int], None]) -> Result:
    texts, size, missing = [], 0, None
    for number, each in enumerate(order.templates):
        on_begin(number)
        try:
            texts.append(_text(each, files, words, answers))
            size += len(texts[-1])
        except MissingError as error:
            missing = missing or message(error)
        except TemplateError as error:
            raise TemplateError(f"{each.dest_path}: {error}") from None
        if size > order.limits.data_bytes_max:
            raise TemplateError(
                f"{each.dest_path}: the templates write more than {order.limits.data_bytes_max >> 20} MiB together; "
                "write less, or raise client.template.max_render_memory"
            )
    return Result(texts if missing is None else [], used=answers.used, missing=missing)


def _environment(order: Order, files: TaskFiles, on_begin: Callable[[int], None]) -> Result:
    env: dict[str, str] = {}
    for number, each in enumerate(order.templates):
        on_begin(number)
        env |= read_env(files.read(each.dest_path, SIZE_MAX).decode(errors="replace"), each.dest_path)
        if len(env) > VARIABLES_MAX or sum(len(name) + len(value) for name, value in env.items()) > SIZE_MAX:
            raise TemplateError(
                f"{each.dest_path}: templates may set {VARIABLES_MAX} variables with {SIZE_MAX} characters in all; "
                "let the task read the rest from a file"
            )
    return Result(env=env)


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogateescape")


def _decoded(data: bytes) -> str:
    return data.decode(errors="surrogateescape")
