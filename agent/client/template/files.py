"""Writes the templates of a task, and writes them again when their data changes."""

import asyncio
import io
import json
import re
from collections.abc import Callable
from typing import Any

from agent.client.environment import Words
from agent.client.task_files import TaskFiles
from agent.client.template.functions import SIZE_MAX
from agent.client.template.parser import MissingError, Parser, TemplateError
from agent.client.template.render import render
from agent.client.template.sources import Sources
from agent.model.blocks import Template

_ASSIGNMENT = re.compile(r"(?:export\s+)?([A-Za-z_][\w./-]*)\s*=\s*(.*)")
_PIECE = re.compile(r"""("(?:[^"\\]|\\.)*")|'([^']*)'|([^"'#]+)|(#.*)|(["'])""")


class TemplateFiles:
    """The templates of one task. Its methods raise ValueError and OSError."""

    def __init__(self, templates: list[Template], files: TaskFiles, words: Words, sources: Sources) -> None:
        self._templates = templates
        self._files = files
        self._sources = sources
        self._rendered: dict[int, bytes] = {}
        self._functions: dict[str, Callable[..., Any]] = sources.functions | {
            "env": lambda name: words.lookup(name, ""),
            "envOrDefault": words.lookup,
            "file": self._read,
        }

    async def write(self, on_missing: Callable[[str], None]) -> list[Template]:
        """Wait until every template has its data, and write them; return those whose text has changed."""
        said = ""
        while True:
            self._sources.changed.clear()
            texts, missing = await asyncio.to_thread(self._render)
            self._sources.follow()
            if missing is None:
                return await asyncio.to_thread(self._store, texts)
            if missing not in {"", said}:
                on_missing(said := missing)
            await self._sources.changed.wait()

    async def wait_for_news(self) -> None:
        """Return once data has changed that a template has read."""
        await self._sources.changed.wait()

    def close(self) -> None:
        """Stop watching."""
        self._sources.close()

    def _render(self) -> tuple[dict[int, bytes], str | None]:
        texts, missing = {}, None
        for number, each in enumerate(self._templates):
            if each.once and self._before(number) is not None:
                continue
            try:
                parsed = Parser(each.embedded_tmpl or self._read(each.source_path), each.left_delim, each.right_delim)
                texts[number] = render(parsed, self._functions, strict=each.err_missing_key).encode(
                    errors="surrogateescape"
                )
            except MissingError as error:
                missing = missing or str(error)
            except TemplateError as error:
                raise TemplateError(f"{each.dest_path}: {error}") from None
        return texts, missing

    def _store(self, texts: dict[int, bytes]) -> list[Template]:
        changed = []
        for number, text in texts.items():
            each = self._templates[number]
            if text != self._before(number):
                self._files.write(each.dest_path, io.BytesIO(text), int(each.perms, 8), (each.uid, each.gid))
                changed.append(each)
            self._rendered[number] = text
        return changed

    def _before(self, number: int) -> bytes | None:
        """Return the last text; after a restart of the agent, the file has it."""
        if number in self._rendered:
            return self._rendered[number]
        try:
            return self._files.read(self._templates[number].dest_path, SIZE_MAX)
        except FileNotFoundError:
            return None

    def _read(self, path: str) -> str:
        return self._files.read(path, SIZE_MAX).decode(errors="surrogateescape")


def read_env(text: str, name: str) -> dict[str, str]:
    """Return the variables in the file *name* of a template with `env = true`; raises ValueError without their values."""
    found = {}
    for number, line in enumerate(map(str.strip, text.removeprefix("\ufeff").split("\n")), start=1):
        if line and not line.startswith("#"):
            try:
                key, value = _assignment(line)
            except ValueError:
                raise ValueError(
                    f"{name}, line {number}: expected NAME=value with closed quotes; toJSON quotes any value"
                ) from None
            found[key] = value
    return found


def _assignment(line: str) -> tuple[str, str]:
    matched = _ASSIGNMENT.fullmatch(line)
    pieces = [piece for piece in _PIECE.findall(matched[2]) if not piece[3]] if matched else []
    if matched is None or any(piece[4] for piece in pieces):
        raise ValueError
    texts = [json.loads(double, strict=False) if double else single + bare for double, single, bare, _, _ in pieces]
    if pieces and pieces[-1][2]:
        texts[-1] = texts[-1].rstrip()
    return matched[1], "".join(texts)
