"""Builds the commands that Outrider prints for a person to paste.

The reader's shell may point at another cluster or region, and two clusters can have the same names of regions, jobs and
agents. So every command that talks to Nomad names an address and a region. It then reaches the right region, or fails.
"""

import re
import shlex
import unicodedata
from collections.abc import Callable
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from telemetry.shared.demo import Demo

UNKNOWN_ADDRESS = "SERVER_URL"
UNKNOWN_REGION = "REGION"
"""Placeholders for unknown values. A command fails until the reader has replaced them."""

_OF_NOMAD = (
    r"acl (?:policy|token) [a-z]+",
    r"operator (?:autopilot|gossip keyring|raft|scheduler|snapshot) [a-z][a-z-]*",
    r"operator (?:api|debug|keyring|metrics)",
    r"job periodic force",
    r"(?:alloc|deployment|eval|job|namespace|node|plugin|server|service|system|var|volume) [a-z][a-z-]*",
    r"agent-info",
)
SUBCOMMAND = re.compile(
    rf"(?<![\w./-])(?:nomad (?:{'|'.join(_OF_NOMAD)})|outrider (?:why|top|ok-to-stop|recovery-plan|runbook))(?![\w-])"
)
"""Matches the beginning of a command that talks to Nomad. Its options follow directly."""
IN_TEXT = re.compile(rf"(?P<subcommand>{SUBCOMMAND.pattern})(?: -address (?P<address>[^\s`;|)]+))?")

Quote = Callable[[str], str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A region, and how to reach it. An empty text means that the value is unknown."""

    cluster: str = ""
    region: str = ""
    address: str = ""
    """The URL of an agent in the region."""
    tls_server_name: str = ""
    """The name in that agent's certificate, if it is not the host of *address*."""
    is_cluster_checked: bool = True
    """False if only an option says that *address* is in *cluster*."""
    demo: Demo | None = None
    """How the region's agents run, if they are those of the demo."""

    @property
    def public_address(self) -> str:
        """The address without the login that it may hold. People share what Outrider prints."""
        login = urlsplit(self.address).netloc.rpartition("@")[0]
        return self.address.replace(f"{login}@", "", 1) if login else self.address

    def __str__(self) -> str:
        """Return the place as answers name it. Only outrider.yaml gives a cluster a name."""
        cluster = self.cluster or f"at {self.public_address}"
        if self.cluster and not self.is_cluster_checked:
            cluster = f"at {self.public_address} (no settings confirm that it is {self.cluster})"
        return f"cluster {cluster}, region {self.region or 'unknown'}"


def shell_word(text: str) -> str:
    """Return *text* as one word of a shell command.

    Text with backticks or control characters is hex-escaped inside `$'...'`. A backtick would end a Markdown code span,
    and a terminal would act on control characters. A shell without `$'...'`, such as dash, passes the escapes
    literally: the argument is wrong, but no other command runs.
    """
    if text.isprintable() and "`" not in text:
        return shlex.quote(text)
    return escaped_word(text)


def escaped_word(text: str) -> str:
    """Return *text* inside `$'...'`. Letters and digits of any script stay readable, and the rest is hexadecimal."""
    return "$'" + "".join(map(_escaped, text)) + "'"


def _escaped(character: str) -> str:
    if unicodedata.category(character)[0] in "LMN" or character in "-./_":
        return character
    return "".join(f"\\x{byte:02x}" for byte in character.encode(errors="replace"))


def command(place: Place, subcommand: str, *arguments: str, quote: Quote = shell_word) -> str:
    """Return the command line that runs *subcommand*, such as "nomad job status", in *place*.

    Put "--" before an operand that a user has named. It is printed only if that operand looks like an option.
    """
    if not SUBCOMMAND.fullmatch(subcommand):
        raise ValueError(f"{subcommand!r} is not a known command; add it to SUBCOMMAND")
    is_ours = subcommand.startswith("outrider ")
    options = {"address": place.public_address or UNKNOWN_ADDRESS, "region": place.region or UNKNOWN_REGION}
    if is_ours and place.cluster:
        options["cluster"] = place.cluster
    if place.tls_server_name:
        options["tls-server-name"] = place.tls_server_name
    words = [subcommand]
    for name, value in options.items():
        words += [f"-{name}", quote(value)]
    words += map(quote, _without_needless_dashes(arguments))
    return " ".join(words)


def with_place(text: str, place: Place, quote: Quote = shell_word) -> str:
    """Return *text* with every command in it directed at *place*. The text must be our own, without users' names.

    A command for one particular agent begins with its own `-address`, and keeps it.
    """

    def directed(found: re.Match[str]) -> str:
        there = replace(place, address=found["address"], tls_server_name="") if found["address"] else place
        return command(there, found["subcommand"], quote=quote)

    return IN_TEXT.sub(directed, text)


def _without_needless_dashes(arguments: tuple[str, ...]) -> tuple[str, ...]:
    if "--" not in arguments:
        return arguments
    position = arguments.index("--")
    operands = arguments[position + 1 :]
    if any(operand.startswith("-") for operand in operands):
        return arguments
    return arguments[:position] + operands
