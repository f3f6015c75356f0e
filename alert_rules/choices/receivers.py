"""Notification channels, each a frozen type with only the settings that an operator needs.

`kind` is the channel's name in outrider.yaml, and `since` the first Alertmanager that supports it. `takes_heartbeat`
means that a machine may read it, so one message a minute is acceptable. For a discontinued service, `retired` explains
what to do. Each field's `Option` annotation drives outrider.yaml, the reference page and the version check. Secrets are
always file paths as Alertmanager sees them; it reads them for each notification.

Source of every version: Alertmanager's CHANGELOG, verified with `amtool check-config` of 0.25 and 0.33. A setting
counts from the first release in which it works. 0.27 has `webhook_url_file` but rejects it, and 0.26 has `url_file` but
crashes when that webhook fails. Both work in 0.28.
"""

from collections.abc import Mapping
from dataclasses import MISSING, dataclass, field, fields
from typing import Annotated, Any, ClassVar, get_type_hints

from alert_rules.choices.versions import AlertmanagerVersion as Version
from telemetry.shared.address import is_host_port, remedy

_JIRA = "api.atlassian.com"

OptionValue = str | int | bool | list[str]


@dataclass(frozen=True, slots=True)
class Option:
    """The metadata of one channel setting.

    *key* is its name in outrider.yaml, if that is not a valid Python name. *since* is the first Alertmanager in which
    it works, or None if that is the same as for the channel. *instead_of* names a mutually exclusive setting. With
    *is_url*, the value must be a URL without a secret.
    """

    meaning: str
    example: OptionValue
    key: str | None = None
    since: Version | None = None
    instead_of: str | None = None
    is_url: bool = False


class ChannelError(ValueError):
    """An invalid channel or receiver. *key* names the setting, and the message gives the problem and the fix."""

    def __init__(self, key: str, problem: str) -> None:
        super().__init__(f"{key} {problem}")
        self.key = key
        self.problem = problem


@dataclass(frozen=True, slots=True, kw_only=True)
class Webhook:
    """A URL to which Alertmanager posts each notification as JSON."""

    kind: ClassVar[str] = "webhook"
    takes_heartbeat: ClassVar[bool] = True
    since: ClassVar[Version] = Version(0, 1)

    url: Annotated[
        str | None,
        Option("The URL to post to. If it holds a secret, use url_file.", "http://10.0.0.5:9095/", is_url=True),
    ] = None
    url_file: Annotated[
        str | None,
        Option("File that holds the URL.", "/etc/alertmanager/hook-url", since=Version(0, 28), instead_of="url"),
    ] = None
    token_file: Annotated[
        str | None, Option("File with a bearer token for each request.", "/etc/alertmanager/hook-token")
    ] = None
    username: Annotated[str | None, Option("Name for basic authentication.", "outrider", instead_of="token_file")] = (
        None
    )
    password_file: Annotated[
        str | None, Option("File with the user's password.", "/etc/alertmanager/hook-password", instead_of="token_file")
    ] = None

    def __post_init__(self) -> None:
        if (self.url is None) == (self.url_file is None):
            raise ChannelError("url", "or url_file must be set, but not both")
        if self.password_file is not None and self.username is None:
            raise ChannelError("password_file", "is set without username; add username")
        if self.username is not None and self.password_file is None:
            raise ChannelError("username", "is set without password_file; add password_file")
        if self.username is not None and self.token_file is not None:
            raise ChannelError(
                "token_file", "and username are both set, but a request can use only one of them; remove one"
            )


@dataclass(frozen=True, slots=True, kw_only=True)
class Email:
    """Sends e-mail through an SMTP server. The subject, HTML and plain text come from outrider.tmpl."""

    kind: ClassVar[str] = "email"
    takes_heartbeat: ClassVar[bool] = True
    since: ClassVar[Version] = Version(0, 1)

    to: Annotated[str, Option("Addresses, separated by commas.", "oncall@example.com")]
    sender: Annotated[str, Option("The sender's address.", "outrider@example.com", key="from")]
    smarthost: Annotated[str, Option("host:port of the SMTP server.", "smtp.example.com:587")]
    username: Annotated[str | None, Option("Name to log in with.", "outrider")] = None
    password_file: Annotated[
        str | None,
        Option("File with the password; needs username.", "/etc/alertmanager/smtp-password", since=Version(0, 25)),
    ] = None
    require_tls: Annotated[
        bool, Option("Refuse to send without STARTTLS. Port 465 always uses TLS, and needs no STARTTLS.", True)
    ] = True

    def __post_init__(self) -> None:
        if not is_host_port(self.smarthost):
            raise ChannelError("smarthost", f"is {self.smarthost!r}; {remedy(self.smarthost, 'smtp.example.com:587')}")
        if self.password_file is not None and self.username is None:
            raise ChannelError("password_file", "is set without username; add username")


@dataclass(frozen=True, slots=True, kw_only=True)
class Slack:
    """A Slack channel, through an incoming webhook."""

    kind: ClassVar[str] = "slack"
    takes_heartbeat: ClassVar[bool] = False
    since: ClassVar[Version] = Version(0, 1)

    api_url_file: Annotated[
        str, Option("File with the URL of the incoming webhook.", "/etc/alertmanager/slack-url", since=Version(0, 22))
    ]
    channel: Annotated[str | None, Option("Channel or user, if the webhook lets you choose.", "#nomad")] = None


@dataclass(frozen=True, slots=True, kw_only=True)
class PagerDuty:
    """A PagerDuty service, through the Events API v2. Each alert group opens and resolves one PagerDuty incident."""

    kind: ClassVar[str] = "pagerduty"
    takes_heartbeat: ClassVar[bool] = False
    since: ClassVar[Version] = Version(0, 11)

    routing_key_file: Annotated[
        str, Option("File with the service's integration key.", "/etc/alertmanager/pagerduty-key", since=Version(0, 25))
    ]
    url: Annotated[
        str | None,
        Option("The API's URL, if not the default.", "https://events.eu.pagerduty.com/v2/enqueue", is_url=True),
    ] = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Opsgenie:
    """A team in Opsgenie or Jira Service Management. Critical alerts are P1, and warnings are P3.

    Atlassian ends Opsgenie in April 2027. Jira Service Management accepts the same requests at another
    address: set api_url to `https://api.atlassian.com/jsm/ops/integration/`.
    """

    kind: ClassVar[str] = "opsgenie"
    takes_heartbeat: ClassVar[bool] = False
    since: ClassVar[Version] = Version(0, 11)

    api_key_file: Annotated[
        str,
        Option(
            "File with the integration's API key. The key needs the rights to create and to update alerts.",
            "/etc/alertmanager/opsgenie-key",
            since=Version(0, 24),
        ),
    ]
    api_url: Annotated[
        str | None, Option("The API's URL, if not the default.", "https://api.eu.opsgenie.com/", is_url=True)
    ] = None
    responders: Annotated[tuple[str, ...], Option("The teams to assign the alert to.", ["platform"])] = ()

    @property
    def retired(self) -> str:
        """The retirement notice, or "" if the alerts go to Jira Service Management."""
        if _JIRA in (self.api_url or ""):
            return ""
        return (
            "Opsgenie and its API end in April 2027. Move the team to Jira Service Management. Then set api_url to "
            f"https://{_JIRA}/jsm/ops/integration/ and put the key of the Jira integration into api_key_file"
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class MsTeams:
    """A Microsoft Teams channel, through an Office 365 connector. Microsoft has retired connectors, so use msteamsv2."""

    kind: ClassVar[str] = "msteams"
    takes_heartbeat: ClassVar[bool] = False
    since: ClassVar[Version] = Version(0, 26)

    webhook_url_file: Annotated[
        str, Option("File with the URL of the connector.", "/etc/alertmanager/teams-url", since=Version(0, 28))
    ]

    @property
    def retired(self) -> str:
        """The retirement notice."""
        return (
            "Microsoft has retired Teams connectors, so notifications may not arrive: use msteamsv2, with the URL of a "
            "workflow in webhook_url_file"
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class MsTeamsV2:
    """A Microsoft Teams channel or chat, through a workflow (Power Automate)."""

    kind: ClassVar[str] = "msteamsv2"
    takes_heartbeat: ClassVar[bool] = False
    since: ClassVar[Version] = Version(0, 28)

    webhook_url_file: Annotated[
        str, Option("File with the URL of the workflow.", "/etc/alertmanager/teams-url", since=Version(0, 28))
    ]


@dataclass(frozen=True, slots=True, kw_only=True)
class Discord:
    """A Discord channel, through its webhook."""

    kind: ClassVar[str] = "discord"
    takes_heartbeat: ClassVar[bool] = False
    since: ClassVar[Version] = Version(0, 25)

    webhook_url_file: Annotated[
        str, Option("File with the URL of the webhook.", "/etc/alertmanager/discord-url", since=Version(0, 28))
    ]


@dataclass(frozen=True, slots=True, kw_only=True)
class Telegram:
    """A Telegram chat or group, through a bot."""

    kind: ClassVar[str] = "telegram"
    takes_heartbeat: ClassVar[bool] = False
    since: ClassVar[Version] = Version(0, 24)

    bot_token_file: Annotated[
        str, Option("File with the bot's token.", "/etc/alertmanager/telegram-token", since=Version(0, 26))
    ]
    chat_id: Annotated[int, Option("The chat's ID. A group's ID is negative.", -1001234567890)]
    message_thread_id: Annotated[int | None, Option("The ID of a topic within a group.", 17, since=Version(0, 28))] = (
        None
    )
    api_url: Annotated[
        str | None, Option("The API's URL, if not the default.", "https://api.telegram.org", is_url=True)
    ] = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Ntfy:
    """A topic on an ntfy server of version 2.17 or newer.

    A page has the highest priority, 5. A warning and a "resolved" have priority 2, which makes no sound.
    A message has one link, to the incident or else the runbook. Alertmanager's log and metrics call this receiver a webhook.
    """

    kind: ClassVar[str] = "ntfy"
    takes_heartbeat: ClassVar[bool] = False
    since: ClassVar[Version] = Version(0, 32)

    url_file: Annotated[
        str,
        Option("File with the topic's URL, such as `https://ntfy.example.com/nomad`.", "/etc/alertmanager/ntfy-url"),
    ]
    token_file: Annotated[str | None, Option("File with an access token.", "/etc/alertmanager/ntfy-token")] = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Existing:
    """A receiver that is already defined in your own Alertmanager, with its secrets."""

    kind: ClassVar[str] = "existing"
    takes_heartbeat: ClassVar[bool] = True
    since: ClassVar[Version] = Version(0, 1)

    receiver: Annotated[str, Option("The receiver's name in your alertmanager.yml.", "oncall-pager")]


@dataclass(frozen=True, slots=True, kw_only=True)
class Raw:
    """Any other receiver of Alertmanager, in Alertmanager's own settings, which are passed on as they are.

    *configs* maps the name of a list, such as `pushover_configs`, to its entries. Secrets by file here too.
    """

    kind: ClassVar[str] = "raw"
    takes_heartbeat: ClassVar[bool] = True
    since: ClassVar[Version] = Version(0, 1)

    configs: Mapping[str, list[dict[str, Any]]] = field(hash=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class MuteInterval:
    """A recurring time interval in Alertmanager's syntax. All fields that are set must match.

    *times* are (start, end) pairs such as ("22:00", "24:00"), with the end excluded. *location* is an IANA time zone;
    the default is UTC.
    """

    times: tuple[tuple[str, str], ...] = ()
    weekdays: tuple[str, ...] = ()
    days_of_month: tuple[str, ...] = ()
    months: tuple[str, ...] = ()
    years: tuple[str, ...] = ()
    location: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class MuteTime:
    """A named mute time. Receivers that refer to it are muted during any of its *intervals*."""

    name: str
    intervals: tuple[MuteInterval, ...]


OwnChannel = Webhook | Email | Slack | PagerDuty | Opsgenie | MsTeams | MsTeamsV2 | Discord | Telegram | Ntfy
TypedChannel = OwnChannel | Existing
Channel = TypedChannel | Raw
OWN_CHANNELS: tuple[type[OwnChannel], ...] = (
    Webhook, Email, Slack, PagerDuty, Opsgenie, MsTeams, MsTeamsV2, Discord, Telegram, Ntfy,
)  # fmt: skip
TYPED_CHANNELS: tuple[type[TypedChannel], ...] = (*OWN_CHANNELS, Existing)
"""In the order of the reference page."""


@dataclass(frozen=True, slots=True)
class OptionField:
    """An option and its dataclass field. *type* is the bare annotation. *default* is None for a required option."""

    name: str
    key: str
    type: Any
    option: Option
    is_required: bool
    default: Any


def options_of(channel: type[TypedChannel]) -> tuple[OptionField, ...]:
    """Return the options of a type of channel in the order they are declared."""
    hints = get_type_hints(channel, include_extras=True)
    found = []
    for each in fields(channel):
        annotation = hints[each.name]
        option: Option = annotation.__metadata__[0]
        is_required = each.default is MISSING
        found.append(
            OptionField(
                name=each.name,
                key=option.key or each.name,
                type=annotation.__origin__,
                option=option,
                is_required=is_required,
                default=None if is_required else each.default,
            )
        )
    return tuple(found)
