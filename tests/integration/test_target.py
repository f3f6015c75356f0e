"""`outrider_target` on a real Nomad with ACLs, with `--notify` and with Alertmanager."""

import json
import time
from contextlib import ExitStack

import pytest

from telemetry.shared.months import CalendarMonth
from tests.drill.jobs import NOT_DEPLOYED, job, with_group, with_job
from tests.harness.waiting import wait_until
from tests.integration.both_deliveries import BothDeliveries, metrics
from tests.tools import find, newest_nomad

pytestmark = [
    pytest.mark.proof,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not newest_nomad() or not find("alertmanager"), reason="needs Nomad and Alertmanager"),
]

BUDGET_SECONDS = 24
CRASH = "while ! rm FILE 2>/dev/null; do sleep 1; done; exit 7"


class Scene(BothDeliveries):
    def submit(self, name, target, delay_seconds, **meta):
        """After a crash, the task starts again in *delay_seconds*, plus up to a quarter of that."""
        script = CRASH.replace("FILE", str(self.folder / f"broken-{name}"))
        restarts = {"Attempts": 20, "Interval": 3_600 * 10**9, "Delay": delay_seconds * 10**9, "Mode": "delay"}
        body = with_group(job(name, command=("/bin/sh", "-c", script)), RestartPolicy=restarts)
        meta |= {"outrider_target": target} if target else {}
        self.nomad.put("/v1/jobs", with_job(body, Datacenters=["*"], Update=NOT_DEPLOYED, Meta=meta))


def test_the_target_warns_once_at_half_and_once_at_all_on_both_ways_of_delivery(tmp_path):
    month = CalendarMonth.of(time.time())
    if month.end - time.time() < 86_400:
        pytest.skip("the budget of a month's last day is too coarse")
    target = f"{100 * (1 - BUDGET_SECONDS / (month.end - time.time())):.6f}"
    half, whole = (f"WARNING: api has spent {share} of its error budget" for share in ("over half", "all"))
    page = ["CRITICAL: db is down", "RESOLVED: db works again"]
    closed = "EXPIRED: the warning about the error budget of api"
    replaced = "REPLACED: the warning about the error budget of api"
    with ExitStack() as stack:
        scene = Scene(stack, tmp_path)
        scene.submit("api", target, 14)
        scene.submit("db", target, 45)
        scene.submit("rolled", target, 14)
        time.sleep(40)

        scene.nomad.fail("api")
        scene.nomad.fail("db")
        scene.submit("rolled", target, 14, release="2")
        scene.expect(half, *page)
        scene.restart()
        scene.nomad.fail("api")
        scene.expect(whole)
        text = scene.outrider("report", "--month", str(month))
        budgets = json.loads(scene.outrider("report", "--month", str(month), "--format", "json"))["budgets"]
        series = metrics(scene.port)
        scene.submit("api", "", 14)
        wait_until(lambda: closed in scene.titles()[1], 90, "Alertmanager closes the second warning")

        print(text, *(f"{message.title}\n{message.text}\n" for message in scene.phone.messages), sep="\n")
        phone, mails = scene.titles()
        assert sorted([half, whole, *page]) == sorted(phone)
        assert sorted([half, whole, *page, replaced, closed]) == sorted(mails)
        [phone_end] = (message.text for message in scene.phone.messages if message.title == page[1])
        [mail_end] = (mail.as_string() for mail in scene.found.messages if mail["Subject"] == page[1])
        assert "db has spent all of its error budget" in phone_end
        assert "db has spent all of its error budget" in mail_end.replace("=\n", "")
        assert {"api", "db"} == {budget["job"] for budget in budgets if budget["verdict"] == "missed"}
        assert [0] == [budget["down_seconds"] for budget in budgets if budget["job"] == "rolled"]
        assert 'outrider_job_error_budget_left_seconds{namespace="default",job="api"} -' in series
