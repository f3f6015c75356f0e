"""Finds ids by their beginning, and names by a part. Source: nomad/search_endpoint.go."""

from collections.abc import Callable, Iterable, Iterator

from agent.endpoints.context import Context, Handlers, allocs_asked, asked_of, evals_asked, jobs_asked
from agent.endpoints.names import named
from agent.endpoints.variables import listed
from agent.errors import RequestRefused
from agent.model.blocks import services_of
from agent.model.records import Deployment, HostVolume, Namespace, NodePool
from agent.rpc import methods as m
from agent.rpc import records as r
from agent.state.store import State, Table

MATCHES_MAX, FUZZY_MATCHES_MAX = 20, 100
"""Results of each context, as in Nomad."""

ALL_CONTEXTS = "all"

CONTEXTS: dict[str, Callable[[State, r.Asked], Iterable[str]]] = {
    "allocs": lambda state, asked: (alloc.id for alloc in allocs_asked(state, asked)),
    "deployment": lambda state, asked: (each.id for each in asked_of(state, Deployment, asked)),
    "evals": lambda state, asked: (found.id for found in evals_asked(state, asked)),
    "host_volumes": lambda state, asked: (each.id for each in asked_of(state, HostVolume, asked)),
    "jobs": lambda state, asked: (job.id for job in jobs_asked(state, asked)),
    "namespaces": lambda state, asked: (each.name for each in named(state, Namespace, asked.prefix)),
    "node_pools": lambda state, asked: (each.name for each in named(state, NodePool, asked.prefix)),
    "nodes": lambda state, asked: (node.id for node in state.nodes(asked.prefix)),
    "vars": lambda state, asked: (each.path for each in listed(state, asked)),
}
"""What can be searched, and how."""


def handlers(context: Context) -> Handlers:
    """Return what answers which method; each raises RequestRefused (400) for an unknown context."""
    return {
        m.SEARCH_PREFIX: lambda request: context.read(request, tuple(Table), lambda state: _by_prefix(state, request)),
        r.SEARCH_FUZZY: lambda request: context.read(request, tuple(Table), lambda state: _fuzzy(state, request)),
    }


def _contexts(name: str) -> list[str]:
    if name not in {ALL_CONTEXTS, *CONTEXTS}:
        raise RequestRefused(
            f"context {name!r} cannot be searched; name one of {', '.join((ALL_CONTEXTS, *CONTEXTS))}", 400
        )
    return [*CONTEXTS] if name == ALL_CONTEXTS else [name]


def _by_prefix(state: State, request: m.SearchRequest) -> m.SearchResponse:
    asked = r.Asked(namespace=request.namespace, prefix=request.prefix)
    found = {context: list(CONTEXTS[context](state, asked)) for context in _contexts(request.context)}
    return m.SearchResponse(
        matches={context: ids[:MATCHES_MAX] for context, ids in found.items()},
        truncations={context: len(ids) > MATCHES_MAX for context, ids in found.items()},
    )


def _fuzzy(state: State, request: r.FuzzyRequest) -> r.FuzzyResponse:
    text = request.text.lower()
    if len(text) < 2:
        raise RequestRefused(f"fuzzy search query must be at least 2 characters, got {len(text)}", 400)
    found: dict[str, list[tuple[str, list[str]]]] = {}
    for context in _contexts(request.context):
        for kind, name, scope in _names(state, context, request.namespace, text):
            if text in name.lower():
                found.setdefault(kind, []).append((name, scope))
    for matches in found.values():
        matches.sort(key=lambda each: (each[0].lower().index(text), len(each[0]), each))
    return r.FuzzyResponse(
        matches={kind: matches[:FUZZY_MATCHES_MAX] for kind, matches in found.items()},
        truncations={kind: len(matches) > FUZZY_MATCHES_MAX for kind, matches in found.items()},
    )


def _names(state: State, context: str, namespace: str, text: str) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the kind, the name and the owners of everything in a context. What has only an id is found by its beginning."""
    asked = r.Asked(namespace=namespace, prefix=text if context in {"evals", "deployment", "host_volumes"} else "")
    if context == "nodes":
        yield from ((context, node.name, [str(node.id)]) for node in state.nodes())
    elif context == "allocs":
        yield from ((context, alloc.name, [alloc.namespace, alloc.id]) for alloc in allocs_asked(state, asked))
    elif context != "jobs":
        yield from ((context, name, []) for name in CONTEXTS[context](state, asked))
    for job in jobs_asked(state, asked) if context == "jobs" else ():
        yield context, job.name, [*job.key]
        for group in job.task_groups:
            yield "groups", group.name, [*job.key]
            for owner, service in services_of(group):
                yield "services", service.name, [*job.key, group.name, *filter(None, [owner])]
            for task in group.tasks:
                yield "tasks", task.name, [*job.key, group.name]
                for key in ("image", "command"):
                    yield f"{key}s", str((task.config or {}).get(key, "")), [*job.key, group.name, task.name]
