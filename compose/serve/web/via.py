"""Carries the signed link of a notification from page to page, so that its reader keeps the buttons. Pure."""

from collections.abc import Mapping
from urllib.parse import urlencode

from compose.serve.answering.links import SIGNATURE
from telemetry.scrape.endpoint import query_of

PARAMETER = "via"
"""Has the whole query of the signed link."""


def via_in(query: Mapping[str, str]) -> dict[str, str]:
    """Return the query of the signed link from which the reader has come; empty without one. It may be forged."""
    via = query_of(query.get(PARAMETER, ""))
    return dict(via) if SIGNATURE in via else {}


def incident_link(via: Mapping[str, str]) -> str:
    """Return the relative URL of the signed link; "" without one."""
    return f"incident?{urlencode(via)}" if via else ""


def with_via(address: str, via: Mapping[str, str]) -> str:
    """Return the *address* of one of our own pages, which has no fragment, with the signed link."""
    if not via:
        return address
    separator = "&" if "?" in address.removesuffix("?") else "?"
    return address.removesuffix("?") + separator + urlencode({PARAMETER: urlencode(via)})
