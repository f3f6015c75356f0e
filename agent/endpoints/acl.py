"""Policies, roles, tokens, auth methods and binding rules. Global records are written in the authoritative region."""

import asyncio
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from agent.acl.admission import REDACTED, Admission
from agent.acl.replication import TABLES, differences, is_shared
from agent.endpoints.context import Context, Handlers
from agent.endpoints.dispatch import RPC_TIMEOUT_SECONDS
from agent.errors import NotFound, RequestRefused
from agent.model.acl import (
    MANAGEMENT,
    AclRecord,
    AuthMethod,
    BindingRule,
    Bootstrapped,
    Link,
    Policy,
    Role,
    Token,
    hashed,
)
from agent.model.command import ChangeRecords
from agent.model.kinds import pack
from agent.model.records import Record
from agent.rpc import acl
from agent.rpc.caller import Caller
from agent.rpc.methods import Method, Request, Response
from agent.rpc.records import Asked, Found, Put
from agent.state.store import State
from telemetry.shared.saved_text import decode_saved

RESET_FILE = "acl-bootstrap-reset"
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


class AclEndpoint:
    """`ACL.*`, except logins. *caller* returns the `Caller` for other regions."""

    def __init__(self, context: Context, caller: Callable[[], Caller]) -> None:
        self._context = context
        self._caller = caller
        self._home = context.config.authoritative_region
        self._is_home = self._home == context.region
        self._writing = asyncio.Lock()

    def handlers(self) -> Handlers:
        finder = self._context.finder
        found: Handlers = {
            acl.ROLE_BY_NAME: finder(Role, lambda state, asked: state.owned(Role, asked.key)),
            acl.BOOTSTRAP: self._bootstrap,
            acl.WHO_AM_I: self._who,
            acl.REPLICATE: self._replicate,
        }
        for each in acl.RECORDS:
            found[each.listing] = finder(each.kind, partial(_stubs, each.kind))
            found[each.get] = finder(each.kind, partial(_read_record, each.kind))
            found[each.put] = partial(self._put, each)
            found[each.delete] = partial(self._delete, each)
        return found

    async def store(self, posted: AclRecord) -> Found[Any]:
        """Check and write a record in this region; raises RequestRefused."""
        async with self._writing:
            return await self._write(await self._completed(posted))

    async def _completed(self, posted: AclRecord) -> AclRecord:
        context = self._context
        admission = Admission(context.state, context.config.acl, context.now_ns(), self._is_home)
        return await asyncio.to_thread(admission.completed, posted)  # a long policy takes a while to read

    async def _write(self, record: AclRecord, *more: Record) -> Found[Any]:
        context = self._context
        packed = [pack(each) for each in (hashed(record), *more)]
        result = await context.propose(ChangeRecords(context.new_id(), context.now_ns(), packed))
        return context.fresh(
            Found(records=_read_record(type(record), context.state, Asked(key=record.key))), result.index
        )

    async def _put(self, methods: acl.Methods, request: Put[AclRecord]) -> Response:
        if is_shared(request.record) and not self._is_home:
            return await self._at_home(methods.put, request)
        return await self.store(request.record)

    async def _delete(self, methods: acl.Methods, request: Asked) -> Response:
        context = self._context
        old = context.state.get(methods.kind, request.key)
        # A record that is missing here may not have been replicated yet.
        if not self._is_home and (is_shared(old) if old else methods.kind.table in TABLES):
            return await self._at_home(methods.delete, request)
        if old is None and methods.kind is not Policy:
            raise NotFound(f"{methods.noun} not found")
        async with self._writing:
            rules = context.state.owned(BindingRule, request.key) if methods.kind is AuthMethod else []
            keys = [(each.table, each.key) for each in (old, *rules) if each]
            result = await context.propose(ChangeRecords(context.new_id(), context.now_ns(), remove=keys))
        return context.fresh(Response(), result.index)

    async def _bootstrap(self, request: Asked) -> Response:
        """Create the first token, with the secret `key` if there is one."""
        if not self._is_home:
            return await self._at_home(acl.BOOTSTRAP, request)
        async with self._writing:
            state = self._context.state
            done = state.get(Bootstrapped, "")
            if done is not None and await asyncio.to_thread(self._reset_index) != str(done.modify_index):
                raise RequestRefused(f"ACL bootstrap already done (reset index: {done.modify_index})", 400)
            if request.key and (not _UUID.fullmatch(request.key.lower()) or state.owned(Token, request.key)):
                raise RequestRefused("invalid acl token: the secret must be a UUID that no token has", 400)
            token = await self._completed(Token(name="Bootstrap Token", type=MANAGEMENT, is_global=True))
            return await self._write(replace(token, secret_id=request.key) if request.key else token, Bootstrapped())

    def _reset_index(self) -> str:
        config = self._context.config
        folder = config.server.data_dir or (config.data_dir and config.data_dir / "server")
        try:
            return decode_saved(Path(folder, RESET_FILE).read_bytes()).strip() if folder else ""
        except OSError, ValueError:
            return ""

    async def _at_home(self, method: Method[Any, Any], request: Request) -> Response:
        if request.sent_home:
            raise RequestRefused("the regions disagree on authoritative_region; set the same on all servers")
        onward = replace(request, region=self._home, forwarded=False, from_region="", sent_home=True)
        answer: Response = await self._caller().call(method, onward, RPC_TIMEOUT_SECONDS / 2)
        return answer

    async def _who(self, request: Request) -> acl.WhoResponse:
        who = self._context.who(request)
        answer = acl.WhoResponse(
            token=who.token, policies=[*who.policies], management=who.rights.management, expires=who.expires
        )
        return self._context.fresh(answer, self._context.state.index)

    async def _replicate(self, request: acl.ReplicateRequest) -> acl.ReplicateResponse:
        context, state = self._context, self._context.state
        if not self._is_home:
            raise RequestRefused(f'region "{context.region}" has authoritative_region = "{self._home}"')
        answer = differences(state, request.hashes)
        if not answer.put and not answer.remove:
            await context.replicated.wait_for_tables(TABLES, state.index, request.max_query_time_seconds)
            answer = differences(context.state, request.hashes)
        return context.fresh(answer, context.state.index)


def _read_record(kind: type[AclRecord], state: State, asked: Asked) -> list[AclRecord]:
    match found := state.get(kind, asked.key):
        case None:
            return []
        case AuthMethod(config=config) if config.oidc_client_secret:
            return [replace(found, config=replace(config, oidc_client_secret=REDACTED))]
        case Token(roles=[*links]):
            # Roles may have been renamed or removed.
            return [
                replace(found, roles=[Link(role.id, role.name) for each in links if (role := state.get(Role, each.id))])
            ]
        case _:
            return [found]


def _stubs(kind: type[AclRecord], state: State, asked: Asked) -> list[AclRecord]:
    return [
        replace(each, **{name: getattr(kind(), name) for name in kind.unlisted})
        for each in state.all(kind, asked.prefix)
    ]
