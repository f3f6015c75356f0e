"""Connects to `outrider serve`. Another program may listen at its address, and must not get a token or a password."""

from dataclasses import replace

from telemetry.apis.nomad_api import ApiError, ApiMalformed, ApiSettings, ApiUnreachable, NomadApi

IDENTITY_PATH = "/outrider"
"""Needs no login."""
IDENTITY_PARAMETER = "identify"
"""Makes any other path answer like `IDENTITY_PATH`, for a proxy that passes only some paths."""
_GREETINGS = ("Outrider: see /", "see /metrics\n")
"""How `outrider serve` begins its answer."""


class NotOutrider(ApiUnreachable):
    """Another program answers at the address."""


def connect_to_serve(settings: ApiSettings, path: str = "") -> NomadApi:
    """Return a session that follows no redirect. Raises ApiUnreachable, before any secret is sent.

    If a proxy blocks `IDENTITY_PATH`, ask at *path*, which the caller is about to request.
    """
    if settings.credentials:
        require_outrider(settings, path)
    return NomadApi(settings)


def require_outrider(settings: ApiSettings, path: str = "") -> None:
    """Ask the address of *settings* what it is, without their token and login. Raises ApiUnreachable."""
    with NomadApi(replace(settings, token="", http_auth="")) as api:
        text, detail = _answer(api, IDENTITY_PATH, {})
        if path and not text.startswith(_GREETINGS):
            text, _ = _answer(api, path, {IDENTITY_PARAMETER: "1"})
    if not text.startswith(_GREETINGS):
        raise NotOutrider(
            f"{settings.address} does not answer as Outrider ({detail} for {IDENTITY_PATH}), so it got no token or"
            " password"
        )


def _answer(api: NomadApi, path: str, params: dict[str, str]) -> tuple[str, str]:
    """Return the body, and a description of the response."""
    try:
        return api.get_text(path, params), "HTTP status 200"
    except ApiError as error:
        return error.body, f"HTTP status {error.status}"
    except ApiMalformed:
        return "", "a response that is too large"
