"""Gives Prometheus the setting `alertmanager_login`, to send alerts and to scrape Alertmanager; pure."""

from typing import Any

from compose.settings.file import Settings
from telemetry.scrape.configuration import JOB_ALERTMANAGER, prometheus_config


def alerting_of(settings: Settings) -> dict[str, Any]:
    """Return the section `alerting` of prometheus.yml."""
    alerting: dict[str, Any] = prometheus_config(settings.description, [])["alerting"]
    return alerting | {"alertmanagers": [entry | _http_client(settings) for entry in alerting["alertmanagers"]]}


def with_login(job: dict[str, Any], settings: Settings) -> dict[str, Any]:
    """Add the login to the scrape *job* if it is that of the listed Alertmanagers. No discovered address gets it."""
    if job["job_name"] == JOB_ALERTMANAGER and "static_configs" in job:
        return job | _http_client(settings)
    return job


def _http_client(settings: Settings) -> dict[str, Any]:
    login = settings.alertmanager_login
    client: dict[str, Any] = {}
    if login.username:
        client["basic_auth"] = {"username": login.username, "password_file": login.password_file}
    if login.token_file:
        client["authorization"] = {"type": "Bearer", "credentials_file": login.token_file}
    if login.tenant:
        client["http_headers"] = {login.tenant_header: {"values": [login.tenant]}}
    if tls := {name: path for name, path in login.files.items() if name in {"ca_file", "cert_file", "key_file"}}:
        client["tls_config"] = tls
    return client
