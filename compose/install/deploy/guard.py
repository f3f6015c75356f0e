"""Configures login and TLS for the job's ports in each program's files."""

import base64
import hashlib
import re
import ssl
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import bcrypt

from alert_rules.output.yaml_files import to_yaml
from compose.install.builder.carried import SECRETS
from compose.install.deploy.errors import DeployError
from compose.settings.deploy import PROMETHEUS, DeploySettings
from compose.settings.file import Settings
from compose.settings.serve import ServeSettings
from compose.settings.yaml_loader import load_values
from telemetry.apis.job_login import USER
from telemetry.apis.tls import client_context
from telemetry.scrape.configuration import JOB_ALERTMANAGER, JOB_EXPORTERS, JOB_PROMETHEUS

HEADER_FILE = "grafana.header"
PASSWORD_BYTES_MAX = 72
"""bcrypt's limit."""
_COST = 8
"""One check takes about 15 ms. Checks run one at a time, so with a higher cost, wrong passwords could delay alerts."""


def try_certificate(deploy: DeploySettings, host: str) -> None:
    """Raise DeployError if Prometheus would reject the certificate of the Alertmanager at *host*.

    Nomad would report such a job as healthy. Files that exist only in the variable are checked by the running job.
    """
    files = [Path(each) for each in (deploy.cert_file, deploy.key_file, deploy.ca_file) if each]
    if not (host and files and all(map(Path.exists, files))):
        return
    there, back, shown = ssl.MemoryBIO(), ssl.MemoryBIO(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    try:
        shown.load_cert_chain(deploy.cert_file, deploy.key_file, password="")
        client = client_context(deploy.ca_file).wrap_bio(back, there, server_hostname=host)
        for side in (client, shown.wrap_bio(there, back, server_side=True)) * 3:
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
    except OSError as error:
        raise DeployError(
            f"deploy.cert_file {deploy.cert_file} cannot be used: {error}. Give a current certificate for the IP address"
            f" {host}, its key in `key_file`, and its CA in `ca_file`"
        ) from None


def web_file(deploy: DeploySettings, password: str) -> str:
    """Return the file for --web.config.file. The programs read it for each request."""
    config: dict[str, Any] = {}
    if password:
        config["basic_auth_users"] = {
            USER: bcrypt.hashpw(password.encode()[:PASSWORD_BYTES_MAX], bcrypt.gensalt(_COST)).decode()
        }
    if deploy.cert_file:
        config["tls_server_config"] = {"cert_file": deploy.cert_file, "key_file": deploy.key_file}
    return to_yaml(config)


def signed_in(text: str, settings: Settings) -> str:
    """Return the prometheus.yml in *text* with the login for each request to a program of the job."""
    deploy, config = settings.deploy, load_values(text)
    jobs = config["scrape_configs"]
    watchers = (job for job in jobs if job["job_name"].startswith((JOB_PROMETHEUS, JOB_ALERTMANAGER)))
    for client in (*config["alerting"]["alertmanagers"], *watchers):
        _sign_in(client, deploy.password_file)
        if deploy.ca_file:
            client["tls_config"] = {"ca_file": deploy.ca_file}
    if settings.serve:
        _sign_in_to_serve(jobs, settings.serve, deploy.password_file)
    return to_yaml(config)


def _sign_in_to_serve(jobs: list[dict[str, Any]], serve: ServeSettings, password_file: str) -> None:
    """The programs of the job share their secrets, so a scrape password would protect nothing."""
    for job in jobs:
        if job["job_name"].startswith(JOB_EXPORTERS):
            _sign_in(job, password_file or serve.password_file)
        for lookup in job.get("http_sd_configs", ()):
            if password_file and lookup["url"].startswith(serve.endpoints):
                _sign_in(lookup, password_file)
                lookup["url"] = serve.access.scheme + lookup["url"].removeprefix("http")
                lookup.update(serve.access.client())


def _sign_in(client: dict[str, Any], password_file: str) -> None:
    if password_file:
        client.pop("authorization", None)  # Prometheus refuses a client with two logins.
        client["basic_auth"] = {"username": USER, "password_file": password_file}


def versioned(text: str, values: Mapping[str, str], salt: str) -> tuple[str, dict[str, str]]:
    """Add a content hash to the name of each password and token file in *text*, a prometheus.yml.

    Return the new text and the renamed files. A changed secret needs a new file name, because Prometheus 3.5 keeps
    using the old secret until the scrape job's configuration changes.
    """
    copies = {}

    def renamed(found: re.Match[str]) -> str:
        value = values[found[2]]
        name = f"{found[2]}.{hashlib.pbkdf2_hmac('sha256', value.encode(), salt.encode(), 10_000, 4).hex()}"
        copies[name] = value
        return found[1] + name

    return re.sub(rf"((?:password|credentials)_file: {SECRETS}/)(\w+)", renamed, text), copies


def login_header(password: str) -> str:
    """Return the content of `HEADER_FILE`. Grafana would expand a `$` in a plain password, even in one from a file."""
    return "Basic " + base64.b64encode(f"{USER}:{password}".encode()).decode()


def data_source(text: str, deploy: DeploySettings, address: str) -> str:
    """Point Grafana's data source in *text* at the Prometheus in the same allocation, at *address*."""
    config = load_values(text)
    [source] = config["datasources"]
    files = {"httpHeaderValue1": deploy.password_file and f"{SECRETS}/{HEADER_FILE}", "tlsCACert": deploy.ca_file}
    source["url"] = f"{deploy.scheme(PROMETHEUS.name)}://{address}"
    source["jsonData"]["tlsAuthWithCACert"] = bool(deploy.ca_file)
    source["secureJsonData"] = {name: f"$__file{{{path}}}" for name, path in files.items() if path}
    source["jsonData"] |= {"httpHeaderName1": "Authorization"} if deploy.password_file else {}
    return to_yaml(config)
