"""YAML read with the line of every value, so that a mistake in outrider.yaml is named by file, line and field.

A `Section` is one mapping of the file. Reading a key marks it as known; `finish` reports the keys nobody read and
names the nearest known one. Every mistake raises `SettingsError` with one sentence.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from pathlib import Path

import yaml

from compose.settings.yaml_loader import YamlError, load_nodes, pairs_of, value_of
from telemetry.scrape.duration import parse_duration
from telemetry.shared.invisible import numbered_lines, with_invisible

_BOOLEANS = {"true": True, "false": False}


class SettingsError(ValueError):
    """A setting cannot be used; the text names file, line, field, value and remedy."""


class Section:
    """One mapping of the file, at *path* within it ("" at the top)."""

    def __init__(
        self, file: str, path: str, node: yaml.MappingNode | None, line: int = 1, *, top: yaml.Node | None = None
    ) -> None:
        """Read the fields of *node*. If *node* is None, the section is empty and its errors point to *line*.

        *top* is the whole document, if *node* is a part of it.
        """
        self._top = top or node
        self._file = file
        self._path = path
        self._line = line if node is None else node.start_mark.line + 1
        self._known: list[str] = []
        self._values: dict[str, yaml.Node] = {}
        self._lines: dict[str, int] = {}
        """The line of every field, including null fields. Null means "not given", as tools write it for unset values."""
        for key, value in pairs_of(node) if node is not None else ():
            name = str(key.value)
            line = key.start_mark.line + 1
            if name in self._lines:
                raise SettingsError(f"{file}:{line}: {self.field(name)} appears twice; remove one of the two")
            self._lines[name] = line
            if not _is_null(value):
                self._values[name] = value

    def empty(self, name: str) -> Section:
        """Return an empty subsection called *name*. Its errors point to this section's line."""
        return Section(self._file, self.field(name), None, self._line, top=self._top)

    def field(self, name: str) -> str:
        """Return the full name of a field of this section, such as `links.runbooks`."""
        return f"{self._path}.{name}" if self._path else name

    def path_of(self, text: str) -> Path:
        """Return the path *text*, which is absolute or relative to this file."""
        return Path(self._file).parent / text

    def place_of(self, name: str) -> str:
        """Return the file, the line and the full name of a field, for an error that is found later."""
        return f"{self._file}:{self._lines.get(name, self._line)}: {self.field(name)}"

    def error(self, name: str, problem: str) -> SettingsError:
        """Return an error that reports *problem* for the field *name*."""
        return self._refusal(self._lines.get(name, self._line), f"{self.field(name)} {problem}")

    def _refusal(self, line: int, problem: str) -> SettingsError:
        """An invisible character changes how YAML is nested, so it can cause an error in any other line."""
        return SettingsError(with_invisible(f"{self._file}:{line}: {problem}", _texts_in(self._top)))

    def refuse_none_or_repeated(self, name: str, values: Sequence[str], noun: str) -> None:
        """Raise unless the list *name* has at least one of *values*, and none twice. *noun* says what one value is."""
        if not values:
            raise self.error(name, f"is empty; list at least one {noun}")
        for value, count in Counter(values).items():
            if count > 1:
                raise self.error(name, f"contains {value!r} more than once; list each {noun} only once")

    def refuse_secrets(self, *names: str) -> None:
        """Raise if one of the secrets *names* is given inline instead of as a file path."""
        for name in filter(self.has, names):
            raise self.error(
                name, f"must not be in outrider.yaml; put the secret into a file and set {name}_file to the file's path"
            )

    def has(self, name: str) -> bool:
        """Return whether *name* is given, and mark it as known."""
        self._known.append(name)
        return name in self._values

    def is_null(self, name: str) -> bool:
        """Return whether *name* is written as null, and mark it as known."""
        self._known.append(name)
        return name in self._lines and name not in self._values

    def text(self, name: str) -> str:
        """Return a text that must be given and must not be empty."""
        value = self.optional_text(name)
        if value is None:
            raise self.error(name, "is missing; write it here")
        return value

    def optional_text(self, name: str) -> str | None:
        """Return a text, or None when it is not given."""
        if not self.has(name):
            return None
        value = self._scalar(name)
        if not value:
            raise self.error(name, "is empty; give a value or remove the line")
        return value

    def names(self) -> list[str]:
        """Return the names of all fields, in the order of the file."""
        return list(self._values)

    def raw_text(self, name: str) -> str:
        """Return a text that must be given and may be empty or null."""
        if self.is_null(name):
            return ""
        if not self.has(name):
            raise self.error(name, "is missing; write it here")
        return self._scalar(name)

    def duration(self, name: str) -> float:
        """Return a duration in seconds that must be given and may be 0."""
        value = self.text(name)
        return self._converted(name, value, parse_duration, 'a duration such as "0s", "90s" or "1h"')

    def integer(self, name: str, default: int) -> int:
        """Return a whole number, or *default* when it is not given."""
        value = self.optional_text(name)
        if value is None:
            return default
        return self._converted(name, value, int, "a whole number such as 3")

    def boolean(self, name: str, *, default: bool) -> bool:
        """Return true or false, or *default* when it is not given."""
        value = self.optional_boolean(name)
        return default if value is None else value

    def optional_boolean(self, name: str) -> bool | None:
        """Return true or false, or None when it is not given."""
        value = self.optional_text(name)
        if value is None:
            return None
        if value.lower() not in _BOOLEANS:
            raise self.error(name, f"is {value!r}; write true or false")
        return _BOOLEANS[value.lower()]

    def seconds(self, name: str, default: float) -> float:
        """Return a duration in seconds, longer than 0, or *default* when it is not given."""
        value = self.optional_text(name)
        if value is None:
            return default
        seconds = self._converted(name, value, parse_duration, 'a duration such as "5s" or "1m"')
        if seconds <= 0:
            raise self.error(name, f"is {value!r}; it must be longer than 0s")
        return seconds

    def choice[T](self, name: str, choices: Mapping[str, T], default: T) -> T:
        """Return the entry of *choices* that the field *name* selects."""
        value = self.optional_text(name)
        return default if value is None else self._chosen(name, value, choices)

    def choices[T](self, name: str, choices: Mapping[str, T], default: tuple[T, ...]) -> tuple[T, ...]:
        """Return the entries of *choices* that the list *name* selects."""
        if not self.has(name):
            return default
        return tuple(self._chosen(name, str(item.value), choices) for item in self._items(name))

    def texts(self, name: str, default: tuple[str, ...]) -> tuple[str, ...]:
        """Return the text under *name*, or each text of the list there, or *default* when it is not given."""
        if not self.has(name):
            return default
        if not isinstance(node := self._values[name], yaml.SequenceNode):
            text = self.text(name)
            # Alertmanager splits e-mail addresses itself.
            if "," in text and "@" not in text and isinstance(node, yaml.ScalarNode) and not node.style:
                raise self.error(name, f"is {text!r}; write [{text}] for a list, or quote it if it is one value")
            return (text,)
        items = self._items(name)
        if not all(isinstance(item, yaml.ScalarNode) and item.value for item in items):
            raise self.error(name, "must be a list of strings; write each entry on its own line, as `- text`")
        for item in items:
            is_plain = isinstance(item, yaml.ScalarNode) and not item.style
            if is_plain and item.end_mark.line > item.start_mark.line:
                raise self.error(name, f"has {item.value!r} as one entry; check the commas and the indentation")
        return tuple(str(item.value) for item in items)

    def section(self, name: str) -> Section | None:
        """Return the mapping under *name*, or None when it is not given."""
        if not self.has(name):
            return None
        node = self._values[name]
        if not isinstance(node, yaml.MappingNode):
            raise self.error(name, "must be a mapping; indent its fields below it")
        return Section(self._file, self.field(name), node, top=self._top)

    def fields(self, name: str) -> Section:
        """Return the mapping under *name*, which is empty when it is not given."""
        return self.section(name) or self.empty(name)

    def sections(self, name: str) -> Iterator[Section]:
        """Yield the mappings of the list under *name*; none when it is not given."""
        if not self.has(name):
            return
        for number, item in enumerate(self._items(name)):
            if not isinstance(item, yaml.MappingNode):
                raise self.error(name, f"entry {number + 1} must be a mapping; write `- name: ...`")
            yield Section(self._file, f"{self.field(name)}[{number}]", item, top=self._top)

    def is_list(self, name: str) -> bool:
        """Return whether the field *name* is a list, and mark it as known."""
        return self.has(name) and isinstance(self._values[name], yaml.SequenceNode)

    def plain(self, name: str) -> object:
        """Return the field *name* as plain Python values: mappings, lists, strings, numbers."""
        self._known.append(name)
        return value_of(self._values[name])

    def error_at(self, path: Sequence[str | int], problem: str) -> SettingsError:
        """Return an error that reports *problem* for the nested value at *path*, relative to this section."""
        node, line, field = self._values[str(path[0])], self._lines[str(path[0])], self.field(str(path[0]))
        for step in path[1:]:
            if isinstance(step, int) and isinstance(node, yaml.SequenceNode):
                node, field = node.value[step], f"{field}[{step}]"
                line = node.start_mark.line + 1
            elif isinstance(node, yaml.MappingNode):
                key, node = next((key, value) for key, value in pairs_of(node) if str(key.value) == step)
                line, field = key.start_mark.line + 1, f"{field}.{step}"
        return self._refusal(line, f"{field} {problem}")

    def refuse(self, name: str, problem: str) -> None:
        """Raise if the removed setting *name* is given. It does not count as known, so no hint suggests it."""
        if name in self._lines:
            raise self.error(name, problem)

    def finish(self) -> None:
        """Raise if the section has an unknown key."""
        for name in self._lines:
            if name in self._known:
                continue
            near = get_close_matches(name, self._known, n=1, cutoff=0.0)
            hint = f"; did you mean {near[0]!r}?" if near else ""
            raise self.error(name, f"is not a known setting{hint}")

    def _items(self, name: str) -> list[yaml.Node]:
        node = self._values[name]
        if not isinstance(node, yaml.SequenceNode):
            raise self.error(name, "is not a list; write one `- ` line for each entry")
        return [item for item in node.value if not _is_null(item)]

    def _scalar(self, name: str) -> str:
        node = self._values[name]
        if not isinstance(node, yaml.ScalarNode):
            raise self.error(name, "is not a single value; write it on one line")
        return "" if node.tag == "tag:yaml.org,2002:null" else str(node.value)

    def _chosen[T](self, name: str, value: str, choices: Mapping[str, T]) -> T:
        if value not in choices:
            raise self.error(name, f"is {value!r}; choose one of {', '.join(choices)}")
        return choices[value]

    def _converted[T](self, name: str, value: str, convert: Callable[[str], T], wanted: str) -> T:
        try:
            return convert(value)
        except ValueError:
            raise self.error(name, f"is {value!r}; write {wanted}") from None


def _texts_in(node: yaml.Node | None) -> Iterator[tuple[str, str]]:
    """Yield the place and the text of every key and value."""
    match node:
        case yaml.ScalarNode():
            yield f"the text that begins in line {node.start_mark.line + 1}", str(node.value)
        case yaml.SequenceNode():
            for item in node.value:
                yield from _texts_in(item)
        case yaml.MappingNode():
            for key, value in node.value:
                yield from _texts_in(key)
                yield from _texts_in(value)


def _is_null(node: yaml.Node) -> bool:
    """Return whether *node* is an explicit null. An empty value counts as forgotten, not as null."""
    return isinstance(node, yaml.ScalarNode) and node.tag == "tag:yaml.org,2002:null" and node.value != ""


def read_nodes(text: str, file: str) -> yaml.Node | None:
    """Return the document in a YAML *text*; *file* names it in errors."""
    try:
        return load_nodes(text)
    except YamlError as error:
        raise SettingsError(with_invisible(f"{file}:{error.line}: {error.problem}", numbered_lines(text))) from None


def read_sections(text: str, file: str) -> Section:
    """Return the top section of a YAML *text*; *file* names it in errors."""
    node = read_nodes(text, file)
    if not isinstance(node, yaml.MappingNode):
        raise SettingsError(f"{file}:1: the file has no settings; start the file with `cluster: NAME`")
    return Section(file, "", node)
