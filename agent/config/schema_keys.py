"""Describes the blocks of the configuration file: keys, blocks, and the states of a key."""

from dataclasses import dataclass
from enum import Enum


class Kind(Enum):
    """The type of a value; each member's value is the type's name in error messages."""

    STRING = "a string"
    BOOL = "true or false"
    INT = "a whole number without a unit"
    FLOAT = "a number"
    DURATION = "a duration such as 30s, 5m or 1h30m"
    SIZE = "a size such as 500MB or 2GiB"
    STRINGS = "a list of strings"
    STRING_MAP = "a map of strings"
    PATH = "a path"
    ANYTHING = "a value"


class KeySupport(Enum):
    """What Outrider does with a key."""

    WORKING = "it has its effect"
    ACCEPTED = "Nomad has it, Outrider not yet: one warning lists such keys"
    MOOT = "it switches off what Outrider does not do: nothing to say"
    PROTECTIVE = "it protects and is not there yet: an error when set, never ignored"
    REFUSED = "it will not come: an error that says why"


class Merge(Enum):
    """How a later file changes an earlier value; maps always merge key by key.

    Source: the Merge functions of Nomad's agent, where the values "", 0, false and [] count as not given.
    """

    REPLACE = "replace, unless the later value is empty"
    ALWAYS = "replace, empty or not"
    APPEND = "append"


@dataclass(frozen=True, slots=True)
class Key:
    """One key of a block.

    `why` is its purpose, and for a REFUSED or PROTECTIVE key what to do instead. `field` is the attribute of the
    block's dataclass ("" for none). `minimum` and `maximum` are inclusive, in the file's unit (seconds for durations).
    """

    name: str
    kind: Kind
    why: str
    state: KeySupport = KeySupport.WORKING
    field: str = ""
    merge: Merge = Merge.REPLACE
    minimum: float | None = None
    maximum: float | None = None
    choices: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class BlockSpec:
    """A block with its keys and inner blocks.

    A `labelled` block has a name: plugin "raw_exec" { … }. If it defines keys, any name is allowed. An `open` block
    accepts and ignores unknown keys. A `whole` block replaces earlier ones completely: what it leaves out is off, so
    all its keys with a field are BOOL.
    """

    name: str
    why: str
    keys: tuple[Key, ...] = ()
    blocks: tuple[BlockSpec, ...] = ()
    state: KeySupport = KeySupport.WORKING
    labelled: bool = False
    whole: bool = False
    open: bool = False
    is_switch: bool = False
    """Whether writing the block, even empty, turns something on."""

    @property
    def entries(self) -> tuple[Key | BlockSpec, ...]:
        """Keys, then inner blocks, in the order of the schema."""
        keys: tuple[Key | BlockSpec, ...] = self.keys
        return keys + self.blocks

    def find(self, name: str) -> Key | BlockSpec | None:
        """Return the key or inner block of that name."""
        return next((entry for entry in self.entries if entry.name == name), None)

    @property
    def names(self) -> tuple[str, ...]:
        """All names that the block may have, sorted."""
        return tuple(sorted(entry.name for entry in self.entries))


def working(
    name: str,
    kind: Kind,
    why: str,
    *,
    field: str | None = None,
    merge: Merge = Merge.REPLACE,
    minimum: float | None = None,
    maximum: float | None = None,
    choices: tuple[str, ...] = (),
) -> Key:
    """Describe a key that works; its field has the same name, for durations with _seconds."""
    named = field if field is not None else f"{name}_seconds" if kind is Kind.DURATION else name
    return Key(name, kind, why, KeySupport.WORKING, named, merge, minimum, maximum, choices)


def accepted(name: str, why: str = "") -> Key:
    """Describe a key that has no effect yet, whatever its value; Nomad's reference says what it is for."""
    return Key(name, Kind.ANYTHING, why, KeySupport.ACCEPTED)


def moot(name: str, why: str, kind: Kind = Kind.ANYTHING) -> Key:
    """Describe a key that disables a feature that Outrider does not have. With a *kind*, its value is stored."""
    return Key(name, kind, why, KeySupport.MOOT, "" if kind is Kind.ANYTHING else name)


def protective(name: str, kind: Kind, why: str) -> Key:
    """Describe a key that protects something, so that ignoring it would be dangerous."""
    return Key(name, kind, why, KeySupport.PROTECTIVE)


def accepted_block(name: str, why: str = "") -> BlockSpec:
    """Describe a block that has no effect yet, whatever its contents."""
    return BlockSpec(name, why, state=KeySupport.ACCEPTED)
