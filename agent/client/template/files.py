"""Writes the templates of a task, and writes them again when their data changes."""

import asyncio
import hashlib
import io
from collections.abc import Callable

from agent.client.environment import Words
from agent.client.task_files import TaskFiles
from agent.client.template.answers import Known
from agent.client.template.env_file import read_env
from agent.client.template.orders import Order, Place, Result
from agent.client.template.parser import TemplateError
from agent.client.template.renderers import Renderers
from agent.client.template.sources import Sources
from agent.client.template.values import SIZE_MAX
from agent.model.blocks import Template

__all__ = ["TemplateFiles", "read_env"]


class TemplateFiles:
    """The templates of one task. Its methods raise ValueError and OSError."""

    def __init__(
        self,
        templates: list[Template],
        files: TaskFiles,
        words: Words,
        sources: Sources,
        renderers: Renderers | None = None,
    ) -> None:
        self._templates = templates
        self._files = files
        self._place = Place.of(files, words)
        self._sources = sources
        self._renderers = renderers or Renderers()
        self._digests: dict[int, bytes] = {}

    async def write(self, on_missing: Callable[[str], None]) -> list[Template]:
        """Wait until every template has its data, and write them; return those whose `change_mode` applies."""
        last_missing = ""
        due = await asyncio.to_thread(self._due)
        while True:
            self._sources.changed.clear()
            result = await self._run([self._templates[number] for number in due], self._sources.known())
            self._sources.follow(result.used)
            if result.error:
                raise TemplateError(result.error)
            if result.missing is None:
                return await asyncio.to_thread(self._store, dict(zip(due, result.texts, strict=True)))
            if result.missing not in {"", last_missing}:
                on_missing(last_missing := result.missing)
            await self._sources.changed.wait()

    async def environment(self) -> dict[str, str]:
        """Return the variables in the files of the templates with `env = true`."""
        result = await self._run([each for each in self._templates if each.envvars], None)
        if result.error:
            raise TemplateError(result.error)
        return result.env

    async def wait_for_news(self) -> None:
        """Wait until any data that a template has read changes."""
        await self._sources.changed.wait()

    def close(self) -> None:
        """Stop watching."""
        self._sources.close()

    async def _run(self, templates: list[Template], known: Known | None) -> Result:
        order = Order(self._sources.limits, self._place, templates, known)
        return await self._renderers.run(self._sources.job, order) if templates else Result()

    def _due(self) -> list[int]:
        return [number for number, each in enumerate(self._templates) if not each.once or self._before(number) is None]

    def _store(self, texts: dict[int, bytes]) -> list[Template]:
        changed = []
        for number, text in texts.items():
            each, digest = self._templates[number], hashlib.sha256(text).digest()
            if digest != self._before(number):
                self._files.write(each.dest_path, io.BytesIO(text), int(each.perms, 8), (each.uid, each.gid))
                changed.append(each)
            self._digests[number] = digest
        return changed

    def _before(self, number: int) -> bytes | None:
        """Return the digest of the last rendered text. After an agent restart, read the text from the file."""
        if number in self._digests:
            return self._digests[number]
        try:
            return hashlib.sha256(self._files.read(self._templates[number].dest_path, SIZE_MAX)).digest()
        except FileNotFoundError:
            return None
