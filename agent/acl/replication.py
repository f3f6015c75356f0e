"""Copies policies, roles and global tokens from the authoritative region.

The leader sends the hashes of what its region has, and gets the differences. It remembers no position, so a new leader,
a long outage and a restored snapshot on either side need nothing special.
"""

import asyncio
from collections.abc import Mapping

from agent.config.schema import AgentConfig
from agent.errors import OutriderError
from agent.leader.surroundings import Surroundings
from agent.model.acl import AclRecord, Policy, Role, Token
from agent.model.command import ChangeRecords, parts
from agent.model.kinds import pack
from agent.rpc.acl import REPLICATE, ReplicateRequest, ReplicateResponse
from agent.rpc.caller import Caller
from agent.state.store import State, Table

_KINDS: tuple[type[AclRecord], ...] = (Policy, Role, Token)
TABLES = tuple(Table(kind.table) for kind in _KINDS)
WAIT_SECONDS, CALL_SECONDS, RETRY_SECONDS = 5.0, 6.0, 0.5
CHANGES_MAX = 1000


def is_shared(record: AclRecord) -> bool:
    """Return whether *record* is replicated to all regions."""
    return record.is_global if isinstance(record, Token) else isinstance(record, _KINDS)


def hashes_of(state: State) -> dict[str, dict[str, str | None]]:
    """Return the hashes of the shared records, by table and key."""
    return {kind.table: {each.key: each.hash for each in state.all(kind) if is_shared(each)} for kind in _KINDS}


def differences(state: State, theirs: Mapping[str, Mapping[str, str | None]]) -> ReplicateResponse:
    """Return as many differences as fit in one Raft command.

    Revoked tokens come first, and other removals last. A policy comes before its tokens, because it may deny something.
    """
    ours = {(kind.table, each.key): each for kind in _KINDS for each in state.all(kind) if is_shared(each)}
    changed = [each for (table, key), each in ours.items() if theirs.get(table, {}).get(key) != each.hash]
    put = next(parts([pack(each) for each in changed[:CHANGES_MAX]]), [])
    kinds = _KINDS[::-1] if len(put) == len(changed) else (Token,)
    gone = [(kind.table, key) for kind in kinds for key in theirs.get(kind.table, ()) if (kind.table, key) not in ours]
    return ReplicateResponse(put=put, remove=gone[:CHANGES_MAX])


class Replication:
    """Replicates ACL records. Runs on the leader of each non-authoritative region."""

    def __init__(self, around: Surroundings, caller: Caller, config: AgentConfig) -> None:
        self._around = around
        self._caller = caller
        self._config = config
        self._copied_at: float | None = None

    @property
    def age_seconds(self) -> float:
        """Time since this leader last compared its records, or began to lead; 0 on a follower. Thread-safe."""
        copied_at = self._copied_at
        return 0.0 if copied_at is None else self._around.clock.monotonic() - copied_at

    async def run(self) -> None:
        """Copy until cancelled."""
        around, region, last_error = self._around, self._config.authoritative_region, ""
        self._copied_at = around.clock.monotonic()
        try:
            while True:
                try:
                    await self._copy(0.0 if last_error else WAIT_SECONDS)
                except OutriderError as error:
                    if last_error != type(error).__name__:
                        around.logger.warning(
                            "ACLs are not replicated: authoritative_region=%s reason=%r", region, str(error)
                        )
                    last_error = type(error).__name__
                    await asyncio.sleep(RETRY_SECONDS)
                else:
                    if last_error:
                        around.logger.info("ACLs are replicated: authoritative_region=%s", region)
                    self._copied_at, last_error = around.clock.monotonic(), ""
        finally:
            self._copied_at = None

    async def _copy(self, wait_seconds: float) -> None:
        around, config = self._around, self._config
        request = ReplicateRequest(
            region=config.authoritative_region, auth_token=config.acl.replication_token, min_query_index=1,
            max_query_time_seconds=wait_seconds, hashes=hashes_of(around.state()),
        )  # fmt: skip
        answer = await self._caller.call(REPLICATE, request, CALL_SECONDS)
        if answer.put or answer.remove:
            await around.propose(ChangeRecords(around.new_id(), around.now_ns(), answer.put, answer.remove))
