"""Fits a notification to a service's size limit and markup. Pure."""

import re
from enum import Enum, auto
from typing import NamedTuple

from compose.serve.incidents.notifications import Notification

BYTES_MAX = 2_500
"""Apprise turns 4,096 bytes for ntfy into an attachment, and ntfy limits the whole JSON, in which a letter can grow."""
_TITLE_BYTES_MAX = 200
_LINE_BYTES_LEAST = 40
_CUT = " ..."
_BREAK = "\N{ZERO WIDTH SPACE}"
_ACTIVE = re.compile(r"(?<![^\W_])@|\](?=\()")
"""The start of a mention, and the middle of a link. Several services ignore a backslash before them."""
_MARKDOWN = re.compile(r"[\\`*_~|<>\[\]#]")


class Markup(Enum):
    """What a service does with the text that Apprise gives it."""

    PLAIN = auto()
    """It shows the text as it is, or Apprise escapes all of it."""
    MENTIONS = auto()
    """Apprise escapes Markdown, but mentions and links can remain."""
    MARKDOWN = auto()
    """It reads Markdown, although Apprise sends plain text."""
    FENCED = auto()
    """It reads Markdown, and has no escapes."""


class Fitted(NamedTuple):
    """What Apprise gets."""

    title: str
    body: str


def fitted(notification: Notification, markup: Markup, bytes_max: int) -> Fitted:
    """Shorten the longest lines until the title and the body have at most *bytes_max* together."""
    bytes_max = min(bytes_max, BYTES_MAX)
    title = _escaped(_cut(notification.title, min(_TITLE_BYTES_MAX, bytes_max // 2)), markup)
    has_link = notification.link and len(notification.link) <= bytes_max // 4
    last_lines = [f"Incident: {notification.link}"] if has_link else []
    if notification.alert:
        last_lines.append(f"Alert: {notification.alert}")
    lines = list(notification.lines)
    line_bytes = bytes_max
    while True:
        shown = [_escaped(_cut(line, line_bytes), markup) for line in lines]
        if markup is Markup.FENCED:
            shown = ["~~~~ text", *shown, "~~~~"]
        body = "\n".join((*shown, *last_lines))
        if len(f"{title}\r\n{body}".encode()) + len(lines) <= bytes_max or not lines:
            return Fitted(title, body or _CUT.strip())
        if line_bytes > _LINE_BYTES_LEAST:
            line_bytes = line_bytes * 9 // 10
        else:
            lines.pop()


def plainest(notification: Notification) -> Fitted:
    """Return a form that no service should reject for its content."""
    title = re.sub(r"[^A-Za-z0-9 :/,.-]", " ", notification.title)[:100]
    return Fitted(title, "The service refused the full text. Run outrider why")


def _cut(text: str, bytes_max: int) -> str:
    """Never keep a part of a command or of a name, which could mean something else."""
    if len(text.encode()) <= bytes_max:
        return text
    kept = text.encode()[: bytes_max - len(_CUT)].decode(errors="ignore").rpartition(" ")[0]
    if kept.count("`") % 2:
        kept = kept.rpartition("`")[0]
    return kept.rstrip() + _CUT


def _escaped(text: str, markup: Markup) -> str:
    if markup in {Markup.MENTIONS, Markup.MARKDOWN}:
        text = _ACTIVE.sub(rf"\g<0>{_BREAK}", text)
    if markup is Markup.MARKDOWN:
        text = _MARKDOWN.sub(r"\\\g<0>", text)
    return text
