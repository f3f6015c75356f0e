"""Connects to `outrider serve`. Another program may listen at its address, and must not get a token or a password."""

from dataclasses import replace

from telemetry.apis.nomad_api import ApiError, ApiMalformed, ApiSettings, ApiUnreachable, NomadApi

IDENTITY_PATH = "/outrider"
"""Needs no login. Releases up to 0.5.0 answer it with the same text as later ones, but with the status 404."""
_GREETINGS = ("Outrider: see /", "see /metrics\n")
"""How `outrider serve` and `outrider exporter` begin their answer."""


class NotOutrider(ApiUnreachable):
    """Another program answers at the address."""


def connect_to_serve(settings: ApiSettings) -> NomadApi:
    """Return a session that follows no redirect. Raises ApiUnreachable, before any secret is sent."""
    if settings.credentials:
        require_outrider(settings)
    return NomadApi(settings)


def require_outrider(settings: ApiSettings) -> None:
    """Ask the address of *settings* what it is, without their token and login. Raises ApiUnreachable."""
    with NomadApi(replace(settings, token="", http_auth="")) as api:
        try:
            text, detail = api.get_text(IDENTITY_PATH), "HTTP status 200"
        except ApiError as error:
            text, detail = error.body, f"HTTP status {error.status}"
        except ApiMalformed:
            text, detail = "", "a response that is too large"
    if not text.startswith(_GREETINGS):
        raise NotOutrider(
            f"{settings.address} does not answer as Outrider ({detail} for {IDENTITY_PATH}), so it got no token or"
            " password"
        )
