"""The functions of job files that read the user's files. Only commands offer them: an agent must not show its files.

Paths are relative to the working directory, as in Nomad's commands. Source: the function reference of Nomad's HCL2.
"""

import base64
import glob
import os
import posixpath
import re
from collections.abc import Mapping
from pathlib import Path

from agent.hcl.functions import MAX_TEXT_CHARACTERS, Function, Value, to_text

_CHOICE = re.compile(r"\{([^{}]*)\}")
_PATTERNS_MAX = 256


def _expanded(path: Value) -> str:
    return os.path.expanduser(to_text(path))  # noqa: PTH111 - Path would also normalize the text


def _exists(path: Value) -> bool:
    found = _expanded(path)
    if os.path.exists(found) and not os.path.isfile(found):  # noqa: PTH110, PTH113 - these never raise
        raise ValueError(f'"{found}" is not a regular file')
    return os.path.isfile(found)  # noqa: PTH113


def _bytes(path: Value) -> bytes:
    found = Path(_expanded(path))
    try:
        with found.open("rb") as file:
            data = file.read(MAX_TEXT_CHARACTERS + 1)
    except OSError as error:
        hint = "" if found.is_absolute() else f"; the path is relative to the working directory, {Path.cwd()}"
        raise ValueError(f'cannot read "{found}": {error.strerror}{hint}') from None
    if len(data) > MAX_TEXT_CHARACTERS:
        raise ValueError(f'"{found}" is larger than {MAX_TEXT_CHARACTERS} bytes; download it with an artifact block')
    return data


def _text(path: Value) -> Value:
    try:
        return _bytes(path).decode()
    except UnicodeDecodeError:
        raise ValueError(f'"{to_text(path)}" is not text in UTF-8; read it with filebase64()') from None


def _matching(folder: Value, pattern: Value) -> Value:
    root, waiting, found = _expanded(folder) or ".", [to_text(pattern)], set[str]()
    for _ in range(_PATTERNS_MAX):
        each = waiting.pop()
        if choice := _CHOICE.search(each):
            waiting += (each[: choice.start()] + word + each[choice.end() :] for word in choice[1].split(","))
        else:
            # Path.glob has no root_dir, and its ** leaves out files.
            found.update(glob.glob(each.replace("[^", "[!"), root_dir=root, recursive=True, include_hidden=True))  # noqa: PTH207
        if not waiting:
            return list[Value](sorted({posixpath.normpath(name) for name in found if Path(root, name).is_file()}))
    raise ValueError("the pattern has too many alternatives in braces; call fileset() several times")


FILE_FUNCTIONS: Mapping[str, Function] = {
    "abspath": Function(lambda path: posixpath.abspath(to_text(path)), 1, 1),
    "basename": Function(lambda path: posixpath.basename(to_text(path).rstrip("/")) or to_text(path)[:1] or ".", 1, 1),
    "dirname": Function(lambda path: posixpath.normpath(posixpath.dirname(to_text(path))), 1, 1),
    "file": Function(_text, 1, 1),
    "filebase64": Function(lambda path: base64.b64encode(_bytes(path)).decode(), 1, 1),
    "fileexists": Function(_exists, 1, 1),
    "fileset": Function(_matching, 2, 2),
    "pathexpand": Function(_expanded, 1, 1),
}
