"""Reads when the exporter's own certificate and token expire."""

from contextlib import suppress
from datetime import datetime
from pathlib import Path

import msgspec

from telemetry.apis.certificate import CertificateError, Validity, saved_in
from telemetry.apis.nomad_api import ApiFailure
from telemetry.catalogue import exporter
from telemetry.metrics.registry import Sampled
from telemetry.nomad.job_bodies import seconds_of
from telemetry.nomad.reader import Reader
from telemetry.watching.polling.readers import CERTIFICATE_SECONDS, Reading
from telemetry.watching.state.settings import ExporterSettings


class _TokenExpiry(msgspec.Struct, frozen=True):
    CreateTime: datetime | None = None
    ExpirationTime: datetime | None = None


def of_certificate(path: str, now: float) -> Validity | None:
    """Return the certificate's validity, or None if the file is unreadable. Connections report that error."""
    with suppress(CertificateError, IndexError):
        found = saved_in(Path(path))[0]
        return Validity(found.expires_at - now, found.lifetime)
    return None


def of_token(nomad: Reader, now: float) -> Validity | None:
    """Return the token's validity. Raises ApiFailure.

    Return None if the token never expires or is a workload identity, which Nomad renews.
    """
    is_plain = nomad.api.token and "." not in nomad.api.token
    token = (nomad.find("/v1/acl/token/self", _TokenExpiry) if is_plain else None) or _TokenExpiry()
    end = seconds_of(token.ExpirationTime)
    return Validity(end - now, end - seconds_of(token.CreateTime)) if end else None


class CredentialsReader:
    """Reads the expiry of the certificate and the token once a minute."""

    task = "conditions"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading

    def close(self) -> None:
        """Do nothing: this reader keeps no connection open."""

    def step(self) -> float:
        """Read both expiry times once."""
        path, now = self._settings.api.client_cert, self._reading.clock.wall()
        self._show("certificate", of_certificate(path, now) if path else None)
        # Keep the last value, so the alert keeps firing after the token expires. Other readers report the error.
        with suppress(ApiFailure):
            self._show("token", of_token(self._settings.reader(), now))
        return CERTIFICATE_SECONDS

    def _show(self, name: str, validity: Validity | None) -> None:
        metrics = (exporter.CREDENTIAL_EXPIRATION_SECONDS, exporter.CREDENTIAL_LIFETIME_SECONDS)
        if not self._reading.is_over:
            self._reading.region_state.troubles.credentials[name] = validity
            self._reading.region_state.show(
                name, [Sampled(*each, (name,)) for each in zip(metrics, validity or (), strict=False)]
            )
