"""Prints untrusted text, such as a job name, with terminal control characters escaped.

Commands print with `say` and `say_lines`. Only JSON and the bytes of logs, files and tasks are printed raw.
"""

from typing import NoReturn

import click


def printable(text: str) -> str:
    r"""Return *text* as one line, with an escape such as `\n` or `\x1b` for each control or invisible character."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else each.encode("unicode_escape").decode() for each in text)


def say(*lines: str, err: bool = False) -> None:
    """Print each of *lines* as exactly one line; with *err* on standard error."""
    for line in lines:
        click.echo(printable(line), err=err)


def say_lines(text: str, *, err: bool = False, nl: bool = True) -> None:
    """Print *text* with its line breaks and tabs. Pass each name in it through a table or `printable` first."""
    lines = ("\t".join(map(printable, line.split("\t"))) for line in text.split("\n"))
    click.echo("\n".join(lines), err=err, nl=nl)


def fail(message: str, code: int = 1) -> NoReturn:
    """Print *message* on standard error, and exit with *code*."""
    say_lines(message, err=True)
    raise SystemExit(code)


def cut(name: str, letters: int) -> str:
    """Return *name* with at most this many *letters*. A cut one must not look like the name of something else."""
    return name if len(name) <= letters else f"{name[: letters - 1]}…"
