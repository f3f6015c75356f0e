"""`backend` in outrider.yaml: the form and times that follow from it, the login, and what is refused."""

import codecs

import pytest

from alert_rules.rule_set import rule_set
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError

SERVERS = """\
cluster: demo
servers: [{name: a, address: "127.0.0.1:4646"}, {name: b, address: "127.0.0.2:4646"}, {name: c, address: "127.0.0.3:4646"}]
"""


@pytest.mark.parametrize(
    ("text", "needs_serve", "delay", "gap"),
    [
        ("", False, 0, 0),
        ("scrape_interval: 15s\nevaluation_interval: 15s", False, 0, 0),
        ("scrape_interval: 30s", True, 0, 0),
        ("evaluation_interval: 1m\nserve: {}", True, 0, 0),
        ("evaluation_interval: 1m\nbackend: {form: standard}", False, 0, 0),
        ("backend: {remote_write: true}", True, 0, 120),
        ("backend: victoriametrics", True, 30, 120),
        ("backend: {kind: victoriametrics, delay: 0s, remote_write: false}", True, 0, 0),
        ("backend: {kind: mimir}", True, 60, 120),
        ("backend: grafana", True, 60, 120),
    ],
)
def test_the_back_end_and_the_intervals_decide_whether_serve_is_needed(text, needs_serve, delay, gap):
    """Each back end brings its own default delay, and remote write brings gaps."""
    rules = parse_settings(SERVERS + text).rules

    assert (needs_serve, delay, gap) == (rules.needs_verdicts, rules.times.delay_seconds, rules.times.gap_seconds)


def test_the_delay_is_added_to_the_promise_of_every_rule():
    """A ruler that looks a minute into the past sees each fault a minute later."""
    now, late = (parse_settings(SERVERS + f"backend: {{kind: mimir, delay: {each}}}").rules for each in ("0s", "1m"))

    both = zip(rule_set(now).alerts, rule_set(late).alerts, strict=True)
    pairs = [(one, two) for one, two in both if not one.is_judged]

    assert 60 == min(round(two.promised_seconds(late.times) - one.promised_seconds(now.times)) for one, two in pairs)


def test_default_windows_grow_with_slow_scrapes():
    """A mean over one minute would have a single sample."""
    windows = parse_settings(SERVERS + "scrape_interval: 1m").rules.windows

    assert (270, 300) == (windows.mean_seconds, windows.recent_seconds)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("backend: thanos", "backend is 'thanos'; choose one of prometheus, victoriametrics, mimir, grafana"),
        ("backend:", "backend is empty"),
        ("backend: [mimir]", "backend is not a single value"),
        ("backend: {knd: mimir}", "backend.knd is not a known setting; did you mean 'kind'?"),
        (
            "backend: {kind: mimir, form: standard}",
            "backend.form is standard, which works only if Prometheus scrapes",
        ),
        (
            "backend: {form: standard}\nscrape_interval: 30s",
            "backend.form is standard, which needs a `scrape_inter",
        ),
        ("evaluation_interval: 15s\nbackend: grafana", "evaluation_interval is 15s; Grafana needs a multiple of 10s"),
        ("backend: {password: hunter2}", "backend.password must not be in outrider.yaml"),
        ("backend: {username: me}", "backend.username is set without `password_file`"),
        ("backend: {key_file: k}", "backend.key_file is set without `cert_file`"),
        ("backend: {username: 'me:hunter2', password_file: p}", "backend.username contains a colon"),
        (
            "backend: {username: me, password_file: p, token_file: t}",
            "backend.token_file and `username` cannot be combined",
        ),
        ('backend: {tenant: "a\\nb"}', "backend.tenant is 'a\\nb'"),
        ("backend: {tenant: a, tenant_header: 'X: y'}", "backend.tenant_header is 'X: y'"),
    ],
)
def test_a_wrong_back_end_is_refused_with_its_line(text, said):
    """The error names the field, and never a password."""
    with pytest.raises(SettingsError) as raised:
        parse_settings(SERVERS + text, "o.yaml")

    assert str(raised.value).startswith(f"o.yaml:3: {said}")
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("saved", [b"secret", codecs.BOM_UTF8 + b"secret\r\n", "secret\n".encode("utf-16")])
@pytest.mark.parametrize(
    ("fields", "sent"), [("token_file", "Bearer secret"), ("username: 12, password_file", "Basic MTI6c2VjcmV0")]
)
def test_the_login_is_read_from_files_as_people_save_them(tmp_path, saved, fields, sent):
    """The tenant goes into its header, and the secret into Authorization."""
    (tmp_path / "secret").write_bytes(saved)

    login = parse_settings(SERVERS + f"backend: {{tenant: a, {fields}: {tmp_path}/secret}}").login

    assert {"X-Scope-OrgID": "a", "Authorization": sent} == login.headers()


@pytest.mark.parametrize(("saved", "said"), [(None, "cannot be read"), ("\n", "is empty"), ("a\nb", "several lines")])
def test_a_password_file_without_a_password_is_named(tmp_path, saved, said):
    """The settings load without the file, because `build` does not need it."""
    if saved is not None:
        (tmp_path / "secret").write_text(saved)
    login = parse_settings(SERVERS + f"backend: {{username: me, password_file: {tmp_path}/secret}}").login

    with pytest.raises(SettingsError, match=f"backend.password_file: {tmp_path}/secret.* {said}"):
        login.headers()
