"""Commands about records, and the upgrade of a state that release 0.1.0 created."""

import msgspec

from agent.model.command import ChangeRecords, DeleteRecord, PutRecord, Result
from agent.model.kinds import KINDS, unpack
from agent.model.records import BUILT_IN, HostVolume, Named, Namespace, NodePool, Record, RootKey, Variable
from agent.state.draft import Draft
from agent.state.store import State

CONFLICT_STATUS = 409


def put(draft: Draft, command: PutRecord) -> Result:
    """Insert or replace a record."""
    try:
        record = unpack(command.record)
    except (KeyError, msgspec.MsgspecError, UnicodeDecodeError) as error:
        return Result(index=draft.index, error=f"damaged record: {error}", status=500)
    if problem := _conflict(draft.get(type(record), record.key), command.check_index):
        return Result(index=draft.index, error=problem, status=CONFLICT_STATUS)
    if isinstance(record, Variable | HostVolume) and draft.get(Namespace, record.namespace) is None:
        return Result(index=draft.index, error=f'namespace "{record.namespace}" does not exist', status=400)
    if isinstance(record, Variable) and draft.get(RootKey, record.key_id) is None:
        return Result(index=draft.index, error="the root key was removed meanwhile; try again", status=500)
    draft.put(record)
    return Result(index=draft.index)


def delete(draft: Draft, command: DeleteRecord) -> Result:
    """Remove an unused record. A missing record is not an error."""
    old = draft.get(KINDS[command.table], command.key) if command.table in KINDS else None
    if problem := _conflict(old, command.check_index):
        return Result(index=draft.index, error=problem, status=CONFLICT_STATUS)
    if old is not None:
        if problem := _in_use(draft.state, old):
            return Result(index=draft.index, error=problem, status=400)
        draft.remove(old)
    return Result(index=draft.index)


def change(draft: Draft, command: ChangeRecords) -> Result:
    """Write and remove several records atomically: if one change is refused, all are."""
    results = [put(draft, PutRecord("", command.at, each)) for each in command.put]
    results += [delete(draft, DeleteRecord("", command.at, *each)) for each in command.remove]
    return next((each for each in results if each.error), Result(index=draft.index))


def upgrade(draft: Draft) -> None:
    """Enable the features added after release 0.1.0, and create the namespaces and node pools that are in use."""
    draft.upgraded = True
    for record in implied(draft.state):
        if draft.get(type(record), record.key) is None:
            draft.put(record)


def implied(state: State) -> list[Named]:
    """Return the built-in namespace and node pools, and those that jobs and nodes name."""
    jobs, nodes = state.jobs_by_key.values(), state.nodes_by_id.values()
    pools = {job.node_pool for job in jobs} | {node.node_pool for node in nodes}
    return [
        *BUILT_IN,
        *(Namespace(name=name) for name in sorted({job.namespace for job in jobs} - {"default"})),
        *(NodePool(name=name) for name in sorted(pools - {"", "all", "default"})),
    ]


def _conflict(old: Record | None, check_index: int | None) -> str:
    index = old.modify_index if old is not None else 0
    return "" if check_index in {None, index} else f"it was last changed at index {index}, not at {check_index}"


def _in_use(state: State, record: Record) -> str:
    jobs = (job for job in state.jobs_by_key.values() if job.status != "dead")
    match record:
        case Namespace(name=name):
            if any(job.namespace == name for job in jobs):
                return f'namespace "{name}" has non-terminal jobs; stop them first'
            if state.owned(Variable, name) or any(each.namespace == name for each in state.all(HostVolume)):
                return f'namespace "{name}" has variables or volumes; remove them first'
        case NodePool(name=name):
            if any(job.node_pool == name for job in jobs) or any(node.node_pool == name for node in state.nodes()):
                return f'node pool "{name}" has nodes or non-terminal jobs'
        case RootKey(key_id=key_id):
            if any(each.key_id == key_id for each in state.all(Variable)):
                return "the root key still encrypts variables; rotate with -full first"
        case _:
            pass
    return ""
