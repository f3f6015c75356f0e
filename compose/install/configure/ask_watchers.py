"""Queries an existing Prometheus, Alertmanager and Grafana; changes nothing."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from typing import Any
from urllib.parse import urlsplit

import requests

from alert_rules.choices.backend import DELAY_SECONDS, Kind
from alert_rules.choices.settings import NOTIFYING, PREFIX
from compose.alertmanager_api.addresses import alertmanagers_of
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from compose.alertmanager_api.notified import ALERT, Routing, read_routing
from compose.alertmanager_api.sending import ask_sending
from compose.inspection.check.arriving import kind_of, listed_targets, targets_of
from compose.inspection.check.facts import ScrapeTarget
from compose.install.configure.found import ConfigureError, FoundAlertmanager, FoundCluster, FoundPrometheus
from compose.install.configure.scraping import Fleet, scraping_of, selector
from compose.settings.backend import Login
from compose.settings.login_advice import login_remedy
from compose.settings.yaml_loader import YamlError, load_values
from telemetry.apis.answer_time import cause_of
from telemetry.apis.prometheus_api import Credentials, Prometheus, PrometheusFailure
from telemetry.apis.sessions import new_session
from telemetry.nomad.bodies import go_seconds
from telemetry.scrape.configuration import JOB_CLIENTS, JOB_SERVERS
from telemetry.scrape.duration import format_duration, parse_duration
from telemetry.shared.clock import SystemClock

_LOGIN_OPTIONS = "give a valid --alertmanager-username and --alertmanager-password-file, or --alertmanager-token-file"
_WATCHERS = ("prometheus", "alertmanager")
_MIMIR_PREFIX = "/prometheus"
_TIMEOUT_SECONDS = 10.0


def ask_prometheus(
    url: str,
    cluster: FoundCluster,
    login: Login | None = None,
    *,
    has_our_discovery: bool = False,
    fleet: Fleet | None = None,
) -> FoundPrometheus:
    """Query the back end at *url*, and find out how it scrapes *cluster*. Raises ConfigureError.

    *has_our_discovery* is true if the current settings have the scraper get its targets from `outrider serve`.
    """
    login = login or Login()
    try:
        client, kind = _query_api(url, login)
        jobs = {name: _jobs(client, f"{name}_build_info") for name in _WATCHERS}
        listed = listed_targets(client)
        targets = targets_of(client, [ScrapeTarget.from_body(body) for body in listed or ()], SystemClock().wall())
        asks_us = _asks_us(listed) if listed else has_our_discovery
        alertmanagers = alertmanagers_of(client) or ()
        backend = _backend(client, kind, targets if listed is not None else ())
    except PrometheusFailure as error:
        raise ConfigureError(str(error)) from None
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise ConfigureError(f"--prometheus {url}: {error}") from None
    # Ignore the scrape jobs that come from outrider.yaml. If they counted as the operator's jobs, the next build would
    # drop them.
    ours = (PREFIX, JOB_SERVERS, JOB_CLIENTS) if asks_us else (PREFIX,)
    given = {name: value for name, value in asdict(login).items() if value != getattr(Login(), name)}
    return FoundPrometheus(
        url=client.shown,
        backend=backend | given,
        scraping=scraping_of(cluster, [target for target in targets if not target.pool.startswith(ours)], fleet),
        selectors={name: selector("job", found) for name, found in jobs.items() if found and found != [name]},
        alertmanagers=tuple(urlsplit(each).netloc.rpartition("@")[2] for each in alertmanagers),
        sending=ask_sending(client) if kind is Kind.PROMETHEUS else None,
        unscraped=tuple(
            name for name, found in jobs.items() if not found and (kind is Kind.PROMETHEUS or name != "prometheus")
        ),
    )


def _query_api(url: str, login: Login) -> tuple[Prometheus, Kind]:
    """Return a query client and the back end's kind. Mimir identifies itself at its root, but serves no queries there."""
    client = Prometheus(url, credentials=login.credentials())
    kind = kind_of(client) or Kind.PROMETHEUS
    if kind is Kind.MIMIR and not urlsplit(url).path.strip("/"):
        client = Prometheus(url.rstrip("/") + _MIMIR_PREFIX, credentials=login.credentials())
    return client, kind


def _backend(client: Prometheus, kind: Kind, targets: Sequence[ScrapeTarget]) -> dict[str, object]:
    """Return the keys of `backend` that differ from their defaults."""
    found: dict[str, object] = {}
    if kind is not Kind.PROMETHEUS:
        found["kind"] = kind.value
    elif _is_written_to(targets):
        found["remote_write"] = True
    delay = _delay_seconds(client, kind)
    if delay is not None and delay != DELAY_SECONDS[kind]:
        found["delay"] = format_duration(delay)
    return found


def _is_written_to(targets: Sequence[ScrapeTarget]) -> bool:
    """Return whether another program scrapes the agents. If no agent is scraped yet, judge by the other targets."""
    deciding = [target for target in targets if target.is_agent] or targets
    return bool(deciding) and not any(target.url for target in deciding)


def _delay_seconds(client: Prometheus, kind: Kind) -> float | None:
    """Return how far in the past the rules are evaluated; None if the back end does not say."""
    with suppress(PrometheusFailure, YamlError, LookupError, TypeError, ValueError):
        if kind is Kind.VICTORIAMETRICS:
            # vmalert exports its flags as series.
            flags = client.read("query", {"query": 'flag{name="rule.evalDelay"}'})["result"]
            return max(go_seconds(each["metric"]["value"]) or 0.0 for each in flags)
        return parse_duration(load_values(client.read("status/config")["yaml"])["global"]["rule_query_offset"])
    return None


def _asks_us(bodies: Sequence[Mapping[str, Any]]) -> bool:
    """Return whether any of the listed targets came from our service discovery."""
    urls = (str((body.get("discoveredLabels") or {}).get("__meta_url", "")) for body in bodies)
    return any("/targets?" in url and "role=" in url for url in urls)


def _jobs(client: Prometheus, series: str) -> list[str]:
    found = client.read("query", {"query": f"count by (job) ({series})"})["result"]
    return sorted(str(each["metric"].get("job", "")) for each in found)


def ask_alertmanager(
    url: str,
    cluster: str,
    regions: Sequence[str],
    receiver: str = "",
    places: Sequence[Mapping[str, str]] = (),
    credentials: Credentials | None = None,
) -> FoundAlertmanager:
    """Return the receivers of the Alertmanager at *url*, and which should get the alerts of *cluster*.

    That is *receiver*, or else the receivers that the operator's routes choose for any region. *places* has the labels
    of each region's alerts, if they are more than *cluster* and *regions*. Raises ConfigureError.
    """
    _check_url("--alertmanager", url, "http://127.0.0.1:9093")
    try:
        routing = read_routing(Alertmanagers([url], credentials).status())
    except AlertmanagerError as error:
        problem = str(error).replace(login_remedy("alertmanager_login"), _LOGIN_OPTIONS)
        raise ConfigureError(f"--alertmanager {url}: {problem}") from None
    except YamlError as error:
        raise ConfigureError(f"--alertmanager {url}: Alertmanager's configuration cannot be read: {error}") from None
    except ValueError:
        raise ConfigureError(f"{url} is not Alertmanager; check the address") from None
    theirs = tuple(name for name in routing.notifying if not name.startswith(PREFIX))
    if receiver and receiver not in theirs:
        raise ConfigureError(
            f"the receiver {receiver!r} does not exist or notifies nobody. The Alertmanager at {url} has these"
            f" choices for --receiver: {', '.join(theirs) or 'none'}"
        )
    if receiver:
        notified = {receiver: tuple(each.value for each in NOTIFYING)}
    else:
        places = places or [{"cluster": cluster, "region": region} for region in regions]
        notified = _notified(routing.without_ours(), places)
    return FoundAlertmanager(
        url=url, version=routing.version, receivers=theirs, notified=notified, follows_routes=not receiver
    )


def _notified(routing: Routing, places: Sequence[Mapping[str, str]]) -> dict[str, tuple[str, ...]]:
    """Return the severities that each receiver gets from any of *places*. A merge narrows them for each region."""
    found: dict[str, tuple[str, ...]] = {}
    for severity in NOTIFYING:
        alerts = [{"alertname": ALERT, "severity": severity.value, **place} for place in places]
        for name in dict.fromkeys(name for alert in alerts for name in routing.notified(alert)):
            found[name] = (*found.get(name, ()), severity.value)
    return found


def ask_grafana(url: str) -> str:
    """Verify that *url* is a Grafana, and return its address. Raises ConfigureError."""
    _check_url("--grafana", url, "http://127.0.0.1:3000")
    place = url.rstrip("/")
    with new_session() as session:
        try:
            answer = session.get(f"{place}/api/health", timeout=_TIMEOUT_SECONDS, allow_redirects=False)
            body = answer.json()
        except requests.JSONDecodeError:
            body = None
        except requests.RequestException as error:
            raise ConfigureError(
                f"Grafana does not answer at {place} ({cause_of(error)}); check that Grafana is running"
            ) from None
    if not isinstance(body, Mapping) or "database" not in body:
        raise ConfigureError(f"{place} is not Grafana; give Grafana's base URL, including any path prefix")
    return place


def _check_url(option: str, url: str, example: str) -> None:
    parts: Any = urlsplit(url)
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise ConfigureError(f"{option} is {url!r}, which is not a URL; write a URL such as {example}")
