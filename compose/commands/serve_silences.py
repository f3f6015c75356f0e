"""The side of `outrider silence` that talks to `serve --notify`."""

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import filterfalse
from pathlib import Path

import msgspec

from compose.alertmanager_api.maintenance import MaintenanceError
from compose.inspection.silence_requests import (
    KEY_FILE,
    PATH,
    PROOF,
    SilenceAction,
    SilenceAnswer,
    SilenceOffer,
    SilenceRequest,
    proof_of,
)
from compose.inspection.why.history import HistorySource
from compose.locating.local_serve import local_serve
from compose.settings.serve import ServeSettings, read_serve
from compose.settings.short_file import OF_THE_FULL_INSTALLATION, is_short, read_mapping
from compose.settings.yaml_reader import Section
from telemetry.apis.job_login import own_login
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.apis.serve_api import connect_to_serve
from telemetry.shared.terminal import printable

_PROBE_SECONDS = 3.0
_TIMEOUT_SECONDS = 30.0
_KEY_BYTES = 64


@dataclass(frozen=True, slots=True, kw_only=True)
class NotifyingServe:
    """A `serve` that keeps silences. *key_file* is where it says that its local key is."""

    source: HistorySource
    key_file: str
    password_file: str = ""

    def ask(self, request: SilenceRequest) -> SilenceAnswer:
        """Send *request* with the best credentials that this user has. Raises MaintenanceError."""
        body = msgspec.to_builtins(request)
        key = self._key()
        params = {PROOF: proof_of(json.dumps(body).encode(), key)} if key else {}
        settings = ApiSettings(address=self.source.url, timeout_seconds=_TIMEOUT_SECONDS)
        try:
            with connect_to_serve(settings if key else self._with_credentials(settings), PATH) as api:
                return msgspec.convert(api.post(PATH, body, params).value, SilenceAnswer)
        except ApiError as error:
            text = printable(error.body.strip()[:2_000])
            if error.status == 403 and not (key or self.source.is_named):
                text += f". To send your token or the password, add --history {self.source.url}"
            raise MaintenanceError(f"{self.source.url}: {text}") from None
        except (ApiFailure, msgspec.ValidationError) as error:
            raise MaintenanceError(f"{printable(str(error))}; `outrider silence list` shows what is silenced") from None

    def _key(self) -> bytes:
        """The address decides which file is read. So only a proof leaves this process, and only of a file with that name."""
        path = Path(self.key_file)
        try:
            return path.read_bytes() if path.name == KEY_FILE and path.stat().st_size == _KEY_BYTES else b""
        except OSError, ValueError:
            return b""

    def _with_credentials(self, settings: ApiSettings) -> ApiSettings:
        """Secrets go only to an address that the user has named."""
        if not self.source.is_named:
            return settings
        nomad = ApiSettings.from_environment()
        if objection := self.source.objection(nomad, "The list of silences"):
            raise MaintenanceError(objection)
        try:
            return replace(settings, token=nomad.token, http_auth=own_login(self.password_file))
        except ValueError as error:
            raise MaintenanceError(str(error)) from None


def notifying_serve(file: Path, url: str, *, is_file_named: bool, allows_http: bool) -> NotifyingServe | None:
    """Return the `serve --notify` at *url*, in *file* or on this machine; None if Alertmanager has the silences.

    Raises SettingsError and MaintenanceError.
    """
    has_file = is_file_named or os.path.lexists(file)
    top = Section(str(file), "", read_mapping(file if has_file else None))
    if any(map(top.has, OF_THE_FULL_INSTALLATION)):
        return None
    serve = read_serve(top)
    if serve and serve.home == ServeSettings().home and not url:
        serve = replace(serve, url=local_serve())  # --listen may have chosen another interface.
    address = url or (serve.home if serve else local_serve())
    try:
        with NomadApi(ApiSettings(address=address, timeout_seconds=_PROBE_SECONDS)) as api:
            offer = msgspec.convert(api.get(PATH).value, SilenceOffer)
    except (ApiFailure, msgspec.ValidationError) as error:
        if not is_short(top):
            return None
        reason = error.body.strip()[:200] if isinstance(error, ApiError) and error.status == 409 else str(error)
        raise MaintenanceError(
            f"there is no `outrider serve --notify` at {address}: {printable(reason)}. With Alertmanager,"
            " give the settings file with -f. Otherwise give the address of `serve` with --history"
        ) from None
    source = HistorySource(url=address, is_named=bool(url or (serve and is_file_named)), allows_http=allows_http)
    password_file = serve.password_file if serve and is_file_named else ""
    return NotifyingServe(source=source, key_file=offer.key_file, password_file=password_file)


def lines_of(action: SilenceAction, answer: SilenceAnswer, url: str) -> Iterator[str]:
    """Yield what the command prints."""
    yield from filter(is_warning, answer.notes)
    if not answer.silences:
        yield f"Nothing is silenced at {url}."
    for silence in answer.silences:
        until = f"{datetime.fromtimestamp(silence.ends_at, UTC):%Y-%m-%d %H:%M} UTC"
        match action:
            case SilenceAction.ADD:
                yield f"Silenced {silence.subject} until {until}."
                yield f"  id {silence.id}; to end the silence early, run `outrider silence end {silence.id}`"
            case SilenceAction.LIST:
                yield f"{silence.id}  active  until {until}  {silence.subject}"
                yield f"    {f'{silence.comment} ({silence.created_by})'.lstrip()}"
            case SilenceAction.END:
                yield f"Ended {silence.id}."
    yield from filterfalse(is_warning, answer.notes)


def is_warning(line: str) -> bool:
    """Return whether *line* must come first. After "Silenced", a reader stops reading."""
    return line.startswith("WARNING:")
