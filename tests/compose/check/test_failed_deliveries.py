"""`check` reports a Prometheus that cannot send, and a broken receiver beside a working one."""

from contextlib import ExitStack
from dataclasses import replace

import pytest

from compose.alertmanager_api.notified import routing_in
from compose.inspection.check.check import looked_at
from compose.inspection.check.counters import failing_senders, seconds_since_given_up
from compose.inspection.check.facts import AlertmanagerFacts, Facts, PrometheusFacts, ScrapeTarget
from compose.inspection.check.gather import ask_alertmanager, ask_prometheus
from compose.inspection.check.notifications import NOTIFICATION_CHECKS
from telemetry.apis.prometheus_api import Result
from telemetry.shared.finding import Weight
from tests.compose.check.fakes import Answer, serving
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.waiting import wait_until
from tests.integration.alertmanagers import post
from tests.tools import find


def counter(name, values, **labels):
    return Result({"__name__": name, **labels}, tuple((60 * minute, value) for minute, value in enumerate(values)))


def findings(name, prometheus, *alertmanagers):
    checks = [check for check in NOTIFICATION_CHECKS if check.name == name]
    return looked_at(checks, Facts(agents=(), prometheus=(prometheus,), alertmanagers=alertmanagers))[0]


@pytest.mark.parametrize(
    ("sent", "errors", "weights"),
    [
        pytest.param((0, 3, 6), (0, 1, 2), [Weight.ERROR], id="failures count as sent"),
        pytest.param((0, 0, 0), (0, 3, 6), [Weight.ERROR], id="failures do not count as sent"),
        pytest.param((0, 1, 2, 3), (0, 1, 1, 2), [Weight.WARNING], id="once since the last success"),
        pytest.param((0, 1, 2, 3), (0, 1, 2, 2), [], id="repaired"),
        pytest.param((5, 6, 1), (5, 6, 0), [], id="repaired by a restart"),
        pytest.param((0, 1, 1, 1, 1), (0, 1, 1, 1, 1), [], id="former address"),
    ],
)
def test_the_last_sends_of_our_prometheus_decide(sent, errors, weights):
    counters = [counter("a_sent_total", sent, instance="p"), counter("a_errors_total", errors, instance="p")]
    senders = tuple(failing_senders(counters, now=60 * (len(sent) - 1)))
    target = ScrapeTarget.from_body({"labels": {"job": "prometheus", "instance": "p"}})
    prometheus = PrometheusFacts(url="p", targets=(target,), failing_senders=senders)

    assert weights == [finding.weight for finding in findings("prometheus-sends", prometheus)]
    assert not findings("prometheus-sends", replace(prometheus, targets=()))


@pytest.mark.parametrize(("other_kind", "count"), [("webhook", 1), ("slack", 0)])
def test_a_later_success_clears_only_the_sole_receiver_of_its_type(other_kind, count):
    receivers = f"[{{name: a, webhook_configs: [{{}}]}}, {{name: b, {other_kind}_configs: [{{}}]}}]"
    routing = routing_in(f"route: {{receiver: a}}\nreceivers: {receivers}", "a.yml")
    given_up = seconds_since_given_up([counter("a", (0, 1, 2, 2), integration="webhook")], now=180)

    found = findings(
        "each-receiver", PrometheusFacts(url="p", given_up=given_up), AlertmanagerFacts(url="a", routing=routing)
    )

    expected = "a notification by webhook failed about 1m ago, so one of these receivers may be broken: a"
    assert [True] * count == [finding.seen.startswith(expected) for finding in found]


@pytest.mark.proof
@pytest.mark.parametrize("program", find("alertmanager"), ids=str)
def test_a_real_alertmanager_shows_the_broken_webhook_beside_a_working_one(program, tmp_path):
    routes = tmp_path / "a.yml"
    scrapes = tmp_path / "p.yml"
    with serving({"/good": Answer()}) as url, ExitStack() as stack:
        routes.write_text(
            "route: {receiver: a, group_wait: 1s, group_interval: 1s, repeat_interval: 1s}\n"
            f"receivers: [{{name: a, webhook_configs: [{{url: '{url}/good'}}, {{url: '{url}/gone'}}]}}]"
        )
        sender = stack.enter_context(run_alertmanager(program.path, routes, tmp_path / "a"))
        targets = f"[{{targets: ['127.0.0.1:{sender.port}']}}]"
        scrapes.write_text(f"scrape_configs: [{{job_name: a, scrape_interval: 1s, static_configs: {targets}}}]")
        watcher = stack.enter_context(run_prometheus(find("prometheus")[-1].path, scrapes, tmp_path / "p"))
        post(sender.port, {"labels": {"alertname": "A"}})
        alertmanager = ask_alertmanager(sender.url)

        wait_until(lambda: findings("each-receiver", ask_prometheus(watcher.url), alertmanager), 40, "the warning")
