"""The HCL syntax tree: immutable, unevaluated nodes with source positions."""

from collections.abc import Iterator

import msgspec

from agent.errors import ConfigError


class Position(msgspec.Struct, frozen=True, gc=False):
    """A place in a file; line and column count from 1. Line 0 means the whole source, such as a flag."""

    file: str
    line: int = 0
    column: int = 0

    def __str__(self) -> str:
        return f"{self.file}:{self.line}" if self.line else self.file

    @property
    def exact(self) -> str:
        """The place with its column."""
        return f"{self.file}:{self.line}:{self.column}" if self.line else self.file


class HclError(ConfigError):
    """An HCL syntax or evaluation error. The message begins with file:line:column."""

    def __init__(self, position: Position, message: str) -> None:
        super().__init__(f"{position.exact}: {message}")
        self.position = position


class Expression(msgspec.Struct, frozen=True, gc=False):
    """Anything that has a value; `position` is its first character."""

    position: Position


class Literal(Expression, frozen=True):
    """A number, bool, null, or a string without interpolation."""

    value: str | int | float | bool | None


class Interpolation(msgspec.Struct, frozen=True, gc=False):
    """A ${...} in a string; `source` is its text, braces included."""

    expression: Expression
    source: str


class Template(Expression, frozen=True):
    """A string with at least one interpolation."""

    parts: tuple[str | Interpolation, ...]


class ListExpression(Expression, frozen=True):
    """[a, b]."""

    items: tuple[Expression, ...]


class ObjectExpression(Expression, frozen=True):
    """{ key = value }; a key that is a bare word is a Literal."""

    items: tuple[tuple[Expression, Expression], ...]


class Name(Expression, frozen=True):
    """A bare word at the root of a reference: var, local, each, attr …."""

    name: str


class Index(Expression, frozen=True):
    """base[key]; base.key is the same with a literal key."""

    base: Expression
    key: Expression


class Splat(Expression, frozen=True):
    """base[*] followed by the accesses in `keys`, taken from each element."""

    base: Expression
    keys: tuple[Expression, ...]


class Unary(Expression, frozen=True):
    """-x or !x."""

    operator: str
    operand: Expression


class Binary(Expression, frozen=True):
    """left operator right."""

    operator: str
    left: Expression
    right: Expression


class Conditional(Expression, frozen=True):
    """test ? yes : no."""

    test: Expression
    yes: Expression
    no: Expression


class Call(Expression, frozen=True):
    """function(arguments…); `expand` says that the last argument is a list to be spread."""

    function: str
    arguments: tuple[Expression, ...]
    expand: bool


class For(Expression, frozen=True):
    """[for k, v in source : value if test], or with a `key` the object form; `group` is the trailing …."""

    key_name: str
    value_name: str
    source: Expression
    key: Expression | None
    value: Expression
    test: Expression | None
    group: bool


class Attribute(msgspec.Struct, frozen=True, gc=False):
    """name = value."""

    name: str
    value: Expression
    position: Position


class Block(msgspec.Struct, frozen=True, gc=False):
    """type "label" … { body }."""

    type: str
    labels: tuple[str, ...]
    body: Body
    position: Position


class Body(msgspec.Struct, frozen=True, gc=False):
    """Attributes and blocks in the order of the text."""

    items: tuple[Attribute | Block, ...]
    position: Position

    @property
    def attributes(self) -> Iterator[Attribute]:
        """The attributes, in order."""
        return (item for item in self.items if isinstance(item, Attribute))

    @property
    def blocks(self) -> Iterator[Block]:
        """The blocks, in order."""
        return (item for item in self.items if isinstance(item, Block))
