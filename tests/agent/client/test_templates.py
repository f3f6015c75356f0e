"""Templates in their own processes: limits, turns, and what a task learns. `tests.hostile.templates` has more."""

import asyncio
import random

import pytest

from agent.client.alloc_dir import AllocDir
from agent.client.environment import Words
from agent.client.task_files import TaskFiles
from agent.client.task_runner import Kill, Note
from agent.client.template import renderers as pool
from agent.client.template.files import TemplateFiles, read_env
from agent.client.template.parser import MissingError, Parser, TemplateError
from agent.client.template.render import render
from agent.client.template.sources import Sources
from agent.client.template.turns import Turns
from agent.client.template.watcher import TemplateWatcher
from agent.config.schema import TemplateLimits
from agent.model.blocks import Template
from agent.model.node import Node
from tests.hostile.templates import CASES, SPIN


@pytest.fixture
def files_of(tmp_path):
    """Return a function that gives the templates with some texts; all share their processes."""
    directory, renderers = AllocDir(tmp_path), pool.Renderers()
    directory.local("t").mkdir(parents=True)

    def make(*texts, seconds=60.0):
        templates = [Template(dest_path=f"local/{n}", embedded_tmpl=text, envvars=True) for n, text in enumerate(texts)]
        sources = Sources(None, "global", "default", limits=TemplateLimits(seconds))
        words = Words({"HOME": "/\udcff"}, Node(id="n"), "global")
        return TemplateFiles(templates, TaskFiles(directory, "t"), words, sources, renderers)

    return make


@pytest.mark.slow
async def test_a_template_past_a_limit_fails_alone(files_of, tmp_path):
    """The error names the template and the limit, and the next template renders."""
    with pytest.raises(TemplateError, match=r"^local/1: .* more than 0.1 s of CPU time"):
        await files_of("fine", SPIN, seconds=0.1).write(print)
    for name in ("many-arguments", "many-files", "long-name", "lookahead"):
        texts, words = CASES[name]
        with pytest.raises(TemplateError, match=words):
            await files_of(*([texts] if isinstance(texts, str) else texts)).write(print)
    files = files_of("A=" + CASES["backtracking"][0] + '\n# {{ env "HOME" }}')

    await files.write(print)

    assert b"A=false\n# /\xff" == (tmp_path / "t/local/0").read_bytes()
    assert {"A": "false"} == await files.environment()


@pytest.mark.slow
async def test_a_killed_or_abandoned_process_is_replaced(files_of, monkeypatch):
    """Neither fails the next template, and nobody waits for the work of a task that was stopped."""
    processes, exchange, began = [], pool._exchange, asyncio.Event()

    async def noted(process, *request):
        processes.append(process)
        began.set()
        await exchange(process, *request)

    monkeypatch.setattr(pool, "_exchange", noted)
    monkeypatch.setattr(pool, "RETRY_SECONDS", 0)
    spinning = asyncio.create_task(files_of(SPIN, seconds=3600).write(print))
    await began.wait()
    spinning.cancel()
    await processes[0].wait()
    await files_of("a").write(print)
    processes[-1].kill()

    assert await files_of("b").write(print)


@pytest.mark.slow
async def test_an_upgrade_does_not_stop_a_task_whose_template_is_refused(files_of):
    """A task that already runs keeps its files and gets an event; a new task fails."""
    for task_runs, kind in ((True, Note), (False, Kill)):
        events = asyncio.Queue()
        watcher = TemplateWatcher(files_of(CASES["lookahead"][0]), events.put_nowait, None, random.Random(1))
        running = asyncio.create_task(watcher.run(task_runs=task_runs))

        event = await events.get()

        assert (kind, task_runs, task_runs) == (type(event), watcher.ready.is_set(), not running.done())
        assert "RE2's syntax" in repr(event)
        running.cancel()


async def test_jobs_take_turns():
    """A job does not wait for all tasks of another."""
    turns, served = Turns(1), []

    async def work(job):
        async with turns.take(job):
            served.append(job)
            await asyncio.sleep(0)

    await asyncio.gather(*map(work, "aaaab"))

    assert "abaaa" == "".join(served)


def test_one_rendering_finds_the_questions_of_all_actions():
    """It reports the first that is missing, and no error that only comes from a skipped action."""
    asked = []

    def key(name):
        asked.append(name)
        raise MissingError(name)

    with pytest.raises(MissingError, match=r"^a$"):
        render(Parser('{{ key "a" }}{{ $b := key "b" }}{{ $b }}'), {"key": key})
    assert ["a", "b"] == asked


def test_references_and_quotes_take_linear_time_and_limited_space():
    """Unclosed ones take minutes if the search restarts at each."""
    words = Words({"BIG": "x" * 1_000_000}, Node(id="n"), "global")

    assert "${" * 500_000 == words.fill("${" * 500_000)
    with pytest.raises(ValueError, match="closed quotes"):
        read_env('A="' + '\\"' * 500_000, "env")
    for many in (["${BIG}"] * 9, ["${none}"] * 10_001):
        with pytest.raises(ValueError, match="may fill in"):
            Words(words.env, Node(id="n"), "global").fill_all(many)
