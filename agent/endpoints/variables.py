"""Variables and their locks. Source: nomad/variables_endpoint.go."""

import asyncio
import os
import re

import msgspec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec.structs import replace

from agent.config.units import parse_duration
from agent.endpoints.context import ALL_NAMESPACES, Context, Handlers
from agent.endpoints.keyring import KeyringEndpoint, without_secrets
from agent.errors import RequestRefused
from agent.model.records import Lock, RootKey, Variable, scoped
from agent.rpc import records as r
from agent.state.records import CONFLICT_STATUS
from agent.state.store import State

ITEMS_BYTES_MAX = 64 * 1024
LOCK_SECONDS_MIN, LOCK_SECONDS_MAX = 10.0, 86_400.0
_NONCE_BYTES = 12
_PATH = re.compile(r"[a-zA-Z0-9_~/-]{1,128}")
_RESERVED = re.compile(r"nomad(?:/(?!jobs(?:/|$)|job-templates/).*)?")


class VariablesEndpoint:
    """`Variables.*` and `Keyring.Rotate`."""

    def __init__(self, context: Context, keyring: KeyringEndpoint) -> None:
        self._keyring = keyring
        self._context = context
        self._writing = asyncio.Lock()

    def handlers(self) -> Handlers:
        finder = self._context.finder
        return {
            r.VARIABLE_LIST: finder(Variable, listed),
            r.VARIABLE_READ: finder(Variable, lambda state, asked: _shown(state, scoped(asked.namespace, asked.key))),
            r.VARIABLE_APPLY: self.apply,
            r.KEYRING_ROTATE: self.rotate,
        }

    async def apply(self, request: r.Put[Variable]) -> r.Found[Variable]:
        """Set or delete a variable, or acquire, renew or release its lock; raises RequestRefused."""
        context, asked = self._context, request.record
        _check(asked, request.operation)
        # A renewal or a refusal writes nothing, so nothing else would show that this server still leads.
        await context.confirm_read()
        async with self._writing:
            old = context.state.get(Variable, asked.key)
            index = old.modify_index if old else 0
            holder, claimed = (old.lock.id if old and old.lock else ""), (asked.lock.id if asked.lock else "")
            needs_lock = request.operation in {"lock-renew", "lock-release"}
            conflict = request.check_index not in {None, index} or (holder != claimed if holder else needs_lock)
            if not conflict:
                await self._change(request.operation, asked, old)
            found = _shown(context.state, asked.key, with_lock=not conflict)
        return context.fresh(
            r.Found(records=found, conflict=conflict), found[0].modify_index if found else context.state.index
        )

    async def _change(self, operation: str, asked: Variable, old: Variable | None) -> None:
        context = self._context
        match operation:
            case "delete":
                if old is not None:
                    await context.delete(Variable, old.key, "variable not found", old.modify_index)
            case "lock-renew":
                if old is None or not context.duties.locks.renew(old):
                    raise RequestRefused("the lock has expired; acquire it again", CONFLICT_STATUS)
            case "lock-release" if old is not None:
                await context.put(replace(old, lock=None, modify_time=context.now_ns()), old.modify_index)
            case _:
                lock = old.lock if old else None
                if operation == "lock-acquire" and lock is None:
                    lock = replace(_with_defaults(asked.lock), id=context.new_id())
                now_ns = context.now_ns()
                items = asked.items or (_opened(context.state, old) if old else {})
                new = replace(asked, lock=lock, create_time=old.create_time if old else now_ns, modify_time=now_ns)
                key = await self._keyring.active()
                await context.put(_sealed(new, items, key), old.modify_index if old else 0)

    async def rotate(self, request: r.Put[RootKey]) -> r.Found[RootKey]:
        """Make a new key the active one; with the operation "full", encrypt every variable with it."""
        context = self._context
        key = await self._keyring.active(new=True)
        for each in context.state.all(Variable) if request.operation == "full" else ():
            async with self._writing:
                if (old := context.state.get(Variable, each.key)) is not None:
                    await context.put(_sealed(old, _opened(context.state, old), key), old.modify_index)
        return context.fresh(r.Found(records=[without_secrets(key)]), context.state.index)


def listed(state: State, asked: r.Asked) -> list[Variable]:
    """Return the variables below a prefix, without their contents."""
    found = state.all(Variable, "" if asked.namespace == ALL_NAMESPACES else scoped(asked.namespace, asked.prefix))
    return [replace(each, data=b"", lock=None) for each in found if each.path.startswith(asked.prefix)]


def _shown(state: State, key: str, *, with_lock: bool = True) -> list[Variable]:
    found = state.get(Variable, key)
    return (
        [replace(found, items=_opened(state, found), data=b"", lock=found.lock if with_lock else None)] if found else []
    )


def _sealed(variable: Variable, items: dict[str, str], key: RootKey) -> Variable:
    nonce = os.urandom(_NONCE_BYTES)
    data = nonce + AESGCM(key.secret).encrypt(nonce, msgspec.json.encode(items), variable.key.encode())
    return replace(variable, items=None, key_id=key.key_id, data=data)


def _opened(state: State, variable: Variable) -> dict[str, str]:
    key = state.get(RootKey, variable.key_id)
    assert key is not None, "a key in use cannot be removed"
    plain = AESGCM(key.secret).decrypt(
        variable.data[:_NONCE_BYTES], variable.data[_NONCE_BYTES:], variable.key.encode()
    )
    return msgspec.json.decode(plain, type=dict[str, str])


def _check(variable: Variable, operation: str) -> None:
    if not _PATH.fullmatch(variable.path):
        raise RequestRefused(f'invalid path "{variable.path[:200]}": use up to 128 letters, digits and - _ ~ /', 400)
    if _RESERVED.fullmatch(variable.path):
        raise RequestRefused(
            f'invalid path "{variable.path}": below nomad/, only nomad/jobs and nomad/job-templates are allowed', 400
        )
    size = sum(len(text.encode(errors="replace")) for item in (variable.items or {}).items() for text in item)
    if size > ITEMS_BYTES_MAX:
        raise RequestRefused(f"variables are limited to 64KiB in total size; this one has {size} bytes", 400)
    if not operation and not variable.items:
        raise RequestRefused("variable missing required Items object", 400)


def _with_defaults(asked: Lock | None) -> Lock:
    usual = Lock()
    lock = Lock("", asked.ttl or usual.ttl, asked.lock_delay or usual.lock_delay) if asked else usual
    try:
        if LOCK_SECONDS_MIN <= parse_duration(lock.ttl) <= LOCK_SECONDS_MAX and parse_duration(lock.lock_delay) >= 0:
            return lock
    except ValueError as error:
        raise RequestRefused(f"invalid lock: {error}", 400) from error
    raise RequestRefused(
        f"the lock has TTL {lock.ttl} and delay {lock.lock_delay}; the TTL goes from 10s to 24h, the delay from 0s", 400
    )
