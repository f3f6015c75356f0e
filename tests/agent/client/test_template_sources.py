"""Tasks share their watches over few connections, and never use the token of another task."""

import asyncio
import contextlib
import json

import pytest
from aiohttp import web

from agent.client.template import sources, watches
from agent.client.template.answers import Query
from agent.client.template.consul import ConsulQuery
from agent.client.template.parser import TemplateError
from agent.client.template.sources import ClientWatches, Sources
from agent.config.schema import ConsulSettings, TemplateLimits
from agent.consul.api import BLOCKING_MAX, CONNECTIONS_MAX, ConsulApi
from agent.model.records import Variable
from agent.rpc import records as r


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch):
    monkeypatch.setattr(watches, "PAUSE_SECONDS", 0.01)
    monkeypatch.setattr(sources, "PAUSE_SECONDS", 0.01)
    monkeypatch.setattr(watches, "POLL_GAP_SECONDS", 0)


class FakeConsul:
    """Every key holds the asker's token and the index. Like Consul, it keeps a query open whose caller has left."""

    def __init__(self, stack):
        self.index, self.waiting, self.connections = 1, [], set()
        self.shared, self._stack, self._changed = ClientWatches(), stack, asyncio.Event()

    async def answer(self, request):
        self.connections.add(request.transport)
        if int(request.query.get("index", 0)) >= self.index:
            self.waiting.append(request.path)
            await self._changed.wait()
            self.waiting.remove(request.path)
        return web.json_response(
            [request.headers["X-Consul-Token"], self.index], headers={"X-Consul-Index": str(self.index)}
        )

    def change(self):
        self.index += 1
        self._changed.set()
        self._changed = asyncio.Event()

    def api(self, token):
        api = ConsulApi(ConsulSettings(address=self.address, token=token))
        self._stack.push_async_callback(api.close)
        return api

    def task(self, api, keys, **options):
        task = Sources(None, "global", "default", api, self.shared, **options)
        self._stack.callback(task.close)
        task.follow(ConsulQuery(f"/v1/kv/{key}", ()) for key in keys)
        return task


@contextlib.asynccontextmanager
async def fake_consul():
    async with contextlib.AsyncExitStack() as stack, asyncio.timeout(60):
        consul = FakeConsul(stack)
        runner = web.ServerRunner(web.Server(consul.answer), shutdown_timeout=0.01)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        # asyncio leaks a connection that it has accepted just before its listener closes.
        stack.push_async_callback(asyncio.sleep, 0.1)
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        consul.address = f"127.0.0.1:{runner.addresses[0][1]}"
        yield consul


async def until(condition):
    while not condition():  # noqa: ASYNC110 - the fake has no event for each condition
        await asyncio.sleep(0.005)


def answers(task):
    return [json.loads(answer) for _, answer in task.known().answers]


async def test_tasks_share_the_watches_of_one_token():
    """Ten tasks with the same 21 keys need 21 blocking queries. Another token gets its own queries and answers."""
    async with fake_consul() as consul:
        api = consul.api("ours")
        tasks, other = [consul.task(api, range(21)) for _ in range(10)], consul.task(consul.api("theirs"), [0])
        await until(lambda: len(consul.waiting) >= 22 and all(len(answers(each)) == 21 for each in tasks))
        assert 22 == len(consul.waiting)

        tasks.pop(0).close()
        consul.change()

        await until(lambda: all([["ours", 2]] * 21 == answers(each) for each in tasks))
        await until(lambda: [["theirs", 2]] == answers(other))


async def test_keys_beyond_the_limit_of_blocking_queries_are_polled():
    """The keys without a blocking query are polled, and tasks that come and go add no connections."""
    async with fake_consul() as consul:
        api = consul.api("ours")
        gone = consul.task(api, range(-60, 0))
        await until(lambda: len(consul.waiting) == BLOCKING_MAX)
        gone.close()
        task = consul.task(api, range(250))
        await until(lambda: len(answers(task)) == 250)
        assert (BLOCKING_MAX, ["ours", 1]) == (len(consul.waiting), await api.get("/v1/agent/services", list))

        consul.change()

        await until(lambda: [["ours", 2]] * 250 == answers(task))
        await until(lambda: len([path for path in consul.waiting if "-" not in path]) == BLOCKING_MAX)
        assert len(consul.connections) <= CONNECTIONS_MAX


async def test_a_new_task_does_not_start_with_an_old_answer():
    """It asks again, although a watch has an answer."""
    async with fake_consul() as consul:
        api = consul.api("ours")
        consul.task(api, ["k"])
        await until(lambda: consul.waiting)
        consul.index += 1

        task = consul.task(api, ["k"])
        await task.changed.wait()

        assert [["ours", 2]] == answers(task)


async def test_a_task_may_not_read_without_limit():
    """Its answers count together."""
    async with fake_consul() as consul:
        task = consul.task(consul.api("ours"), range(100), limits=TemplateLimits(max_render_memory=800))
        await task.changed.wait()

        with pytest.raises(TemplateError, match="the templates read more than"):
            task.known()


async def test_tasks_do_not_share_answers_of_the_servers():
    """Each has its own identity."""

    class Caller:
        def __init__(self, name):
            self.name, self.calls = name, 0

        async def call(self, method, request, seconds):
            self.calls += 1
            return r.Found(index=1, records=[Variable(path=self.name)])

    shared, callers = ClientWatches(), [Caller("a"), Caller("b")]
    tasks = [Sources(each, "global", "default", watches=shared) for each in callers]
    for task in tasks:
        task.follow([Query(r.VARIABLE_READ.name, "default", "x")])

    async with asyncio.timeout(60):
        await until(lambda: all(each.calls > 2 for each in callers))

    assert ["a", "b"] == [answers(each)[0][0]["Path"] for each in tasks]
