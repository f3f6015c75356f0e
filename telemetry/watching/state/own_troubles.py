"""Evaluates the warnings about the `serve` process itself: its disk, port, settings, credentials and regions. Pure."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertEvidence, Brief, Ending, listed
from telemetry.alerting.results import Clear, Finding, Result, Results
from telemetry.alerting.store import AlertStore
from telemetry.apis.certificate import Validity

TEXT_LETTERS_MAX = 400


@dataclass(slots=True)
class OwnTroubles:
    """The process writes it for one of its regions, so that a trouble is reported once. None stands for unknown."""

    refusal: str | None = None
    """Why the last reload was refused, or ""."""
    write_error: str | None = None
    """Why the state cannot be saved, or ""."""
    listen_error: str | None = None
    """Why the process does not listen at `serve.address`, or ""."""
    later_state: str | None = None
    """Which state files a later release has written, or ""."""
    unwatched: Mapping[str, str] | None = None
    """Why each federated region is not watched."""
    regions: Collection[str] = ()
    """The watched regions."""
    credentials: dict[str, Validity | None] = field(default_factory=dict)
    """The token and the certificate, once they have been read. None means that it never expires."""


def of_process(troubles: OwnTroubles, alert_store: AlertStore) -> Results:
    """Evaluate the alerts that every installation has."""
    return {
        alerts.SETTINGS_REFUSED: _of_error(troubles.refusal),
        alerts.STATE_TOO_NEW: _of_error(troubles.later_state),
        alerts.STATE_UNSAVED: _of_error(troubles.write_error),
        alerts.NOT_LISTENING: _of_error(troubles.listen_error),
        alerts.REGION_UNWATCHED: _of_regions(troubles, alert_store),
    }


def of_credentials(credentials: Mapping[str, Validity | None], alert_store: AlertStore) -> list[Result]:
    """Evaluate OutriderCredentialExpiring. With Prometheus, a rule does that."""
    alert = alerts.CREDENTIAL_EXPIRING
    left, share = (alert_store.thresholds.number(alert, name) for name in ("left", "share"))
    due = {name: validity for name, validity in credentials.items() if validity and validity.is_due(left, share)}
    record = alert_store.open(alert).get(())
    unread = set(record.evidence.names if record else ()) - credentials.keys()
    if not due:
        return [] if unread else [Clear()]
    text = " ".join(f"Its {name} {validity.text}." for name, validity in due.items())
    brief = Brief(title=f"Outrider's {' and '.join(due)} will expire", cause=text)
    return [Finding(text=text, evidence=AlertEvidence(tuple(sorted({*due, *unread}))), brief=brief)]


def _of_error(error: str | None) -> list[Result]:
    if error is None:
        return []
    if not error:
        return [Clear()]
    text = error[:TEXT_LETTERS_MAX]
    return [Finding(text=text if text.endswith((".", "?")) else f"{text}.")]


def _of_regions(troubles: OwnTroubles, alert_store: AlertStore) -> list[Result]:
    if troubles.unwatched is None:
        return []
    record = alert_store.open(alerts.REGION_UNWATCHED).get(())
    named = set(record.evidence.names if record else ())
    if not troubles.unwatched:
        return [Clear(ending=Ending.RECOVERED if named.issubset(troubles.regions) else Ending.REMOVED)]
    text = " ".join(f"Region {name}: {reason.rstrip('.')}." for name, reason in sorted(troubles.unwatched.items()))
    finding = Finding(
        text=f"{text:.{TEXT_LETTERS_MAX}}",
        evidence=AlertEvidence(tuple(sorted({*named, *troubles.unwatched}))),
        replaces_record=record is not None and not named.issuperset(troubles.unwatched),
        brief=Brief(title=f"Region {listed(troubles.unwatched)} is not watched"),
    )
    return [finding]
