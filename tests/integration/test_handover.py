"""A change of the rules resolves no open alert, on a real Prometheus and Alertmanager."""

import json
import threading
from io import StringIO
from types import SimpleNamespace

import pytest
import yaml

from compose.alertmanager_api.api import Alertmanagers
from compose.install.builder import effect
from compose.install.builder.apply import apply
from compose.install.builder.handover import Handover, _resent
from compose.install.builder.merged import PROMETHEUS, Merged
from compose.lab.local.receiver import Receiver, ReceiverServer, read_records
from compose.settings.file import parse_settings
from telemetry.shared.clock import SystemClock
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.waiting import wait_until
from tests.tools import find

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find("prometheus"), reason="`make tools` brings Prometheus")]


def alert(name, expr="vector(1)", **labels):
    return {"alert": name, "expr": expr, "labels": {"severity": "critical", **labels}}


def rules(*listed):
    return yaml.safe_dump({"groups": [{"name": "g", "interval": "500ms", "rules": listed}]})


SAME = alert("Same"), alert("Indirect", "a:b")
CHANGED = "Rewritten", "Labelled", "External", "Query", "Removed"
OLD = rules({"record": "a:b", "expr": "vector(1)"}, *SAME, *map(alert, CHANGED))
NEW = rules(
    {"record": "a:b", "expr": "vector(1)", "labels": {"site": "new"}},
    *SAME,
    alert("Rewritten", "vector(2)"),
    alert("Labelled", team="new"),
    alert("External", site="new"),
    alert("Query", 'label_replace(vector(1), "zone", "new", "", "")'),
)


@pytest.fixture
def hook(tmp_path):
    """The URL of a receiver that writes the file `record`."""
    receiver = Receiver(StringIO(), SystemClock(), tmp_path / "record")
    with ReceiverServer(("127.0.0.1", 0), receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_address[1]}/"
        server.shutdown()
    receiver.close()


def test_old_alerts_end_in_silence_and_their_successors_arrive(tmp_path, hook):
    """A later change ends the silence of an alert that returns, and keeps the others."""
    route = {"receiver": "a", "group_by": ["..."], "group_wait": "0s", "group_interval": "1s"}
    routes, file = tmp_path / "alertmanager.yml", tmp_path / "prometheus.yml"
    routes.write_text(json.dumps({"route": route, "receivers": [{"name": "a", "webhook_configs": [{"url": hook}]}]}))
    (tmp_path / "rules.yml").write_text(OLD)

    def received():
        return {
            (each.status, each.fingerprint)
            for one in read_records(tmp_path / "record")
            for each in one.notification.alerts
        }

    def silenced_after(text):
        merged = Merged(program=PROMETHEUS, theirs=file, text=config, beside={"rules.yml": text}, sign="rules.yml")
        list(effect.load(settings, merged, print, verifies=False))
        values = ({each.name: each.value for each in one.matchers} for one in Alertmanagers([address]).silences())
        return sorted(each["alertname"] + "+" * ("new" in each.values()) for each in values)

    with run_alertmanager(find("alertmanager")[-1].path, routes, tmp_path / "a") as alertmanager:
        address = f"127.0.0.1:{alertmanager.port}"
        config = "global: {external_labels: {site: old}}\nrule_files: [rules.yml]\n"
        config += f"alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{address}']}}]}}]}}\n"
        file.write_text(config)
        flags = ["--rules.alert.resend-delay=3s"]
        with run_prometheus(find("prometheus")[-1].path, file, tmp_path / "p", flags=flags) as prometheus:
            settings = parse_settings(
                "cluster: a\nservers: [{name: s, address: '127.0.0.1:1'}]\nscrape_interval: 1s\n"
                f"evaluation_interval: 1s\nprometheus: 127.0.0.1:{prometheus.port}\nalertmanager: {address}\n"
            )
            wait_until(lambda: len(received()) == 7, 60, "the alerts arrive")

            assert ["External", "Indirect", "Labelled", "Query", "Removed"] == silenced_after(NEW)
            wait_until(lambda: len(received()) >= 11, 60, "the successors arrive")
            assert {"firing"} == {status for status, _ in received()}
            third = OLD.replace("severity:", "rack: b\n      severity:", 4)  # up to the rule Labelled
            assert {"Labelled", "Labelled+", "Query+"} == {"Labelled", "Labelled+", "Query", "Query+"} & {
                *silenced_after(third)
            }
            wait_until(lambda: len(received()) >= 15, 60, "the successors arrive")
            assert {"firing"} == {status for status, _ in received()}

            # As after a restart, Prometheus forgets the alert of a rule with new labels.
            handover, last = Handover("rules.yml", (said := []).append), third.replace("rack: b", "rack: c", 1)
            handover.begin(settings, NEW, reloads=False)
            (tmp_path / "rules.yml").write_text(last)
            same = Merged(program=PROMETHEUS, theirs=file, text=config, beside={}, sign="")
            list(apply(same, [f"http://127.0.0.1:{prometheus.port}"]))
            handover.finish(settings)
            assert [True] == ['"Same"' in line for line in said if 'rack="b"' in line]

            # The fault is repaired, and the first labels return. The next fault must not meet their silence.
            silenced_after(rules(alert("Labelled", "vector(1) > 1", rack="b")))
            assert "Labelled" not in silenced_after(rules(alert("Labelled", "vector(1) > 1")))


@pytest.fixture
def stack(tmp_path):
    """Prometheus fires the critical alert Acme. `load` applies other rules, and `silenced` lists the severities."""
    routes, file = tmp_path / "alertmanager.yml", tmp_path / "prometheus.yml"
    routes.write_text(json.dumps({"route": {"receiver": "a"}, "receivers": [{"name": "a"}]}))
    (tmp_path / "rules.yml").write_text(rules(alert("Acme")))
    with run_alertmanager(find("alertmanager")[-1].path, routes, tmp_path / "a") as alertmanager:
        address = f"127.0.0.1:{alertmanager.port}"
        api = Alertmanagers([address])
        config = "global: {external_labels: {site: old}}\nrule_files: [rules.yml]\n"
        config += f"alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{address}']}}]}}]}}\n"
        file.write_text(config)
        flags = ["--rules.alert.resend-delay=3s"]
        with run_prometheus(find("prometheus")[-1].path, file, tmp_path / "p", flags=flags) as prometheus:
            settings = parse_settings(
                "cluster: a\nservers: [{name: s, address: '127.0.0.1:1'}]\nscrape_interval: 1s\n"
                f"evaluation_interval: 1s\nprometheus: 127.0.0.1:{prometheus.port}\nalertmanager: {address}\n"
            )

            def load(*listed, reloads=True):
                text = rules(*listed)
                merged = Merged(program=PROMETHEUS, theirs=file, text=config, beside={"rules.yml": text}, sign="")
                handover = Handover("rules.yml", print)
                handover.begin(settings, text, reloads=reloads)
                list(apply(merged, [f"http://127.0.0.1:{prometheus.port}"]))
                handover.finish(settings)

            def silenced():
                return {each.value for one in api.silences() for each in one.matchers if each.name == "severity"}

            wait_until(api.alerts, 60, "the alert arrives")
            yield SimpleNamespace(load=load, silenced=silenced)


@pytest.mark.parametrize("later", [alert("Other"), alert("Acme", "vector(1) > 1", severity="warning")])
def test_an_old_alert_stays_silenced_while_no_rule_can_fire_it(stack, later):
    stack.load(alert("Acme", severity="warning"))

    stack.load(later)

    assert "critical" in stack.silenced()


def test_an_alert_that_returns_after_a_restart_loses_its_silence(stack):
    """After a restart, the silence also has the external labels."""
    stack.load(alert("Other"), reloads=False)
    assert "critical" in stack.silenced()

    stack.load(alert("Other"), alert("Acme"))

    assert "critical" not in stack.silenced()


def test_a_resolved_alert_of_another_incident_is_not_silenced():
    """Its "resolved" may still be waiting in Alertmanager."""
    same, other = (SimpleNamespace(rule=SimpleNamespace(name="A"), labels={"about": each}) for each in "ab")

    assert [same.labels] == _resent(SimpleNamespace(query=lambda *_: [same, other]), [same])
