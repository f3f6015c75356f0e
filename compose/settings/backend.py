"""The section `backend` of outrider.yaml, and the intervals that a back end allows.

backend: victoriametrics
backend: {kind: mimir, tenant: team-a, username: "123456", password_file: /etc/outrider/mimir-password}
"""

import base64
import re
from dataclasses import dataclass, field, replace
from pathlib import Path

from alert_rules.choices.backend import (
    DELAY_SECONDS,
    FAST_SECONDS,
    GAP_SECONDS,
    GRAFANA_STEP_SECONDS,
    SLOWEST_SECONDS,
    Backend,
    Form,
    Kind,
)
from alert_rules.choices.settings import Times
from compose.settings.yaml_reader import Section, SettingsError
from telemetry.apis.prometheus_api import Credentials, PrometheusUnreachable
from telemetry.apis.tokens import TOKEN_BYTES_MAX, TokenError, can_be_sent, read_token, shown_path
from telemetry.scrape.duration import format_duration
from telemetry.shared.address import watcher
from telemetry.shared.saved_text import NoText, read_saved

_KINDS = {kind.value: kind for kind in Kind}
_FORMS = {form.value: form for form in Form}
_HEADER_NAME = re.compile(r"[A-Za-z0-9-]+")
_CREDENTIALS = (
    "tenant",
    "tenant_header",
    "username",
    "password_file",
    "token_file",
    "ca_file",
    "cert_file",
    "key_file",
)
_PAIRS = (("username", "password_file"), ("cert_file", "key_file"))


@dataclass(frozen=True, slots=True, kw_only=True)
class Login:
    """The credentials for the query API or for Alertmanager. An empty string means unset."""

    tenant: str = ""
    tenant_header: str = "X-Scope-OrgID"
    username: str = ""
    password_file: str = ""
    token_file: str = ""
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""
    ruler: str = ""
    """The address of vmalert, which lists the rules if the query API does not. It gets the same login."""
    section: str = field(default="backend", compare=False)
    """Where outrider.yaml has it, for errors."""

    @property
    def given(self) -> dict[str, str]:
        """The credentials that are set, by the name of their setting."""
        return {name: getattr(self, name) for name in _CREDENTIALS if getattr(self, name) != getattr(Login(), name)}

    @property
    def files(self) -> dict[str, str]:
        """The paths that are set, by the name of their setting."""
        return {name: path for name, path in self.given.items() if name.endswith("_file")}

    def credentials(self) -> Credentials:
        """Return the login for a client of the query API. A file that cannot be read fails the request."""

        def headers() -> dict[str, str]:
            try:
                return self.headers()
            except SettingsError as error:
                raise PrometheusUnreachable(str(error)) from None

        return Credentials(headers=headers, ca_file=self.ca_file, cert_file=self.cert_file, key_file=self.key_file)

    def headers(self) -> dict[str, str]:
        """Read the files, and return the headers of a request. Raises SettingsError, which never repeats a secret."""
        headers = {self.tenant_header: self.tenant} if self.tenant else {}
        name, path = ("token_file", self.token_file) if self.token_file else ("password_file", self.password_file)
        if not path:
            return headers
        try:
            return headers | {"Authorization": self._authorization(Path(path))}
        except OSError as error:
            problem = f"{shown_path(path)} cannot be read: {error.strerror}; correct the path or the file's permissions"
        except NoText as error:
            problem = f"{path}: {error}"
        except TokenError as error:
            problem = str(error)
        raise SettingsError(f"{self.section}.{name}: {problem}")

    def _authorization(self, path: Path) -> str:
        if self.token_file:
            return f"Bearer {read_token(path, ())}"
        password = read_saved(path, TOKEN_BYTES_MAX).strip()
        if not password or "\n" in password:
            raise NoText("has several lines" if password else "is empty")
        return f"Basic {base64.b64encode(f'{self.username}:{password}'.encode()).decode()}"


def read_backend(top: Section) -> tuple[Backend, Times, Login]:
    """Return the back end, the intervals and the login. Raises SettingsError."""
    if top.has("backend") and not isinstance(top.plain("backend"), dict):
        section, kind = top.empty("backend"), top.choice("backend", _KINDS, Kind.PROMETHEUS)
    else:
        section = top.fields("backend")
        kind = section.choice("kind", _KINDS, Kind.PROMETHEUS)
    backend = Backend(
        kind=kind,
        remote_write=section.boolean("remote_write", default=kind is not Kind.PROMETHEUS),
        form=section.choice("form", _FORMS, Form.STANDARD) if section.has("form") else None,
    )
    times = _times(top, backend, section.duration("delay") if section.has("delay") else DELAY_SECONDS[kind])
    if backend.form in {Form.STANDARD, Form.VERDICTS} and not backend.is_plain_prometheus:
        raise section.error(
            "form",
            f"is {backend.form.value}, which works only if Prometheus scrapes the agents directly; remove this setting",
        )
    if backend.form is Form.STANDARD and times.scrape_interval_seconds > FAST_SECONDS:
        raise section.error(
            "form",
            f"is standard, which needs a `scrape_interval` of {FAST_SECONDS:g}s or less; remove `backend.form`",
        )
    login = replace(read_login(section, "backend"), ruler=_ruler(section))
    section.finish()
    return backend, times, login


def _times(top: Section, backend: Backend, delay_seconds: float) -> Times:
    shipped, is_grafana = Times(), backend.kind is Kind.GRAFANA
    times = Times(
        scrape_interval_seconds=top.seconds("scrape_interval", shipped.scrape_interval_seconds),
        evaluation_interval_seconds=top.seconds(
            "evaluation_interval", GRAFANA_STEP_SECONDS if is_grafana else shipped.evaluation_interval_seconds
        ),
        group_wait_seconds=top.seconds("group_wait", shipped.group_wait_seconds),
        group_interval_seconds=top.seconds("group_interval", shipped.group_interval_seconds),
        repeat_interval_seconds=top.seconds("repeat_interval", shipped.repeat_interval_seconds),
        has_repeat_interval=top.has("repeat_interval"),
        delay_seconds=delay_seconds,
        gap_seconds=GAP_SECONDS if backend.remote_write else 0.0,
    )
    if times.scrape_interval_seconds > SLOWEST_SECONDS:
        raise top.error(
            "scrape_interval",
            f"is {format_duration(times.scrape_interval_seconds)}; the rules need {format_duration(SLOWEST_SECONDS)}"
            " or less. `scrape_interval` in outrider.yaml applies only to Outrider's scrape jobs. You do not have to"
            " change the global interval of your Prometheus",
        )
    if is_grafana and times.evaluation_interval_seconds % GRAFANA_STEP_SECONDS:
        raise top.error(
            "evaluation_interval",
            f"is {format_duration(times.evaluation_interval_seconds)}; Grafana needs a multiple of "
            f"{GRAFANA_STEP_SECONDS:g}s, such as 10s or 1m",
        )
    if times.repeat_interval_seconds < times.group_interval_seconds:
        raise top.error(
            "repeat_interval",
            f"is {times.repeat_interval_seconds:g}s, but `group_interval` is {times.group_interval_seconds:g}s; "
            "make `repeat_interval` at least as long as `group_interval`",
        )
    return times


def read_login(section: Section, name: str) -> Login:
    """Return the credentials in the *section* called *name*. Raises SettingsError."""
    section.refuse_secrets("password", "token")
    given = {key: text for key in _CREDENTIALS if (text := section.optional_text(key))}
    for one, other in (*_PAIRS, *(pair[::-1] for pair in _PAIRS), ("tenant_header", "tenant")):
        if one in given and other not in given:
            raise section.error(one, f"is set without `{other}`; add `{other}`, or remove this line")
    login = Login(**given, section=name)
    if login.token_file and login.username:
        raise section.error("token_file", "and `username` cannot be combined; remove one of them")
    if not can_be_sent(login.tenant):
        raise section.error("tenant", f"is {login.tenant!r}; use only ASCII characters and no spaces")
    if not _HEADER_NAME.fullmatch(login.tenant_header):
        raise section.error(
            "tenant_header", f"is {login.tenant_header!r}; write an HTTP header name, such as X-Scope-OrgID"
        )
    if ":" in login.username:
        raise section.error(
            "username", "contains a colon; write only the user name, and put the password into `password_file`"
        )
    return login


def _ruler(section: Section) -> str:
    address = section.optional_text("ruler")
    try:
        return watcher(address).url if address else ""
    except ValueError:
        raise section.error("ruler", "is not an address; write host:port, or a URL without a password") from None
