"""Reads the keyring, the drains, and the figures of `telemetry/cluster/figures.py`.

Source: each condition was reproduced on Nomad 1.11.3.
"""

from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

import msgspec

from telemetry.alerting.results import Clear, Finding
from telemetry.apis.nomad_api import ApiError, NomadApi
from telemetry.catalogue import conditions
from telemetry.cluster.figures import FIGURES, ROUND_SECONDS, Figure
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import Client, typed
from telemetry.nomad.job_bodies import Allocation
from telemetry.nomad.reader import read
from telemetry.nomad.source import Source
from telemetry.watching.polling.readers import Reading, Sessions
from telemetry.watching.state.settings import LEADERLESS_POLL_SECONDS, ExporterSettings
from telemetry.watching.state.sources import LIST_TIMEOUT_SECONDS

KEPT_SECONDS = 60.0
"""How long a result stays valid when reads fail, so that one failed read does not resolve an alert."""
DRAINS_MAX = 10
"""Each drain costs a read. The oldest drains are the ones that can be stuck."""
NAMES_MAX = 5
LETTERS_MAX = 100
"""Maximum length of an allocation's name."""


class ConditionsReader:
    """Asks each server about its keyring, and one server about the figures and the drains."""

    task = "conditions"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._apis = Sessions(settings, settings.timeout_seconds, reading.clock)
        self._list_apis = Sessions(settings, LIST_TIMEOUT_SECONDS, reading.clock)
        self._drains_due = 0.0

    def close(self) -> None:
        """Close the connections."""
        self._apis.close()
        self._list_apis.close()

    def step(self) -> float:
        """Read each condition once."""
        reading, region_state = self._reading, self._reading.region_state
        names = [name for name in region_state.candidates() if name in self._apis]
        # A server without a leader may have just started, with an old or empty state.
        if not names or not region_state.knows_leader():
            return LEADERLESS_POLL_SECONDS
        for figure in FIGURES:
            self._read_figure(names[0], figure)
        for name in names:
            keys = reading.read(name, Source.KEYRING, partial(_signing_keys, self._apis[name]))
            if isinstance(keys, Exception) or reading.is_over:
                continue
            region_state.keyring_read(name, reading.clock.monotonic() + KEPT_SECONDS, is_broken=keys is None)
            if keys and name == names[0]:
                region_state.signing_keys_read(keys, reading.clock.wall())
        if (now := self._reading.clock.monotonic()) >= self._drains_due:
            self._drains_due = now + self._settings.list_seconds
            self._read_drains(names[0])
        return ROUND_SECONDS

    def _read_figure(self, server: str, figure: Figure[Any]) -> None:
        alert, reading = figure.alert, self._reading
        body = reading.read(server, figure.source, lambda: read(self._apis[server], figure.source.path, figure.body))
        if isinstance(body, Exception) or reading.is_over:
            return
        faults = figure.faults(body, {name: self._settings.thresholds.number(alert, name) for name in alert.numbers})
        until = reading.clock.monotonic() + KEPT_SECONDS
        reading.region_state.report(
            alert, [Finding(*each) if each[1] else Clear(each[0]) for each in faults.items()], until
        )
        if alert.series is not None:
            reading.region_state.show(
                alert.name, [Sampled(alert.series, float(sum(map(bool, faults.values()))))], until
            )

    def _read_drains(self, server: str) -> None:
        reading, api = self._reading, self._list_apis[server]
        clients = reading.region_state.draining()[:DRAINS_MAX]
        left = reading.read(server, Source.DRAINS, lambda: {each: _left_on(each, api) for each in clients})
        if isinstance(left, Exception) or reading.is_over:
            return
        reading.region_state.left_on_drains = {client.node_id: _named(names) for client, names in left.items()}
        samples = [
            Sampled(conditions.DRAIN_ALLOCATIONS, float(len(names)), (*each, _named(names)))
            for each, names in left.items()
        ]
        reading.region_state.show(
            "drains", samples, reading.clock.monotonic() + self._settings.list_seconds + KEPT_SECONDS
        )


class _Key(msgspec.Struct, frozen=True):
    kid: str = ""


class _KeySet(msgspec.Struct, frozen=True):
    keys: list[_Key] | None = None


def _signing_keys(api: NomadApi) -> frozenset[str] | None:
    """Return the IDs of the public keys, or None if the keyring is broken.

    A server answers a stale read locally, and needs decrypted root keys to derive public keys.
    """
    try:
        body = api.get(Source.KEYRING.path, stale=True).value
    except ApiError as error:
        if error.status != HTTPStatus.INTERNAL_SERVER_ERROR or "no such key" not in error.body:
            raise
        return None
    return frozenset(key.kid for key in typed(body, _KeySet).keys or () if key.kid)


def _left_on(client: Client, api: NomadApi) -> list[str]:
    path = Source.DRAINS.path.replace("ID", quote(client.node_id, safe=""))
    return sorted(
        f"{each.Name[:LETTERS_MAX]} (ID {each.ID[:8]}, namespace {each.Namespace})"
        for each in read(api, path, list[Allocation], {"namespace": "*"})
        if each.ClientStatus in {"pending", "running"}
    )


def _named(names: list[str]) -> str:
    return ", ".join(names[:NAMES_MAX]) + (f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else "")
