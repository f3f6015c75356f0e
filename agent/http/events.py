"""The stream of events, /v1/event/stream: a line of JSON for each index at which something changed.

Source: nomad/event_endpoint.go, command/agent/event_endpoint.go; streams recorded from Nomad 1.3.14 and 1.11.3.
"""

import itertools
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from typing import Any

import msgspec
from aiohttp import web

from agent.errors import OutriderError, RequestRefused
from agent.http.api import AgentApi
from agent.http.bodies import allocation_body, evaluation_body, node_body
from agent.http.query import CALL_TIMEOUT_SECONDS, Query, read_query
from agent.http.reply import Reply, get
from agent.model.base import JobID
from agent.model.job import Job
from agent.rpc.events import EVENT_STREAM, Change, EventsRequest, EventsResponse

HEARTBEAT_SECONDS = 10.0
"""After this long without events, an empty object is sent, so that the reader knows that the connection works."""

HEARTBEAT = b"{}\n"
ALL = "*"

Topics = Mapping[str, set[str]]
"""The requested keys by topic. A topic or a key may be `ALL`."""


async def stream(api: AgentApi, request: web.Request) -> Reply:
    """Stream the recent changes, or those from a given index, and then new ones until the reader disconnects."""
    query = read_query(api, request)
    topics = read_topics(request.query.getall("topic", [ALL]))
    # The requested index is inclusive. The log's first index has no events.
    first = await _fetch_events(
        api, query, topics, max(1, query.min_query_index - 1) if query.min_query_index else 0, 0.0
    )
    return Reply(b"", parts=_lines(api, query, topics, first))


def read_topics(texts: Iterable[str]) -> Topics:
    """Parse `topic=Job`, `topic=Job:web` and `topic=*`; raises RequestRefused."""
    topics: dict[str, set[str]] = {}
    for text in texts:
        topic, *keys = text.split(":")
        if len(keys) > 1:
            raise RequestRefused(f"Invalid topic query: write topic=TOPIC or topic=TOPIC:KEY, not {text}", 400)
        topics.setdefault(topic, set()).update(keys or [ALL])
    return topics


async def _fetch_events(api: AgentApi, query: Query, topics: Topics, after: int, seconds: float) -> EventsResponse:
    # Any server can answer: changes that it has not applied yet are delivered later.
    asked = EventsRequest(
        region=query.region,
        namespace=query.namespace,
        topics=tuple(topics),
        replays=True,
        allow_stale=True,
        min_query_index=after,
        max_query_time_seconds=seconds,
    )
    return await api.caller.call(EVENT_STREAM, asked, CALL_TIMEOUT_SECONDS)


async def _lines(api: AgentApi, query: Query, topics: Topics, answer: EventsResponse) -> AsyncIterator[bytes]:
    yield HEARTBEAT
    while True:
        for index, changes in itertools.groupby(answer.changes, lambda change: change.index):
            events = [event for event in map(event_body, changes) if _is_wanted(event, query.namespace, topics)]
            if events:
                yield msgspec.json.encode({"Index": index, "Events": events}) + b"\n"
        try:
            answer = await _fetch_events(api, query, topics, answer.after, HEARTBEAT_SECONDS)
        except OutriderError:
            return
        if answer.gap:
            return  # ending the stream tells the reader to start over
        if not answer.changes:
            yield HEARTBEAT


def event_body(change: Change) -> dict[str, Any]:
    """Return *change* as an event in Nomad's shape."""
    match change:
        case Change(job=job) if job is not None:
            return _event(change, "Job", job.id, job.namespace, None, job)
        case Change(removed=(namespace, job_id)):
            gone = Job(id=JobID(job_id), name=job_id, namespace=namespace, type="", stop=True)
            return _event(change, "Job", job_id, namespace, None, gone)
        case Change(evaluation=found) if found is not None:
            keys = [found.job_id, found.deployment_id]
            return _event(change, "Evaluation", found.id, found.namespace, keys, evaluation_body(found))
        case Change(allocation=alloc) if alloc is not None:
            keys = [alloc.job_id, alloc.deployment_id]
            return _event(change, "Allocation", alloc.id, alloc.namespace, keys, allocation_body(alloc))
        case Change(deployment=rollout) if rollout is not None:
            return _event(change, "Deployment", rollout.id, rollout.namespace, [rollout.job_id], rollout)
        case Change(service=service) if service is not None:
            return _event(
                change, "Service", service.id, service.namespace, [service.job_id, service.service_name], service
            )
        case _:
            assert change.node is not None
            return _event(change, "Node", change.node.id, "", None, node_body(change.node))


def _event(
    change: Change, topic: str, key: str, namespace: str, filter_keys: Sequence[str] | None, payload: Any
) -> dict[str, Any]:
    return {
        "Topic": topic, "Type": change.kind, "Key": key, "Namespace": namespace, "FilterKeys": filter_keys,
        "Index": change.index, "Payload": {topic: payload} | ({"Deleted": True} if change.removed else {}),
    }  # fmt: skip


def _is_wanted(event: Mapping[str, Any], namespace: str, topics: Topics) -> bool:
    keys = topics.get(event["Topic"], set()) | topics.get(ALL, set())
    is_asked = ALL in keys or not keys.isdisjoint([event["Key"], *(event["FilterKeys"] or ())])
    # A node belongs to no namespace.
    return is_asked and (namespace == ALL or event["Namespace"] in {namespace, ""})


ROUTES = (get("/v1/event/stream", stream),)
