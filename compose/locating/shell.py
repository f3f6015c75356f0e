"""The NOMAD_* variables. They belong together: the token is for the cluster at the address."""

import os
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

from compose.locating.identity import Agents, Match
from compose.locating.request import NotLocated
from telemetry.apis.nomad_api import ApiSettings, from_options
from telemetry.shared.commands import Place


def without_secrets(api: ApiSettings) -> ApiSettings:
    """Return only the address and the TLS settings of *api*. A TLS handshake gives no secret away."""
    return replace(api, token="", http_auth="", region="")


def checked_url(url: str) -> str:
    """Return *url* without a slash at its end. Raises NotLocated unless it is the URL of an agent."""
    try:
        ApiSettings(address=url)
    except ValueError as error:
        raise NotLocated(str(error)) from None
    try:
        _ = urlsplit(url).port
    except ValueError:
        shown = Place(address=url).public_address
        raise NotLocated(f"address {shown!r} has an invalid port; write a number such as 4646") from None
    return url.rstrip("/")


class Shell:
    """The variables, and the options for the token and TLS that override them. Raises NotLocated."""

    def __init__(self, credentials: Mapping[str, Any]) -> None:
        try:
            self.api = from_options(credentials)
        except ValueError as error:
            raise NotLocated(str(error)) from None
        self.address = checked_url(self.api.address)
        self.has_address = bool(os.environ.get("NOMAD_ADDR"))
        self._options = {name for name, value in credentials.items() if value}

    @property
    def token(self) -> str:
        """NOMAD_TOKEN, unless an option overrides it."""
        return "" if "token" in self._options else self.api.token

    @property
    def without_variables(self) -> ApiSettings:
        """What the options alone say. The namespace stays, because it does not select a cluster."""
        names = {"namespace", *self._options}
        if names & {"client_cert", "client_key"}:
            names |= {"client_cert", "client_key"}
        return ApiSettings(**{name: getattr(self.api, name) for name in names})

    def agent(self, other_tls: Iterable[ApiSettings] = ()) -> Agents:
        """Return the agent that the shell points at. The options may be meant for another cluster."""
        variables = from_options({}, {**os.environ, "NOMAD_TOKEN": ""})
        ways = ways_to(self.address, [variables, self.api, *other_tls])
        return Agents(replace(way, token=self.token, http_auth=self.api.http_auth) for way in ways)

    def points_nowhere(self, agent: Agents) -> bool:
        """Return whether NOMAD_ADDR is unset, and no *agent* runs at the default address."""
        return not self.has_address and agent.contact is None

    def unused_note(self, match: Match, target: str) -> list[str]:
        """Return a note that the variables are not used for *target*, if that makes a difference."""
        has_secret = bool(self.token or self.api.http_auth)
        if not has_secret and not self.has_address:
            return []
        address = Place(address=self.address).public_address
        if match is Match.DIFFERENT:
            reason = f"the agent at {address} is in another cluster"
        elif self.has_address:
            reason = f"Outrider cannot tell whether the agent at {address} is in the same cluster"
        else:
            reason = "NOMAD_ADDR is not set, so the token may belong to another cluster"
        remedy = " To use your own credentials, export NOMAD_ADDR and the other variables for it." if self.token else ""
        return [f"Your NOMAD_* variables are not used for {target}, because {reason}.{remedy}"]


def ways_to(url: str, tls_choices: Iterable[ApiSettings]) -> list[ApiSettings]:
    """Return the connections to try at *url*, without any secret."""
    ways = [replace(without_secrets(choice), address=url) for choice in tls_choices]
    return ways if url.startswith("https:") else ways[:1]
