"""The blocks of a job were dicts in 6adc53b. A program can still read them as dicts."""

import copy
from collections.abc import Mapping

import msgspec
import pytest

from agent.model.blocks import Update
from agent.model.job import Job, Resources, Task, TaskGroup

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

DATA = {"MaxParallel": 2, "Name": "a", "Unknown": {"Deep": [1]}, "Empty": ""}
"""Each type of block lacks some of these keys, and has others with defaults."""

FIELDS = [
    (owner, field)
    for owner in (Job, TaskGroup, Task, Resources)
    for field in msgspec.structs.fields(owner)
    if "agent.model.blocks" in str(field.type) and "Any" in str(field.type)
]
READS = [
    dict,
    len,
    list,
    bool,
    lambda block: list(reversed(block)),
    lambda block: (block["MaxParallel"], block["Unknown"]["Deep"]),
    lambda block: (block.get("Name"), block.get("Canary"), block.get("Canary", 5)),
    lambda block: ("Empty" in block, "Canary" in block),
    lambda block: ([*block.keys()], [*block.values()], [*block.items()]),
    lambda block: ({**block}, block.copy(), block | {"Name": "b"}, {"Name": "b"} | block),
    lambda block: (block == DATA, block != DATA, block == {}, block != {}),
    lambda block: isinstance(block, Mapping),
]


def block_of(owner, field):
    """Return the block that *owner* has in *field* after it was decoded from `DATA`."""
    shape = str(field.type)
    data, place = ([DATA], 0) if "list[" in shape else ({"a": DATA}, "a") if "dict[" in shape else (DATA, None)
    found = getattr(msgspec.convert({field.encode_name: copy.deepcopy(data)}, owner), field.name)
    return found if place is None else found[place]


def test_every_block_reads_like_its_stored_data():
    """It has the keys that were given, also unknown ones, and no defaults."""
    expected = [read(DATA) for read in READS]

    found = {(owner, field.name): [read(block_of(owner, field)) for read in READS] for owner, field in FIELDS}

    assert len(found) >= 23
    assert dict.fromkeys(found, expected) == found


def test_a_missing_key_raises_and_a_write_is_refused():
    """The state shares its jobs, so nothing may change one."""
    block = TaskGroup(update={"MaxParallel": 2}).update

    with pytest.raises(KeyError):
        block["Canary"]
    with pytest.raises(TypeError):
        block["Canary"] = 1


def test_a_block_that_was_made_from_fields_reads_like_its_fields():
    """Also a changed copy of a stored block."""
    changed = msgspec.structs.replace(TaskGroup(update={"MaxParallel": 2}).update, max_parallel=3)

    assert (3, 0) == (changed["MaxParallel"], dict(changed)["Canary"])


@pytest.mark.filterwarnings("error")
def test_only_the_use_as_a_dict_warns():
    """The product tests, compares and hashes blocks."""
    block = TaskGroup(update={"MaxParallel": 2}).update

    assert block
    assert {Update(max_parallel=2)} == {block}
    assert Update() != block
    with pytest.warns(DeprecationWarning, match="Block.keys"):
        block.keys()
