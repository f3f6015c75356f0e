"""Evaluates whether Prometheus works, from its answers and its scrapes. Pure."""

from collections.abc import Mapping
from enum import Enum, auto

from telemetry.alerting.records import AlertEvidence, AlertRecord, listed
from telemetry.alerting.results import Clear, Finding, Result


class Storage(Enum):
    """What a query shows about one Prometheus."""

    FRESH = auto()
    STALE = auto()
    """It has samples of our rules, but no recent one."""
    EMPTY = auto()
    """It answers, but has no sample of our rules: they may not be installed yet."""
    UNKNOWN = auto()
    """The query failed."""


def evaluate_storage(servers: Mapping[str, Storage], record: AlertRecord | None, *, is_scraped: bool) -> list[Result]:
    """Evaluate the Prometheus *servers*, which are given by their addresses. *record* is the open one.

    One dead server of a pair is no finding, because the other one reports it.
    """
    were_stale = record.evidence.names if record else ()
    # Only a fresh sample shows that a server stores again.
    stale = tuple(
        address
        for address, storage in servers.items()
        if storage is Storage.STALE or (address in were_stale and storage is not Storage.FRESH)
    )
    if stale:
        text = f"Prometheus at {listed(stale)} has stopped storing the results of Outrider's rules."
        return [Finding(text=text, evidence=AlertEvidence(stale))]
    if is_scraped or any(storage is not Storage.UNKNOWN for storage in servers.values()):
        return [Clear()]
    return [
        Finding(text=f"Prometheus at {listed(tuple(servers))} answers no query, and does not scrape the serve process.")
    ]
