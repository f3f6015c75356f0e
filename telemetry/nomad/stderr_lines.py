"""Chooses the line of a task's stderr that explains its failure, and filters it as other quotes. Pure."""

import json
import re
from collections.abc import Collection, Iterator, Sequence

from telemetry.nomad.quoting import quote

TAIL_BYTES = 16_384
"""The trace of a Java program can be 10 kB long."""
_LINE_LETTERS_MAX = 1_000
_LATER_LINES_MAX = 20
"""An error that is followed by more ordinary lines did not end the task."""

_COLOUR = re.compile(r"\x1b\[[\d;]*[A-Za-z]")
_NO_MESSAGE = re.compile(
    r"\s|\W*$|Traceback \(most|During handling of|The above exception|goroutine \d+ |created by |exit status \d+$"
    r"|\[signal |Node\.js v\d|Require stack:|- /|node:[\w/]+:\d+$|Emitted 'error' event|note: run with|stack backtrace:"
    r"|npm (?:ERR!|error) |runtime stack:|[\w./*()\[\]-]+\((?:0x|\{|\.\.\.|\)).*$"
)
"""Frames, which are indented except in Go, and the lines that runtimes print around them."""
_ERROR = re.compile(
    r"\w(?:Error|Exception)\b|(?i:\b(?:error|err|exception|fatal|panic(?:ked)?|emerg|crit(?:ical)?|fail(?:ed|ure)?|cannot|can't"
    r"|could not|couldn't|unable|denied|refused|not found|no such|invalid|missing|unbound|not set|required|illegal)\b)"
)
_ROUTINE = re.compile(
    r"^.{0,60}?(?:\b(?:INFO|DEBUG|TRACE|WARN(?:ING)?)\b|(?i:level\"?[=:] ?\"?(?:info|debug|trace|warn)))"
)
_LOGFMT = re.compile(r'\b(msg|message|err|error)=("(?:[^"\\]|\\.)*"|\S+)')
_PREFIX = re.compile(
    r"""^(?:Caused\ by:\ |Exception\ in\ thread\ "[^"]*"\ |Uncaught\ |\[[^\]]*\]:?\ |[\d/:.,TZ+#-]{3,}\ |-+[ ]
    |(?:ERROR|FATAL|CRITICAL):(?:root:)?\ *|(?:ERROR|FATAL|CRITICAL)\ +|\S+:\ (?:line\ )?\d+:\ )+""",
    re.VERBOSE,
)
"""Times, levels, and the script's name and line."""
_PACKAGE = re.compile(r"\b(?:[a-z]\w*\.)+(?=[A-Z]\w*(?:Error|Exception)\b)")
_ERRNO = re.compile(r"\[Errno -?\d+\] |(?<=\()\d+: ")
_HOST_AND_PORT = re.compile(r"(?<![\w:/@.])(?:\d{1,3}(?:\.\d{1,3}){3}|localhost|::1?):(\d{1,5})\b(?!: bind)")
_TECHNICAL = re.compile(r"\b(?:[A-Z][A-Za-z]{0,30}(?:Error|Exception)|E[A-Z]{4,12}|[A-Z]{2,12}(?:_[A-Z]{2,12}){1,4})\b")
"""The names of exceptions, of system errors and of environment variables."""
_MODULE = re.compile(r"""(?:No module named|Cannot find module) ['"]([a-z][a-z_-]{1,24})['"]""")


def stderr_line(tail: str, names: Collection[str] = ()) -> str:
    """Return the last error in the *tail* of a log without any value, or "". *names* are the job's own names."""
    lines = [_COLOUR.sub("", line[:_LINE_LETTERS_MAX]).rstrip() for line in tail.splitlines()]
    if len(tail) >= TAIL_BYTES:
        del lines[0]  # Its beginning is missing, and with it the label of a secret.
    line = _chosen([line for line in _outside_keys(lines) if not _NO_MESSAGE.match(line)])
    line = _ERRNO.sub("", line)
    line = _HOST_AND_PORT.sub(r"port \1", _PACKAGE.sub("", _PREFIX.sub("", _message_in(line))))
    return quote(line, {*names, *_TECHNICAL.findall(line), *_MODULE.findall(line)})


def _outside_keys(lines: Sequence[str]) -> Iterator[str]:
    is_in_key = False
    for line in lines:
        if not is_in_key:
            yield line
        is_in_key = (is_in_key or "-----BEGIN" in line) and "-----END" not in line


def _chosen(lines: Sequence[str]) -> str:
    """Return the last error. Without one, a script's last words are its error, but a routine entry of a log is not."""
    errors = (line for line in reversed(lines[-_LATER_LINES_MAX:]) if _ERROR.search(line) and not _ROUTINE.match(line))
    last = lines[-1] if lines and not _ROUTINE.match(lines[-1]) else ""
    return next(errors, last)


def _message_in(line: str) -> str:
    """Return the message and the error of a structured entry, or else the whole *line*."""
    fields: object = {name: value.strip('"').replace('\\"', '"') for name, value in _LOGFMT.findall(line)}
    if line.startswith("{"):
        try:
            fields = json.loads(line)
        except ValueError, RecursionError:
            return ""
    elif "level=" not in line:
        return line
    parts = (fields.get(name) for name in ("msg", "message", "err", "error")) if isinstance(fields, dict) else ()
    return ": ".join(part for part in parts if isinstance(part, str)) or line
