"""The root keys, which encrypt variables and sign workload identities.

The keys are part of the state, as with Nomad's default keyring: a whole snapshot reveals them.
"""

import asyncio
import os

from msgspec.structs import replace

from agent.acl import identity
from agent.endpoints.context import Context, Handlers
from agent.errors import NotFound, RequestRefused
from agent.model.alloc import Allocation
from agent.model.blocks import VAULT_IDENTITY, Vault
from agent.model.groups import signed_identities
from agent.model.job import SECOND_NS, Task
from agent.model.records import RootKey
from agent.rpc import acl
from agent.rpc import records as r
from agent.rpc.methods import Request, Response
from agent.state.store import State, Table


class KeyringEndpoint:
    """`Keyring.*` and `Alloc.SignIdentities`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._rotating = asyncio.Lock()

    def handlers(self) -> Handlers:
        return {
            r.KEYRING_LIST: self._context.finder(RootKey, lambda state, _: map(without_secrets, _keys(state))),
            r.KEYRING_DELETE: self._delete,
            acl.PUBLIC_KEYS: self._public,
            acl.SIGN_IDENTITY: self._sign,
        }

    async def active(self, *, new: bool = False) -> RootKey:
        """Return the key to use; make one if there is none, if it is due for rotation, or with *new*."""
        context = self._context
        async with self._rotating:
            due = context.now_ns() - context.config.server.root_key_rotation_threshold_seconds * SECOND_NS
            key = (_keys(context.state) or [RootKey()])[-1]
            if new or not key.signing_key or key.create_time < due:
                signing_key = await asyncio.to_thread(identity.new_signing_key)
                key = RootKey(context.new_id(), os.urandom(32), context.now_ns(), signing_key)
                await context.put(key)
            return key

    async def _delete(self, request: r.KeyDeleteRequest) -> Response:
        state = self._context.state
        keys = _keys(state)
        for key, following in zip(keys, [*keys[1:], None], strict=False):
            if key.key_id != request.key:
                continue
            if following is None:
                raise RequestRefused("active root key cannot be deleted - call rotate first", 400)
            older = (
                each
                for each in state.allocs()
                if not each.client_terminal and each.create_index < following.create_index
            )
            if not request.force and any(signed_identities(task) for alloc in older for task in _tasks(alloc)):
                raise RequestRefused(
                    "root key in use by running tasks; with force, their identities become invalid", 400
                )
        return await self._context.delete(RootKey, request.key, "root key not found")

    async def _public(self, request: Request) -> acl.PublicKeysResponse:
        context = self._context
        if context.leads():
            await self.active()
        return await context.read(
            request,
            (Table.ROOT_KEYS,),
            lambda state: acl.PublicKeysResponse(
                keys=[identity.public_key(key) for key in _keys(state) if key.signing_key],
                issuer=context.config.server.oidc_issuer,
            ),
        )

    async def _sign(self, request: acl.SignRequest) -> acl.SignResponse:
        context = self._context
        alloc = context.state.alloc(request.alloc_id)
        if alloc is None or alloc.client_terminal:
            raise NotFound("alloc not found")
        known = {(task.name, each.name): each for task in _tasks(alloc) for each in signed_identities(task)}
        if (wanted := known.get((request.task, request.name))) is None:
            raise NotFound("identity not found")
        key, issuer = await self.active(), context.config.server.oidc_issuer
        claims = identity.claims_of(alloc, request.task, wanted, context.region, int(context.clock.wall()))
        if wanted.name == VAULT_IDENTITY:
            block = next(task.vault for task in _tasks(alloc) if task.name == request.task) or Vault()
            usual, node = context.config.vault.default_identity, context.state.node(alloc.node_id)
            claims |= identity.vault_claims(alloc, request.task, block, node, usual.extra_claims if usual else {})
        return acl.SignResponse(
            jwt=identity.sign(claims | {"jti": context.new_id()} | ({"iss": issuer} if issuer else {}), key)
        )


def without_secrets(key: RootKey) -> RootKey:
    """Return what operators may see of *key*."""
    return replace(key, secret=b"", signing_key=b"")


def _keys(state: State) -> list[RootKey]:
    return sorted(state.all(RootKey), key=lambda key: key.create_index)


def _tasks(alloc: Allocation) -> list[Task]:
    group = alloc.job.group(alloc.task_group) if alloc.job else None
    return group.tasks if group else []
