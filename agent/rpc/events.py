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
    """Something that changed, in the field of its type.

    `kind` is Nomad's word for what changed it. A job that was removed also has `removed`; older servers send only that.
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
    """Changes after `min_query_index` in the order of the log, and after what to ask next.

    Asked without that index, it says where the stream is now. With `gap`, some changes before these are forgotten.
    """

    changes: list[Change] = []
    after: int = 0
    gap: bool = False


EVENT_STREAM = Method("Event.Stream", EventsRequest, EventsResponse, Access.READ)

METHODS: dict[str, Method[Any, Any]] = {EVENT_STREAM.name: EVENT_STREAM}
