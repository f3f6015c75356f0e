"""Finds ids by prefix, and names by substring. Source: nomad/search_endpoint.go."""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from agent.acl.principal import Principal
from agent.acl.rights import ANYTHING
from agent.endpoints.context import Context, Handlers, allocs_asked, asked_of, evals_asked, jobs_asked
from agent.endpoints.names import named
from agent.endpoints.variables import listed
from agent.errors import RequestRefused
from agent.model.groups import services_of
from agent.model.records import Deployment, HostVolume, Named, Namespace, NodePool, Variable
from agent.rpc import methods as m
from agent.rpc import records as r
from agent.state.store import State, Table

MATCHES_MAX, FUZZY_MATCHES_MAX = 20, 100
"""The maximum results per context, as in Nomad."""

ALL_CONTEXTS = "all"


def _readable(who: Principal, found: Iterable[Any], capability: str = "read-job") -> Iterator[Any]:
    return (each for each in found if who.rights.may_in(each.namespace, capability))


CONTEXTS: dict[str, Callable[[State, r.Asked, Principal], Iterable[Any]]] = {
    "allocs": lambda state, asked, who: _readable(who, allocs_asked(state, asked)),
    "deployment": lambda state, asked, who: _readable(who, asked_of(state, Deployment, asked)),
    "evals": lambda state, asked, who: _readable(who, evals_asked(state, asked)),
    "host_volumes": lambda state, asked, who: _readable(who, asked_of(state, HostVolume, asked), "host-volume-read"),
    "jobs": lambda state, asked, who: _readable(who, jobs_asked(state, asked)),
    "namespaces": lambda state, asked, who: (
        each for each in named(state, Namespace, asked.prefix) if who.rights.may_in(each.name, ANYTHING)
    ),
    "node_pools": lambda state, asked, who: (
        each for each in named(state, NodePool, asked.prefix) if who.rights.may("node_pool", "read", each.name)
    ),
    "nodes": lambda state, asked, who: state.nodes(asked.prefix) if who.rights.may("node", "read") else (),
    "vars": lambda state, asked, who: (
        each for each in listed(state, asked) if who.may_on_variable("list", each.namespace, each.path)
    ),
}
"""The search contexts. Each returns the items that the sender may see."""


def handlers(context: Context) -> Handlers:
    """Return the handler for each RPC; each raises RequestRefused (400) for an unknown context."""
    return {
        m.SEARCH_PREFIX: lambda request: context.read(
            request, tuple(Table), lambda state: _by_prefix(state, request, context.who(request))
        ),
        r.SEARCH_FUZZY: lambda request: context.read(
            request, tuple(Table), lambda state: _fuzzy(state, request, context.who(request))
        ),
    }


def _id(found: Any) -> str:
    return str(found.path if isinstance(found, Variable) else found.name if isinstance(found, Named) else found.id)


def _contexts(name: str) -> list[str]:
    if name not in {ALL_CONTEXTS, *CONTEXTS}:
        raise RequestRefused(
            f"context {name!r} cannot be searched; name one of {', '.join((ALL_CONTEXTS, *CONTEXTS))}", 400
        )
    return [*CONTEXTS] if name == ALL_CONTEXTS else [name]


def _by_prefix(state: State, request: m.SearchRequest, who: Principal) -> m.SearchResponse:
    asked = r.Asked(namespace=request.namespace, prefix=request.prefix)
    found = {context: list(map(_id, CONTEXTS[context](state, asked, who))) for context in _contexts(request.context)}
    return m.SearchResponse(
        matches={context: ids[:MATCHES_MAX] for context, ids in found.items()},
        truncations={context: len(ids) > MATCHES_MAX for context, ids in found.items()},
    )


def _fuzzy(state: State, request: r.FuzzyRequest, who: Principal) -> r.FuzzyResponse:
    text = request.text.lower()
    if len(text) < 2:
        raise RequestRefused(f"fuzzy search query must be at least 2 characters, got {len(text)}", 400)
    found: dict[str, list[tuple[str, list[str]]]] = {}
    for context in _contexts(request.context):
        for kind, name, scope in _names(state, context, request.namespace, text, who):
            if text in name.lower():
                found.setdefault(kind, []).append((name, scope))
    for matches in found.values():
        matches.sort(key=lambda each: (each[0].lower().index(text), len(each[0]), each))
    return r.FuzzyResponse(
        matches={kind: matches[:FUZZY_MATCHES_MAX] for kind, matches in found.items()},
        truncations={kind: len(matches) > FUZZY_MATCHES_MAX for kind, matches in found.items()},
    )


def _names(
    state: State, context: str, namespace: str, text: str, who: Principal
) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the kind, the name and the owners of everything in a context. Items without a name match by id prefix."""
    asked = r.Asked(namespace=namespace, prefix=text if context in {"evals", "deployment", "host_volumes"} else "")
    found = CONTEXTS[context](state, asked, who)
    if context == "nodes":
        yield from ((context, node.name, [str(node.id)]) for node in found)
    elif context == "allocs":
        yield from ((context, alloc.name, [alloc.namespace, alloc.id]) for alloc in found)
    elif context != "jobs":
        yield from ((context, _id(each), []) for each in found)
    for job in found if context == "jobs" else ():
        yield context, job.name, [*job.key]
        for group in job.task_groups:
            yield "groups", group.name, [*job.key]
            for owner, service in services_of(group):
                yield "services", service.name, [*job.key, group.name, *filter(None, [owner])]
            for task in group.tasks:
                yield "tasks", task.name, [*job.key, group.name]
                for key in ("image", "command"):
                    yield f"{key}s", str((task.config or {}).get(key, "")), [*job.key, group.name, task.name]
