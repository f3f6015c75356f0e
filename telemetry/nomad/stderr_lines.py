"""Chooses the line of a task's stderr that explains its failure, and filters it as other quotes. Pure."""

import json
import re
from collections.abc import Collection, Iterator, Sequence

from telemetry.nomad.other_scripts import foreign_words, without_foreign_values
from telemetry.nomad.quoting import QUOTE_LETTERS_MAX, quote
from telemetry.nomad.secret_words import has_secret_word, up_to_secret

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
_SYSTEM_ERROR = re.compile(
    r"\b(?:no such file or directory|no space left on device|disk quota exceeded|read-only file system|permission denied"
    r"|operation not permitted|is a directory|not a directory|exec format error|too many open files|input/output error"
    r"|cannot allocate memory|address already in use|connection (?:refused|reset by peer|timed out)|broken pipe"
    r"|no route to host|network is unreachable|name or service not known|temporary failure in name resolution"
    r"|certificate verify failed)\b",
    re.IGNORECASE,
)
"""Fixed texts of the system. They hold no value, so they can pass the filter from anywhere in a line."""
_CLOSING = re.compile(
    r"previous errors?|errors? above|above errors?|see above|not recoverable|\b(?:exiting|aborting|giving up)\b"
    r"|\bexit(?:ed)? (?:with )?(?:code|status)|returned (?:non-zero exit )?status|\*\*\* \[.*\] Error \d|^rsync error: ",
    re.IGNORECASE,
)
"""A line that says only that there was an error."""
_CAUSE_LINES_MAX = 5
"""How far before such a line its error can be."""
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


def is_cut(tail: str) -> bool:
    """Return whether the log may have more before *tail*."""
    return len(tail.encode(errors="replace")) >= TAIL_BYTES


def stderr_line(tail: str, names: Collection[str] = (), start: int = 0) -> str:
    """Return the last error in the *tail* of a log without any value, or "". *names* are the job's own names.

    Only the lines that end after *start* count.
    """
    lines = [_COLOUR.sub("", line[:_LINE_LETTERS_MAX]).rstrip() for line in _lines_of(tail)]
    first = len(lines) - len(_lines_of(tail[start:]))
    if is_cut(tail):
        first = max(first, 1)  # The beginning of the first line is missing, and with it the label of a secret.
    line = _chosen([line for line in [*_without_keys(lines)][first:] if not _NO_MESSAGE.match(line)])
    line = _message_in(_ERRNO.sub("", line))
    # The prefix can have the word for a secret, so it is removed afterwards.
    text = _PREFIX.sub("", up_to_secret(line))
    text = without_foreign_values(_HOST_AND_PORT.sub(r"port \1", _PACKAGE.sub("", text)))
    kept = {*names, *_TECHNICAL.findall(text), *_MODULE.findall(text), *foreign_words(text)}
    return _with_system_error(quote(text, kept), line)


def _lines_of(text: str) -> list[str]:
    """`splitlines` also splits at characters such as U+2028, and would separate a secret from its label."""
    lines = text.split("\n")
    if not lines[-1]:
        lines.pop()
    return [_shown(line) for line in lines]


def _shown(line: str) -> str:
    """A progress bar overwrites its line after a carriage return. A label must still hide what follows it."""
    overwritten, _, shown = line.rstrip("\r").rpartition("\r")
    return line if has_secret_word(overwritten[-_LINE_LETTERS_MAX:]) else shown


def _with_system_error(quoted: str, line: str) -> str:
    """Add the system's error in *line* if the filter has removed it, as a part of text in quotes or brackets."""
    errors = _SYSTEM_ERROR.findall(line)
    if not errors or _SYSTEM_ERROR.search(quoted):
        return quoted
    error = errors[-1].lower()
    return f"{quoted[: QUOTE_LETTERS_MAX - len(error) - 2]}: {error}" if quoted else error


def _without_keys(lines: Sequence[str]) -> Iterator[str]:
    """Yield each line, but "" for those inside a key."""
    is_in_key = False
    for line in lines:
        yield "" if is_in_key else line
        is_in_key = (is_in_key or "-----BEGIN" in line) and "-----END" not in line


def _chosen(lines: Sequence[str]) -> str:
    """Return the last error. Without one, a script's last words are its error, but a routine entry of a log is not."""
    newest_first = [line for line in reversed(lines[-_LATER_LINES_MAX:]) if not _ROUTINE.match(line)]
    errors = [line for line in newest_first if _ERROR.search(line) or _SYSTEM_ERROR.search(line)]
    if not errors:
        return lines[-1] if lines and not _ROUTINE.match(lines[-1]) else ""
    if _CLOSING.search(errors[0]):
        place = newest_first.index(errors[0])
        near = newest_first[place : place + _CAUSE_LINES_MAX + 1]
        return next(filter(_SYSTEM_ERROR.search, near), errors[0])
    return errors[0]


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
