"""Turns plain texts into HTML for the web pages. Every text is escaped first. Pure."""

import re

from markupsafe import Markup, escape

from telemetry.alerting.records import Subject

_QUOTED = re.compile(r"`([^`\n]+)`")
_WITH_HYPHEN = re.compile(r"(?<!\S)[^\s-]*-\S*")
_DEFAULT_PREFIX = re.compile(r"(\A|, |\b[Jj]obs? |depends on |through )default/")
_IN_DEFAULT = re.compile(r' in namespace (?:"default"|default(?= ))')


def prose(text: str) -> Markup:
    """Return one of Outrider's own sentences, with the parts between backticks as code."""
    html = _QUOTED.sub(lambda quoted: f"<code>{unbroken(quoted[1])}</code>", str(escape(text)))
    return Markup(html)  # noqa: S704 - it was escaped


def command_line(text: str) -> Markup:
    """Return a command that wraps only between its words."""
    return Markup(unbroken(str(escape(text))))  # noqa: S704 - it was escaped


def unbroken(escaped: str) -> str:
    """Mark the words of an *escaped* text that have a hyphen, because a browser would break the line after it."""
    return _WITH_HYPHEN.sub(r'<span class="word">\g<0></span>', escaped)


def job_label(job: Subject) -> str:
    """Return a job's whole ID, with its namespace unless that is the default one."""
    namespace, name = job[:2]
    return name if namespace == "default" else f"{namespace}/{name}"


def without_default(text: str, namespace: str = "default") -> str:
    """Leave the default namespace out of a text for a terminal, unless that is about a job of another *namespace*."""
    if namespace != "default":
        return text
    return _IN_DEFAULT.sub("", _DEFAULT_PREFIX.sub(r"\1", text), count=1)
