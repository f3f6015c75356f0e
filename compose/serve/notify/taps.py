"""Makes a tap on a notification open its incident, and gives Slack a text for its preview.

Apprise has no field for some of this, so those requests are completed here.
"""

import json
from collections.abc import Callable
from typing import Any

import apprise
from apprise.plugins.bark import NotifyBark
from apprise.plugins.gotify import NotifyGotify
from apprise.plugins.ntfy import NotifyNtfy
from apprise.plugins.pagerduty import NotifyPagerDuty
from apprise.plugins.pushover import NotifyPushover
from apprise.plugins.slack import NotifySlack

from compose.serve.incidents.notifications import Notification

Options = dict[str, Any]
"""The keyword arguments of `requests.request`."""
_PUSHOVER_LETTERS_MAX = 512


def prepare(plugin: apprise.NotifyBase, notification: Notification) -> Callable[[Options], None] | None:
    """Give *plugin* the link, unless its URL has one. Return what must still be done to its request."""
    link = notification.link
    if isinstance(plugin, NotifySlack):
        return lambda options: _for_slack(options, notification)
    if not link:
        return None
    if isinstance(plugin, NotifyBark | NotifyNtfy | NotifyPagerDuty):
        plugin.click = plugin.click or link
    elif isinstance(plugin, NotifyPushover) and len(link) <= _PUSHOVER_LETTERS_MAX:
        plugin.supplemental_url = plugin.supplemental_url or link
    elif isinstance(plugin, NotifyGotify):
        extra = {"client::notification": {"click": {"url": link}}}
        return lambda options: _change_body(options, lambda body: body.setdefault("extras", {}).update(extra))
    return None


def _for_slack(options: Options, notification: Notification) -> None:
    preview = " ".join((f"{notification.title}.", *notification.lines[:1]))[:300]
    escaped = preview.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")

    def complete(body: dict[str, Any]) -> None:
        for attachment in body.get("attachments", ()):
            attachment.setdefault("fallback", escaped)
            if notification.link and attachment.get("title"):
                attachment.setdefault("title_link", notification.link)

    _change_body(options, complete)


def _change_body(options: Options, change: Callable[[dict[str, Any]], None]) -> None:
    """Apply *change* to a body that is a JSON object. A look-up of a Slack user has none."""
    try:
        body = json.loads(options.get("data") or "")
    except TypeError, ValueError:
        return
    if isinstance(body, dict):
        change(body)
        options["data"] = json.dumps(body)
