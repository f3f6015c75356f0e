"""Keeps the templates of one task current, and carries out their `change_mode`."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Sequence

from agent.client import commands
from agent.client.drivers.base import Command
from agent.client.task_runner import Event, Kill, Note, Notify, Restart
from agent.client.template.files import TemplateFiles
from agent.client.template.parser import TemplateError
from agent.errors import OutriderError
from agent.model.blocks import ChangeScript, Template
from agent.model.job import SECOND_NS


class TemplateWatcher:
    """Notifies its task of changes through *post*. `ready` is set once all files are written."""

    def __init__(
        self,
        files: TemplateFiles,
        post: Callable[[Event], None],
        command: Callable[[Sequence[str]], Awaitable[Command]],
        rng: random.Random,
    ) -> None:
        self.ready = asyncio.Event()
        self._files = files
        self._post = post
        self._command = command
        self._rng = rng

    async def run(self, *, task_runs: bool) -> None:
        """Write and watch until cancelled, or until a template fails its task."""
        is_inherited = task_runs
        try:
            while True:
                try:
                    changed = await self._files.write(lambda text: self._post(Note("Template", text)))
                    is_inherited = False
                except TemplateError as error:
                    # The agent that wrote the files may have had other limits. An upgrade must not stop the task.
                    if not is_inherited:
                        raise
                    if not self.ready.is_set():
                        self._post(Note("Template", f"Template failed, and the task keeps its old files: {error}"))
                    changed = []
                self.ready.set()
                if task_runs:
                    await self._act([each for each in changed if each.change_mode != "noop"])
                task_runs = True
                await self._files.wait_for_news()
        except (OSError, ValueError) as error:
            self._post(Kill("Killing", f"Template failed: {error}", fails=True))
        finally:
            self._files.close()

    async def _act(self, changed: list[Template]) -> None:
        await asyncio.sleep(self._rng.random() * max((each.splay for each in changed), default=0) / SECOND_NS)
        if any(each.change_mode == "restart" for each in changed):
            self._post(Restart("Template with change_mode restart re-rendered"))
            return
        for name in sorted({each.change_signal.upper() for each in changed if each.change_mode == "signal"}):
            self._post(Notify(name, "Template re-rendered"))
        for each in changed:
            if each.change_mode == "script" and each.change_script is not None:
                await self._run_script(each.change_script)

    async def _run_script(self, script: ChangeScript) -> None:
        try:
            words, options = await self._command([script.command, *(script.args or ())])
            async with asyncio.timeout(script.timeout / SECOND_NS):
                await commands.run(*words, **options)
        except OutriderError:
            return  # The task does not run, and reads the new file when it starts.
        except OSError as error:
            self._post(
                Note("Task hook failed", f"Template failed to run script {script.command}: {str(error) or 'timed out'}")
            )
            if script.fail_on_error:
                self._post(Kill("Killing", "Template script failed, task is being killed", fails=True))
        else:
            self._post(Note("Task hook message", f"Template successfully ran script {script.command}"))
