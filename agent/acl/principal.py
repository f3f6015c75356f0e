"""Finds out who sent a request: the holder of a token, a task, a client or a server."""

import hmac
import math
from collections.abc import Sequence
from dataclasses import dataclass, field

from msgspec.structs import astuple

from agent.acl.identity import verified, workload_of
from agent.acl.policy import VARIABLES
from agent.acl.rights import Rights
from agent.errors import NotFound, PermissionDenied
from agent.model.acl import ANONYMOUS, MANAGEMENT, Policy, Role, ServerSecret, Token, Workload
from agent.model.records import scoped
from agent.rpc.caller import NODE_MARK
from agent.shared.times import unix_nanoseconds
from agent.state.store import State, Table

REMEMBERED_MAX = 10_000
_TABLES = (Table.POLICIES, Table.ROLES, Table.TOKENS, Table.ROOT_KEYS, Table.SERVER_SECRET)


@dataclass(frozen=True, slots=True)
class Principal:
    """The sender of a request. `expires` is Unix seconds; a task's rights also end with its allocation."""

    rights: Rights = field(default_factory=Rights)
    policies: Sequence[Policy] = ()
    token: Token | None = None
    workload: Workload | None = None
    alloc_id: str = ""
    node_id: str | None = None
    is_server: bool = False
    expires: float = math.inf

    def may_on_variable(self, capability: str, namespace: str, path: str) -> bool:
        """A task may read the variables of its job, group and name, unless a policy covers those paths."""
        task, key = self.workload, scoped(namespace, path)
        if task is None or self.rights.closest(VARIABLES, key) is not None:
            return self.rights.may(VARIABLES, capability, key)
        parts = ("nomad/jobs", task.job_id, task.group, task.task)
        is_own = any(path == "/".join(parts[:count]) for count in range(1, 5))
        return is_own and namespace == task.namespace and capability in {"read", "list"}


SERVER = Principal(Rights(management=True), is_server=True)


class Principals:
    """Caches the principal for each secret until a policy, role, token or key changes."""

    def __init__(self) -> None:
        self._known: dict[str, Principal] = {}
        self._records: object = None
        self._index = 0

    def of(self, secret: str, state: State, now: float) -> Principal:
        """Return the principal for *secret*.

        Raises PermissionDenied, or NotFound for a client that must register again.
        """
        if secret.startswith(NODE_MARK):
            return _of_node(secret, state)
        if state.records is not self._records:
            self._records, before, self._index = state.records, self._index, state.table_index(*_TABLES)
            if self._index != before:
                self._known.clear()
        who = self._known.get(secret)
        if who is None:
            if len(self._known) >= REMEMBERED_MAX:
                self._known.clear()
            who = self._known[secret] = _of_secret(secret, state)
        if now >= who.expires:
            raise PermissionDenied("ACL token expired")
        if who.alloc_id and ((alloc := state.alloc(who.alloc_id)) is None or alloc.client_terminal):
            raise PermissionDenied
        return who


def is_same(secret: str, known: str) -> bool:
    """Compare in constant time; an empty secret matches nothing."""
    return bool(known) and hmac.compare_digest(secret.encode(), known.encode())


def _of_secret(secret: str, state: State) -> Principal:
    if is_same(secret, (state.get(ServerSecret, "") or ServerSecret()).secret):
        return SERVER
    for token in state.owned(Token, secret) if secret else [ANONYMOUS]:
        roles = filter(None, (state.get(Role, link.id) for link in token.roles or ()))
        names = {*(token.policies or ()), *(link.name for role in roles for link in role.policies)}
        policies = [found for name in sorted(names) if (found := state.get(Policy, name))]
        rights = Rights((each.rules for each in policies), management=token.type == MANAGEMENT)
        expires = unix_nanoseconds(token.expiration_time) / 1e9 if token.expiration_time else math.inf
        return Principal(rights, policies, token, expires=expires)
    if (claims := verified(secret, state)) is None:
        raise PermissionDenied
    return _of_task(state, claims["nomad_allocation_id"], claims["nomad_task"], claims.get("exp", math.inf))


def _of_node(secret: str, state: State) -> Principal:
    """Read what `rpc.caller.node_token` wrote."""
    node_id, node_secret, alloc_id, task = [*secret.split(NODE_MARK, 4), "", "", ""][1:5]
    if (node := state.node(node_id)) is None:
        raise NotFound("node not found")
    alloc = state.alloc(alloc_id)
    if not is_same(node_secret, node.secret_id) or (alloc_id and (alloc is None or alloc.node_id != node_id)):
        raise PermissionDenied
    return _of_task(state, alloc_id, task, math.inf) if alloc_id else Principal(node_id=node_id)


def _of_task(state: State, alloc_id: str, task: str, expires: float) -> Principal:
    if (alloc := state.alloc(alloc_id)) is None or alloc.client_terminal:
        raise PermissionDenied
    workload = workload_of(alloc, task)
    policies = [
        each
        for each in state.owned(Policy, workload.namespace)
        if each.job_acl and all(a in {"", b} for a, b in zip(astuple(each.job_acl), astuple(workload), strict=True))
    ]
    return Principal(Rights(each.rules for each in policies), policies, None, workload, alloc_id, expires=expires)
