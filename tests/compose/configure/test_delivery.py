"""`outrider configure` lets `serve` send as Prometheus does, and asks for what no program shows."""

import json
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest

from compose.settings.file import load_settings
from tests.compose.check.fakes import Answer, serving
from tests.compose.configure.test_configure_command import ALERTMANAGER, configure, own_agent

STATUS = json.loads(ALERTMANAGER["/api/v2/status"].body) | {"uptime": "2030-01-01T00:00:00Z"}


def success(data):
    return Answer(json.dumps({"status": "success", "data": data}))


class Programs:
    """Nomad, and Prometheus and Alertmanagers on request."""

    def __init__(self, stack, folder):
        self._stack, self.folder = stack, folder
        paths = {}
        self.nomad = stack.enter_context(serving(paths))
        paths |= own_agent(self.nomad)

    def alertmanager(self, **login):
        return self._stack.enter_context(serving({"/api/v2/status": Answer(json.dumps(STATUS))}, login=login))

    def prometheus(self, alerting, *alertmanagers):
        """With None for *alerting*, it does not show its configuration."""
        paths = {
            "/api/v1/query": success({"resultType": "vector", "result": []}),
            "/api/v1/targets": success({"activeTargets": []}),
            "/api/v1/alertmanagers": success(
                {"activeAlertmanagers": [{"url": f"{url}/api/v2/alerts"} for url in alertmanagers]}
            ),
        }
        if alerting is not None:
            config = f"global: {{external_labels: {{site: a, replica: r}}}}\nalerting: {{{alerting}}}"
            paths["/api/v1/status/config"] = success({"yaml": config})
        return self._stack.enter_context(serving(paths))

    def configure(self, *flags):
        return configure(self.folder, "--nomad", self.nomad, *flags)

    @property
    def settings(self):
        return load_settings(self.folder / "outrider.yaml")


@pytest.fixture
def programs(tmp_path):
    with ExitStack() as stack:
        yield Programs(stack, tmp_path)


def test_discovered_alertmanagers_and_relabelled_external_labels_are_followed(programs):
    pair = sorted((programs.alertmanager(), programs.alertmanager()))
    alerting = "alertmanagers: [{consul_sd_configs: []}], alert_relabel_configs: [{action: labeldrop, regex: rep.*}]"

    done = programs.configure("--prometheus", programs.prometheus(alerting, *pair), "--alertmanager", pair[0])

    assert 0 == done.exit_code, done.output
    assert programs.settings.alertmanager_discovery
    assert tuple(urlsplit(url).netloc for url in pair) == programs.settings.description.alertmanagers
    assert {"site": "a"} == programs.settings.external_alert_labels


def test_the_given_alertmanager_is_kept_if_no_discovered_one_answers(programs):
    given = programs.alertmanager()
    prometheus = programs.prometheus("alertmanagers: [{kubernetes_sd_configs: []}]", "http://127.0.0.1:1")

    done = programs.configure("--prometheus", prometheus, "--alertmanager", given)

    assert "must reach every Alertmanager of Prometheus, but this host cannot" in done.output
    assert not programs.settings.alertmanager_discovery
    assert (urlsplit(given).netloc,) == programs.settings.description.alertmanagers


def test_a_login_is_asked_for_and_remembered(programs, tmp_path):
    alertmanager = programs.alertmanager(Authorization="Bearer sesame")
    prometheus = programs.prometheus("alertmanagers: [{authorization: {type: Bearer}}]", alertmanager)
    (tmp_path / "token").write_text("sesame\n")

    for given in ((), ("--alertmanager", alertmanager)):
        asked = programs.configure("--prometheus", prometheus, *given)
        assert (1, True) == (asked.exit_code, "--alertmanager-token-file" in asked.output)
    assert not (tmp_path / "outrider.yaml").exists()

    login = ("--alertmanager-token-file", str(tmp_path / "token"))
    done = programs.configure("--prometheus", prometheus, "--alertmanager", alertmanager, *login)
    assert 0 == done.exit_code, done.output
    assert str(tmp_path / "token") == programs.settings.alertmanager_login.token_file
    assert "is up to date" in configure(tmp_path).output


@pytest.mark.parametrize(("answer", "labels"), [("env=prod, site=a=b", {"env": "prod", "site": "a=b"}), ("none", {})])
def test_hidden_external_labels_are_asked_for_and_remembered(programs, tmp_path, answer, labels):
    prometheus = programs.prometheus(None)

    asked = programs.configure("--prometheus", prometheus)
    assert (1, True) == (asked.exit_code, "--external-labels none" in asked.output)

    programs.configure("--prometheus", prometheus, "--external-labels", answer)
    assert labels == programs.settings.external_alert_labels
    assert "is up to date" in configure(tmp_path).output


def test_a_label_without_a_value_is_one_error(programs):
    done = programs.configure("--external-labels", "env")

    assert (2, True) == (done.exit_code, "--external-labels has 'env'; write NAME=VALUE" in done.output)
