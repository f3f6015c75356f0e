"""`top` and `why` list each alert once, whether `serve` or Prometheus sent it."""

from types import SimpleNamespace

from compose.alertmanager_api.api import Alertmanagers
from compose.alertmanager_api.firing import AlertSources
from telemetry.apis.prometheus_api import Result

PAGE = {"cluster": "c", "region": "r", "severity": "critical"}
CLIENT = PAGE | {"alertname": "NomadClientDown"}
JOB = PAGE | {"alertname": "NomadJobDown", "namespace": "n", "exported_job": "web", "task_group": "a"}
FALLBACKS = [CLIENT | {"instance": name, "decided_by": "prometheus"} for name in ("c1", "c2")]


def test_a_fallback_that_repeats_an_alert_of_serve_is_left_out(monkeypatch):
    listed = [{"labels": FALLBACKS[0], "status": {"inhibitedBy": ["x"]}}, {"labels": FALLBACKS[1]}]
    listed += [{"labels": CLIENT | {"instance": "c1", "incident": "2"}}, {"labels": JOB | {"task_group": "b"}}]
    listed += [{"labels": JOB}]
    monkeypatch.setattr(Alertmanagers, "alerts", lambda _: listed)

    found = AlertSources(alertmanagers=["http://127.0.0.1:1"]).read("r", 0.0, print)

    assert ["c1", "c2", "n/web", "n/web"] == sorted(alert.about for alert in found)
    assert not any(alert.is_inhibited for alert in found)


def test_prometheus_lists_the_alerts_of_two_serve_processes_once():
    series = [labels | {"instance": name} for labels in (JOB, CLIENT | {"agent": "c1"}) for name in ("e1", "e2")]
    prometheus = SimpleNamespace(
        shown="p",
        read=lambda _: {"alerts": [{"labels": labels} for labels in FALLBACKS]},
        query=lambda *_: [Result(labels, ((0.0, 1.0),)) for labels in series],
    )

    found = AlertSources(prometheuses=[prometheus]).read("r", 0.0, print)

    assert ["c1", "c2", "n/web"] == sorted(alert.about for alert in found)
