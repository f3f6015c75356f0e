"""Finds out how `outrider serve` must send its alerts, and asks the operator for what no program shows."""

from collections.abc import Mapping
from dataclasses import replace

from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from compose.alertmanager_api.sending import Sending
from compose.install.configure.found import ConfigureError, Found, FoundDelivery
from compose.settings.backend import Login
from compose.settings.file import Settings
from compose.settings.yaml_reader import read_sections
from telemetry.shared.address import watcher

_ASKS_FOR_LOGIN = (
    "Prometheus has a login or TLS files for Alertmanager, and `outrider serve` needs them too. Add"
    " --alertmanager-username and --alertmanager-password-file, or --alertmanager-token-file. For TLS, add"
    " --alertmanager-ca-file, and --alertmanager-cert-file with --alertmanager-key-file"
)
_ASKS_FOR_LABELS = (
    "your back end does not show which labels it adds to its alerts, and your routes may need them in the alerts of"
    " `outrider serve` too. Add --external-labels NAME=VALUE,NAME=VALUE, or --external-labels none"
)


def find_delivery(
    found: Found, old: Settings | None, login: Login, external_labels: Mapping[str, str] | None
) -> FoundDelivery:
    """Return what to write, with the *login* and the *external_labels* from the options. Raises ConfigureError."""
    given = FoundDelivery(login=login, external_labels=external_labels or {})
    if found.prometheus is None:
        return given
    sending = found.prometheus.sending
    if sending is None:
        if external_labels is None and not _has_answer(old, "external_labels"):
            raise ConfigureError(_ASKS_FOR_LABELS)
        return given
    if external_labels is None:
        given = replace(given, external_labels=sending.added_labels)
    if (
        sending.has_login
        and login == Login()
        and not (_has_answer(old, "alertmanager_login") or _has_proxy(found, sending))
    ):
        raise ConfigureError(_ASKS_FOR_LOGIN)
    if found.alertmanager and len(sending.alertmanagers) <= 1 and not sending.discovers:
        return given  # The operator has given the address of the only one.
    return _with_alertmanagers(given, sending, found, old)


def _has_answer(old: Settings | None, setting: str) -> bool:
    """A file with `delivery` is already in use without the *setting*."""
    if old is None:
        return False
    top = read_sections(old.source, "")
    return top.has(setting) or top.has("delivery")


def _has_proxy(found: Found, sending: Sending) -> bool:
    """Return whether the operator has given an address that Prometheus does not use, and that needs no login."""
    return found.alertmanager is not None and watcher(found.alertmanager.url).shown not in sending.alertmanagers


def _with_alertmanagers(given: FoundDelivery, sending: Sending, found: Found, old: Settings | None) -> FoundDelivery:
    """Take the Alertmanagers of Prometheus, unless only the address from the options answers."""
    login = old.alertmanager_login if old and given.login == Login() else given.login
    errors = [error for address in sending.alertmanagers if (error := _error_of(address, login))]
    given = replace(given, errors=tuple(errors))
    if found.alertmanager and len(errors) == len(sending.alertmanagers):
        return given
    return replace(given, alertmanagers=sending.alertmanagers, discovers=sending.discovers)


def _error_of(address: str, login: Login) -> str:
    try:
        Alertmanagers([watcher(address).url], login.credentials()).process()
    except AlertmanagerError as error:
        return str(error)
    return ""
