"""Sends notifications with Apprise. Importing this module costs 20 MB, so only `urls.services_of` does.

A URL is a secret. No text of Apprise or of an exception leaves this module, because each can quote a part of it.
"""

import hashlib
import re
import threading
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlencode

import apprise
import msgspec
from apprise.plugins.custom_form import NotifyForm
from apprise.plugins.custom_json import NotifyJSON
from apprise.plugins.custom_xml import NotifyXML
from apprise.plugins.email import NotifyEmail
from apprise.plugins.jira import NotifyJira
from apprise.plugins.matrix import NotifyMatrix
from apprise.plugins.ntfy import NotifyNtfy
from apprise.plugins.opsgenie import NotifyOpsgenie
from apprise.plugins.pagerduty import NotifyPagerDuty
from apprise.plugins.workflows import NotifyWorkflows
from msgspec.structs import replace

from compose.serve.incidents.notifications import Notification, NotificationState
from compose.serve.notify import taps
from compose.serve.notify.attempt import attempt
from compose.serve.notify.fitting import Fitted, Markup, fitted, plainest
from compose.serve.notify.opsgenie import close_by_alias
from compose.serve.notify.service import keep_urls_out_of_the_log

ANSWER_SECONDS = 60
"""A service that answers later gets the message again."""


class _Loudness(NamedTuple):
    """The URL parameter that makes a service loud or quiet."""

    parameter: str
    loud: str
    quiet: str


_VOLUMES = {
    "ntfy": _Loudness("priority", "max", "low"),
    "Gotify": _Loudness("priority", "high", "moderate"),
    "Pushover": _Loudness("priority", "high", "moderate"),
    "Telegram": _Loudness("silent", "no", "yes"),
    "Discord": _Loudness("flags", "0", "4096"),
    "Bark": _Loudness("level", "timeSensitive", "passive"),
    "Opsgenie": _Loudness("priority", "P1", "P3"),
    "Jira": _Loudness("priority", "P1", "P3"),
}
_MARKUPS = {
    "Discord": Markup.MARKDOWN,
    "Mattermost": Markup.MARKDOWN,
    "Zulip": Markup.FENCED,
    "Matrix": Markup.MENTIONS,
}
_KEY_PARAMETERS = ("dedup", "alias", "entity_id")
"""The names that pagers have for the key of an incident."""
_TEAMS_BYTES_MAX = 28_000
"""Apprise cuts the text at 1,000 characters. Microsoft's guide to incoming webhooks and workflows allows 28 KB."""
_NTFY_TOPIC = re.compile(r"[\w-]{1,64}", re.ASCII)
"""Apprise takes a host without a topic for a topic on the public server."""


class AppriseService:
    """The service at *url*, which is URL *number*. Apprise keeps logins in *folder*. Raises ValueError."""

    def __init__(self, url: str, number: int, folder: Path | None) -> None:
        keep_urls_out_of_the_log()
        self._url = url
        self._given = {name.lower() for name, _ in parse_qsl(url.partition("?")[2])}
        self._asset = apprise.AppriseAsset(
            app_id="Outrider",
            app_desc="Outrider",
            app_url="",
            image_url_mask="",
            image_url_logo="",
            async_mode=False,
            interpret_emojis=False,
            service_timeout=0,
            storage_path=str(folder) if folder else None,
            storage_mode=apprise.PersistentStoreMode.FLUSH,
        )
        plugin = self._plugin({})
        if len(plugin) > 1:
            # A retry for one target would repeat the message at the others.
            raise ValueError(f"has {len(plugin)} recipients; write one URL for each")
        if isinstance(plugin, NotifyNtfy) and not any(map(_NTFY_TOPIC.fullmatch, plugin.topics)):
            raise ValueError("has no valid topic; write ntfys://HOST/TOPIC, with letters, digits, - and _ in the topic")
        self._kind = str(plugin.service_name)
        self.name = f"{self._kind} (URL {number})"
        self.id = hashlib.sha256(url.encode()).hexdigest()[:12]
        # Apprise follows redirects by default, so only a URL that has the parameter accepts one.
        self._accepts_redirects = "redirect" in self._given and bool(plugin.redirects)
        self.pause_seconds = float(plugin.request_rate_per_sec)
        arguments: Mapping[str, Any] = plugin.template_args
        has_actions = "map" in arguments.get("action", {}).get("values", ())
        self._key_parameter = next((name for name in _KEY_PARAMETERS if has_actions and name in arguments), "")
        self.is_pager = bool(self._key_parameter)
        self._reads_alerts = isinstance(plugin, NotifyJSON)
        self.needs_every_end = self.is_pager or isinstance(plugin, NotifyJSON | NotifyForm | NotifyXML)
        is_markdown = plugin.resolve_format(apprise.NotifyFormat.TEXT) == apprise.NotifyFormat.MARKDOWN
        self._markup = _MARKUPS.get(self._kind, Markup.MENTIONS if is_markdown else Markup.PLAIN)
        # The escapes that Apprise adds count towards the limit.
        self._bytes_max = plugin.body_maxlen * 4 // 5 if is_markdown else plugin.body_maxlen
        # SMTP has one timeout for all steps.
        self._timeout_parameter = "cto" if isinstance(plugin, NotifyEmail) else "rto"
        # Apprise numbers the messages of a Matrix user in its store, and Matrix drops a repeated number.
        has_session = isinstance(plugin, NotifyMatrix) and bool(plugin.user and plugin.password)
        self._turn: AbstractContextManager[object] = threading.Lock() if has_session else nullcontext()

    def send(self, notification: Notification, *, is_short: bool = False) -> None:
        """Return once the service has accepted *notification*. Thread-safe. Raises NotSent."""
        closes_incidents = self.is_pager and not notification.state.is_firing
        for key in notification.keys if closes_incidents else notification.keys[-1:]:
            if is_short:
                self._post(replace(notification, alerts=(), link="", lines=()), key, plainest(notification))
            else:
                self._post(notification, key, fitted(notification, self._markup, self._bytes_max))

    def _post(self, notification: Notification, key: str, text: Fitted) -> None:
        with self._turn:
            plugin = self._plugin(self._parameters(notification, key))
            attempt(
                lambda: self._notify(plugin, notification, text),
                taps.prepare(plugin, notification),
                accepts_redirects=self._accepts_redirects,
            )

    def _notify(self, plugin: apprise.NotifyBase, notification: Notification, text: Fitted) -> bool:
        if isinstance(plugin, NotifyOpsgenie | NotifyJira) and not notification.state.is_firing:
            return close_by_alias(plugin, text.body)
        if isinstance(plugin, NotifyJSON):
            plugin.payload_extras.update(key=notification.keys[0], alerts=msgspec.to_builtins(notification.alerts))
        if isinstance(plugin, NotifyPagerDuty) and plugin.source == plugin.template_tokens["source"]["default"]:
            plugin.source = notification.cluster or plugin.app_id
        sender = apprise.Apprise(plugin, asset=self._asset)
        with sender.notify(text.body, text.title, self._type_of(notification), apprise.NotifyFormat.TEXT) as result:
            return bool(result)

    def _parameters(self, notification: Notification, key: str) -> dict[str, str]:
        """The URL can choose its own timeout, and how loud a page is."""
        defaults = {self._timeout_parameter: str(ANSWER_SECONDS)}
        fixed = {"overflow": "truncate"}
        if volume := _VOLUMES.get(self._kind):
            defaults[volume.parameter] = volume.loud
            if not notification.is_loud:
                fixed[volume.parameter] = volume.quiet
        if self.is_pager:
            fixed |= {self._key_parameter: key, "action": "map"}
        if self._markup is Markup.MARKDOWN:
            fixed["format"] = "text"
        return {name: value for name, value in defaults.items() if name not in self._given} | fixed

    def _plugin(self, parameters: Mapping[str, str]) -> apprise.NotifyBase:
        url = self._url
        if parameters:
            url += ("&" if "?" in url else "?") + urlencode(parameters)
        try:
            plugin = apprise.Apprise.instantiate(url, self._asset)
        except Exception:  # noqa: BLE001
            plugin = None
        if plugin is None:
            raise ValueError(
                "is not a URL that Apprise can use. It must begin with the name of the service, as in"
                " ntfys://HOST/TOPIC, or jsons://HOST/PATH for a webhook"
            )
        if isinstance(plugin, NotifyWorkflows):
            plugin.body_maxlen = _TEAMS_BYTES_MAX
        return plugin

    def _type_of(self, notification: Notification) -> apprise.NotifyType:
        """A service shows a success in green. But pagers and programs need it to close an incident."""
        if notification.state.is_firing:
            is_page = notification.state is NotificationState.CRITICAL and not notification.is_outdated
            return apprise.NotifyType.FAILURE if is_page else apprise.NotifyType.WARNING
        is_recovery = notification.state is NotificationState.RESOLVED and not notification.word
        return (
            apprise.NotifyType.SUCCESS
            if is_recovery or self.is_pager or self._reads_alerts
            else apprise.NotifyType.INFO
        )
