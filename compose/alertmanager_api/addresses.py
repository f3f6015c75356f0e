"""Where the Alertmanagers are: as the settings list them, or as Prometheus has discovered them."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from compose.settings.backend import Login
from compose.settings.file import Settings
from compose.settings.serve import is_loopback
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.shared.address import watcher

ASK_SECONDS = 3.0
_ALERTS_PATH = re.compile(r"/api/v\d/alerts$")


def alertmanager_urls(settings: Settings) -> list[str]:
    """Return the URLs for a command. With `alertmanager_discovery`, the listed ones count only if no ruler names any."""
    found = [url for urls in discovered(settings, settings.login).values() for url in urls]
    return list(dict.fromkeys(found)) or listed_urls(settings)


def listed_urls(settings: Settings) -> list[str]:
    """Return the URLs under `alertmanager`."""
    return [watcher(address).url for address in settings.description.alertmanagers]


def ruler_urls(settings: Settings) -> list[str]:
    """Return the URLs of the programs to ask for the Alertmanagers; none without `alertmanager_discovery`."""
    if not settings.alertmanager_discovery:
        return []
    if settings.login.ruler:
        return [settings.login.ruler]
    return [watcher(address).url for address in settings.description.prometheus_servers]


def discovered(settings: Settings, login: Login) -> dict[str, list[str]]:
    """Return the Alertmanagers of each ruler that names any. One that has just started names none."""
    found = {}
    for url in ruler_urls(settings):
        ruler = Prometheus(url, timeout_seconds=ASK_SECONDS, credentials=login.credentials())
        if urls := sorted(reachable_urls(ruler)):
            found[url] = urls
    return found


def reachable_urls(ruler: Prometheus) -> Iterator[str]:
    """Yield the base URL of each Alertmanager of *ruler*, as another host has to write it."""
    for text in alertmanagers_of(ruler) or ():
        with suppress(ValueError):  # vmalert also lists addresses with a login, which it masks.
            yield seen_from_outside(_ALERTS_PATH.sub("", text), ruler.shown)


def seen_from_outside(address: str, ruler_url: str) -> str:
    """Return the URL of a ruler's Alertmanager. Its `localhost` is the ruler's host. Raises ValueError."""
    place = watcher(address)
    host, _, port = place.address.rpartition(":")
    ruler_host = watcher(ruler_url).address.rpartition(":")[0]
    if is_loopback(host) and not is_loopback(ruler_host):
        place = replace(place, address=f"{ruler_host}:{port}")
    return place.url


def alertmanagers_of(ruler: Prometheus) -> list[str] | None:
    """Return the URLs to which Prometheus or vmalert sends alerts; None if *ruler* does not say."""
    with suppress(PrometheusFailure, LookupError, TypeError):
        return [str(each["url"]) for each in ruler.read("alertmanagers")["activeAlertmanagers"]]
    with suppress(PrometheusFailure, LookupError, TypeError):
        notifiers = ruler.read("notifiers")["notifiers"] or ()
        addresses = (str(target["address"]) for each in notifiers for target in each["targets"] or ())
        # With -notifier.blackhole, the address is the word "blackhole".
        return [address for address in addresses if "://" in address]
    return None
