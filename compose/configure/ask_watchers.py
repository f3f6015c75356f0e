"""Asks the Prometheus, the Alertmanager and the Grafana that are there already; changes nothing."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

import requests

from alert_rules.settings import NOTIFYING, PREFIX
from compose.alertmanager.api import AlertmanagerError, Alertmanagers
from compose.alertmanager.notified import Routing, read_routing
from compose.check.facts import ScrapeTarget
from compose.configure.found import ConfigureError, FoundAlertmanager, FoundCluster, FoundPrometheus
from compose.configure.scraping import scraping_of, selector
from compose.settings.yaml_loader import YamlError
from telemetry.prometheus_api import Prometheus, PrometheusFailure
from telemetry.scrape.configuration import JOB_CLIENTS, JOB_SERVERS

_WATCHERS = ("prometheus", "alertmanager")
_TIMEOUT_SECONDS = 10.0
ALERT = "NomadQuorumLost"
"""The alert that whoever is notified of anything is notified of."""


def ask_prometheus(url: str, cluster: FoundCluster) -> FoundPrometheus:
    """Return what the Prometheus at *url* says, and how it scrapes *cluster*. Raises ConfigureError."""
    try:
        client = Prometheus(url)
        targets = _theirs(client.read("targets", {"state": "active"})["activeTargets"])
        alertmanagers = client.read("alertmanagers")["activeAlertmanagers"]
        jobs = {name: _jobs(client, f"{name}_build_info") for name in _WATCHERS}
    except PrometheusFailure as error:
        raise ConfigureError(str(error)) from None
    except (ValueError, KeyError, TypeError) as error:
        raise ConfigureError(f"--prometheus {url}: {error}") from None
    return FoundPrometheus(
        url=client.shown,
        scraping=scraping_of(cluster, targets),
        selectors={name: selector("job", found) for name, found in jobs.items() if found and found != [name]},
        alertmanagers=tuple(urlsplit(str(each["url"])).netloc for each in alertmanagers),
        unscraped=tuple(name for name, found in jobs.items() if not found),
    )


def _theirs(bodies: Sequence[Mapping[str, Any]]) -> list[ScrapeTarget]:
    """Return the targets without those of jobs that follow outrider.yaml: the next build would drop those jobs."""
    urls = (str((body.get("discoveredLabels") or {}).get("__meta_url", "")) for body in bodies)
    asks_us = any("/targets?" in url and "role=" in url for url in urls)
    ours = (PREFIX, JOB_SERVERS, JOB_CLIENTS) if asks_us else (PREFIX,)
    return [target for body in bodies if not (target := ScrapeTarget.from_body(body)).pool.startswith(ours)]


def _jobs(client: Prometheus, series: str) -> list[str]:
    found = client.read("query", {"query": f"count by (job) ({series})"})["result"]
    return sorted(str(each["metric"].get("job", "")) for each in found)


def ask_alertmanager(url: str, cluster: str, regions: Sequence[str], receiver: str = "") -> FoundAlertmanager:
    """Return the receivers of the Alertmanager at *url*, and who is to get alerts of *cluster*. Raises ConfigureError.

    That is *receiver*, or else those that the operator's own routes choose.
    """
    _check_url("--alertmanager", url, "http://127.0.0.1:9093")
    try:
        routing = read_routing(Alertmanagers([url]).status())
    except AlertmanagerError as error:
        raise ConfigureError(f"--alertmanager {url}: {error}") from None
    except YamlError as error:
        raise ConfigureError(f"--alertmanager {url}: Alertmanager's configuration cannot be read: {error}") from None
    except ValueError:
        raise ConfigureError(f"{url} is not Alertmanager; check the address") from None
    theirs = tuple(name for name in routing.notifying if not name.startswith(PREFIX))
    if receiver and receiver not in theirs:
        raise ConfigureError(
            f"--receiver is {receiver!r}, but at {url} that receiver does not exist or notifies nobody; the "
            f"usable receivers are: {', '.join(theirs) or 'none'}"
        )
    routes = [each for each in routing.route.get("routes") or () if not str(each.get("receiver")).startswith(PREFIX)]
    unmerged = replace(routing, route={**routing.route, "routes": routes})
    chosen = {receiver: tuple(each.value for each in NOTIFYING)} if receiver else {}
    notified = chosen or _notified(unmerged, theirs, cluster, regions)
    return FoundAlertmanager(url=url, version=routing.version, receivers=theirs, notified=notified)


def _notified(
    routing: Routing, receivers: Sequence[str], cluster: str, regions: Sequence[str]
) -> dict[str, tuple[str, ...]]:
    """Return the severities that each of *receivers* is sent by the routes that are there."""
    found: dict[str, tuple[str, ...]] = {}
    for severity in NOTIFYING:
        labels = {"alertname": ALERT, "severity": severity.value, "cluster": cluster, "region": regions[0]}
        for name in routing.notified(labels):
            if name in receivers:
                found[name] = (*found.get(name, ()), severity.value)
    return found


def ask_grafana(url: str) -> str:
    """Return the address of the Grafana at *url*, once it says that it is one. Raises ConfigureError."""
    _check_url("--grafana", url, "http://127.0.0.1:3000")
    place = url.rstrip("/")
    with requests.Session() as session:
        session.trust_env = False
        try:
            answer = session.get(f"{place}/api/health", timeout=_TIMEOUT_SECONDS, allow_redirects=False)
            body = answer.json()
        except requests.JSONDecodeError:
            body = None
        except requests.RequestException as error:
            raise ConfigureError(
                f"Grafana does not answer at {place} ({type(error).__name__}); check that Grafana is running there"
            ) from None
    if not isinstance(body, Mapping) or "database" not in body:
        raise ConfigureError(f"{place} is not Grafana; give the URL that you open in a browser, including the path")
    return place


def _check_url(option: str, url: str, example: str) -> None:
    parts: Any = urlsplit(url)
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise ConfigureError(f"{option} is {url!r}, which is not a URL; write a URL such as {example}")
