"""Applies the options of `outrider deploy` to outrider.yaml in memory, and chooses the settings that are unset."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from alert_rules.choices.receivers import Ntfy, Telegram
from alert_rules.choices.settings import Receiver
from alert_rules.choices.versions import AlertmanagerVersion
from compose.install.builder.carried import SECRETS
from compose.install.builder.document import Document
from compose.install.deploy.cluster import Body
from compose.install.deploy.errors import DeployError
from compose.settings.deploy import DeploySettings, Driver
from telemetry.nomad.bodies import Node
from telemetry.shared.nomad_version import is_older

VOLUME = "outrider"
OLDEST = "1.6"
"""The job uses node pools and the Task API."""
_VOLUMES_SINCE = "1.10.1"
"""In older Nomad versions, the mkdir plugin cannot make the user `nobody` the owner of a volume."""
_ALERTMANAGERS = {Driver.DOCKER.value: AlertmanagerVersion(0, 33), Driver.EXEC.value: AlertmanagerVersion(0, 28)}
"""Alertmanager versions: the image's for Docker, and for exec the first that reads a webhook URL from a file."""


@dataclass(frozen=True, slots=True)
class ReceiverOption:
    """An option that adds a receiver. Its value is a secret, and goes into the *item* of a variable."""

    name: str
    kind: str
    key: str
    metavar: str
    help: str
    more: Mapping[str, object] = field(default_factory=dict)
    pattern: str = ".+"
    wanted: str = "a URL that begins with https:// or http://"
    """Describes a valid value, for errors."""

    @property
    def item(self) -> str:
        """The item of the variable, which is also click's name for the option."""
        return self.name.replace("-", "_")

    def entry(self, **settings: object) -> dict[str, object]:
        """Return the receiver in outrider.yaml, with further *settings* of its channel."""
        return {"name": self.name, self.kind: {self.key: f"{SECRETS}/{self.item}", **settings}, **self.more}


RECEIVER_OPTIONS = (
    ReceiverOption("webhook", "webhook", "url_file", "URL", "Post pages and warnings to this webhook."),
    ReceiverOption("slack", "slack", "api_url_file", "URL", "Send pages and warnings to this Slack webhook."),
    ReceiverOption(
        "pagerduty",
        "pagerduty",
        "routing_key_file",
        "KEY",
        "Send pages to PagerDuty.",
        {"severities": ["critical"]},
        wanted="the integration key",
    ),
    ReceiverOption(
        "ntfy",
        "ntfy",
        "url_file",
        "URL",
        "Send pages and warnings to this ntfy topic.",
        pattern=r"https?://[^/]+/[\w-]{1,64}(\?.*)?",
        wanted="the URL of a topic, such as https://ntfy.example.com/nomad",
    ),
    ReceiverOption("discord", "discord", "webhook_url_file", "URL", "Send pages and warnings to this Discord webhook."),
    ReceiverOption(
        "telegram",
        "telegram",
        "bot_token_file",
        "TOKEN",
        "Send pages and warnings through this Telegram bot. Needs --telegram-chat.",
        pattern=r"\d+:[\w-]+",
        wanted="the bot's token, such as 123456:ABC-DEF",
    ),
    ReceiverOption(
        "dead-mans-switch",
        "webhook",
        "url_file",
        "URL",
        "URL of a dead man's switch service. Alertmanager sends a request to the URL once a minute. If the requests stop, the service"
        " alerts you.",
        {"severities": [], "watchdog": True, "send_resolved": False},
    ),
)


def checked_secret(option: ReceiverOption, text: str) -> str:
    """Return the validated value of *option*. Raises DeployError, whose message never includes the secret."""
    secret = text.strip()
    try:
        is_url = urlsplit(secret).scheme in {"http", "https"} and bool(urlsplit(secret).hostname)
    except ValueError:
        is_url = False
    is_one_word = " " not in secret and secret.isprintable()
    if not is_one_word or not re.fullmatch(option.pattern, secret) or is_url != (option.metavar == "URL"):
        raise DeployError(f"--{option.name} cannot be used; give {option.wanted}")
    return secret


def check_telegram_chat(chat: int | None, secrets: Collection[str], receivers: Sequence[Receiver]) -> None:
    """Raise DeployError if --telegram-chat is missing for a new receiver, or would have no effect."""
    saved = next((receiver.channel for receiver in receivers if receiver.name == Telegram.kind), None)
    if saved is None:
        if (chat is None) == (Telegram.kind in secrets):
            raise DeployError("a new Telegram receiver needs both --telegram and --telegram-chat")
    elif chat is not None and not (isinstance(saved, Telegram) and saved.chat_id == chat):
        raise DeployError("the receiver `telegram` already has another chat; change its `chat_id` in the settings")


def add_receivers(
    document: Document, secrets: Collection[str], names: Collection[str], telegram_chat: int | None = None
) -> None:
    """Add a receiver for each option whose secret is in *secrets*. Skip the existing receivers in *names*."""
    for option in RECEIVER_OPTIONS:
        if option.item in secrets and option.name not in names:
            entry = option.entry(chat_id=telegram_chat) if option.kind == Telegram.kind else option.entry()
            document.append("receivers", entry)
    driver = document.text_at("deploy", "driver")
    version = _ALERTMANAGERS[driver]
    if Ntfy.kind in secrets:
        version = max(version, Ntfy.since)
    if not document.has("alertmanager_version") and (secrets or driver == Driver.DOCKER.value):
        document.put("alertmanager_version", value=str(version))


def can_run(node: Node, driver: Driver) -> bool:
    """Return whether *node* takes new tasks of *driver*."""
    state = (node.Drivers or {}).get(driver.value)
    return node.takes_work and state is not None and state.Healthy


def has_partner(first: Node, driver: Driver, nodes: Sequence[Node]) -> bool:
    """Return whether `--copies 2` would find a second client."""
    return any(node.Name != first.Name and node.NodePool == first.NodePool and can_run(node, driver) for node in nodes)


def candidates(nodes: Sequence[Node], servers: Collection[str], driver: str, client: str) -> list[tuple[Node, Driver]]:
    """Return the clients that can run the job, each with its driver, the best first. Raises DeployError if none can.

    Empty *driver* and *client* allow any. A client that is also a server comes last: its loss would stop the monitoring.
    """
    drivers = [Driver(driver)] if driver else list(Driver)
    named = [node for node in nodes if client in {"", node.Name}]
    if client and not named:
        known = ", ".join(sorted({node.Name for node in nodes})[:10]) or "none"
        raise DeployError(
            f"client {client!r} was not found; pass an existing client to --client (known clients: {known})"
        )
    found = [
        (node, each)
        for each in drivers
        for node in sorted(named, key=lambda node: (node.Name in servers, node.Name))
        if can_run(node, each)
    ]
    if not found:
        who = f"client {client} is not" if client else "no client is"
        raise DeployError(
            f"{who} able to run the job. The job needs a ready, eligible Linux client with a healthy"
            f" {' or '.join(each.value for each in drivers)} driver. Check the clients with `nomad node status"
            " -verbose`. To choose another client or driver, use --client or --driver"
        )
    return found


def settle(document: Document, node: Body, driver: Driver, *, has_acl: bool, regions: int) -> None:
    """Write the client and the driver to *document*. Choose the volume and identity if unset. Raises DeployError."""
    version = node["Attributes"].get("nomad.version", "")
    if is_older(version, OLDEST):
        raise DeployError(
            f"client {node['Name']} runs Nomad {version}, but the job needs {OLDEST} or newer; upgrade the client"
        )
    document.put("deploy", "client", value=node["Name"])
    document.put("deploy", "driver", value=driver.value)
    if not document.has("deploy", "volume"):
        can_have = VOLUME in (node.get("HostVolumes") or {}) or can_make_volumes(node)
        document.put("deploy", "volume", value=VOLUME if can_have else "")
    if has_acl and not document.has("deploy", "identity"):
        # Use a token. Once a client is lost, Nomad rejects its workload identities, although the tasks keep running.
        document.put("deploy", "identity", value=False)
    if not has_acl and regions > 1:
        # Without ACLs, no token can be made and none is needed.
        document.put("deploy", "identity", value=True)


def settle_copies(document: Document, nodes: Sequence[Body], host_network: str) -> None:
    """Write the node pool of the one or two *nodes*, and how two copies find each other. Raises DeployError."""
    pools = {node.get("NodePool") or "default" for node in nodes}
    if pools != {"default"} or document.has("deploy", "node_pool"):
        document.put("deploy", "node_pool", value=pools.pop() if len(pools) == 1 else "all")
    if len(nodes) == 1:
        document.drop("deploy", "second_client")
        document.drop("deploy", "addresses")
        return
    document.put("deploy", "second_client", value=nodes[1]["Name"])
    addresses = [address_of(node, host_network) for node in nodes]
    if len(set(addresses) - {""}) != len(nodes):
        raise DeployError(f"the host network {host_network} does not give each client its own address: {addresses}")
    document.put("deploy", "addresses", value=addresses)


def address_of(node: Body, host_network: str) -> str:
    """Return the address on which the scheduler opens the ports: the first of the host network."""
    networks = (node.get("NodeResources") or {}).get("NodeNetworks") or ()
    found = (
        each["Address"]
        for network in networks
        for each in network.get("Addresses") or ()
        if each["Alias"] == host_network
    )
    return str(next(found, node["Attributes"].get("unique.network.ip-address", "") * (host_network == "default")))


def can_make_volumes(node: Body) -> bool:
    """Return whether the client can create a host volume that the tasks may write."""
    return not is_older(node["Attributes"].get("nomad.version", ""), _VOLUMES_SINCE)


def needs_volume(deploy: DeploySettings, node: Body, volumes: Sequence[Body]) -> bool:
    """Return whether the host volume must be created. Raises DeployError if that is necessary but impossible."""
    is_dynamic = any((each["Name"], each["NodeID"]) == (deploy.volume, node["ID"]) for each in volumes)
    if not deploy.volume or is_dynamic or deploy.volume in (node.get("HostVolumes") or {}):
        return False
    if not can_make_volumes(node):
        raise DeployError(
            f"client {node['Name']} has no host volume {deploy.volume!r}. Add a `host_volume` block to the client's"
            " configuration. To use a sticky ephemeral disk instead, pass --volume ''"
        )
    return True
