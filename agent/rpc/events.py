"""The remote procedure behind the stream of events; as in `rpc.methods`."""

from typing import Any

from agent.model.alloc import Allocation
from agent.model.base import JobKey, Model
from agent.model.evaluation import Evaluation
from agent.model.job import Job
from agent.model.node import Node
from agent.model.records import Deployment, ServiceRegistration
from agent.rpc.methods import Access, Method, Request, Response


class Change(Model, frozen=True):
    """One changed object, stored in the field for its type.

    `kind` is Nomad's event type. A job that was removed also has `removed`; older servers send only that.
    """

    index: int
    kind: str
    job: Job | None = None
    evaluation: Evaluation | None = None
    allocation: Allocation | None = None
    node: Node | None = None
    removed: JobKey | None = None
    deployment: Deployment | None = None
    service: ServiceRegistration | None = None


class EventsRequest(Request, frozen=True, kw_only=True):
    """The topics that the reader follows, and needs the rights for."""

    topics: tuple[str, ...] = ("*",)
    replays: bool = False
    """Without an index: begin with the last changes instead of the next one."""


class EventsResponse(Response, frozen=True, kw_only=True):
    """The changes after `min_query_index` in log order, and the index for the next request.

    Without `min_query_index`, it gives the stream's current position. `gap` means that earlier changes were dropped.
    """

    changes: list[Change] = []
    after: int = 0
    gap: bool = False


EVENT_STREAM = Method("Event.Stream", EventsRequest, EventsResponse, Access.READ)

METHODS: dict[str, Method[Any, Any]] = {EVENT_STREAM.name: EVENT_STREAM}
