"""Breaks jobs, then a client and the quorum of a real Nomad with ACLs: `python -m tests.dashboards.scene NOMAD`.

It takes seven minutes, and writes the recording of `test_grafana.py` and the pictures in `docs/pictures`.
"""

import asyncio
import html
import sys
import tempfile
import time
import uuid
from contextlib import contextmanager
from pathlib import Path

from dashboards.preview.model import read_folder
from telemetry.apis.nomad_api import ApiSettings, NomadApi
from telemetry.apis.prometheus_api import Prometheus
from tests.conftest import ROOT
from tests.dashboards import recording
from tests.dashboards.chromium import browser, fetch
from tests.dashboards.shots import FAILED, serving
from tests.drill.jobs import FAIL, SECOND, SLEEP, batch_job, job, with_group, with_job
from tests.harness.cluster import local_settings, watched
from tests.integration.notification_fakes import fakes

PICTURES = ROOT / "docs/pictures"
PHASE_SECONDS = 100.0
"""Longer than Nomad exports a series that has ended, and than the slow rules take."""
PAGES = (("outrider-jobs", "jobs broken", 880, False), ("outrider-review", "quorum lost", 920, True))
"""Dashboard, moment, height in pixels, and whether it is dark."""
WIDTH, MAIL_WIDTH = 1_200, 820


def _service(name, **more):
    update = {"MaxParallel": 3, "HealthCheck": "task_states", "MinHealthyTime": SECOND}
    return with_job(job(name, **more), Update=update)


def _search(count):
    """It needs a client for each allocation, and there are two."""
    return with_job(_service("search", count=count), Constraints=[{"Operand": "distinct_hosts", "RTarget": "true"}])


def _never_starting(name):
    [task] = job(name)["Job"]["TaskGroups"][0]["Tasks"]
    return with_group(_service(name), Tasks=[task, task | {"Name": "migrate", "Lifecycle": {"Hook": "prestart"}}])


def _register(api, body):
    """Register a job of the drill with names that read well in a notification."""
    [group] = body["Job"]["TaskGroups"]
    [main, *others] = group["Tasks"]
    api.put("/v1/jobs", with_group(body, Name="app", Tasks=[main | {"Name": "server"}, *others]))


def _start_jobs(api):
    api.put("/v1/namespace/archive", {"Name": "archive"})
    every_20_seconds = {"Enabled": True, "SpecType": "cron", "Spec": "*/20 * * * * * *"}
    for body in (
        _service("web", count=3),
        _service("checkout", count=2),
        _search(2),
        with_job(_service("api", count=2), Name="Public API"),
        with_job(_service("2024"), Namespace="archive"),
        with_job(job("logs"), Type="system"),
        with_job(batch_job("report", ("/bin/sleep", "5")), Periodic=every_20_seconds),
        with_job(batch_job("export", SLEEP), ParameterizedJob={}),
    ):
        _register(api, body)
    for _ in range(2):
        api.put("/v1/job/export/dispatch", {})


def _break_jobs(api):
    once = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
    for body in (
        _service("checkout", count=2, command=FAIL),
        _search(3),
        _never_starting("billing"),
        with_group(batch_job("import", FAIL), **once),
    ):
        _register(api, body)
    allocation = api.get("/v1/job/api/allocations").value[0]["ID"]
    api.put(f"/v1/client/allocation/{allocation}/restart", {})


@contextmanager
def _cluster(nomad, smtp_port):
    mail = {"to": "oncall@example.com", "from": "outrider@example.com", "smarthost": f"127.0.0.1:{smtp_port}"}
    with tempfile.TemporaryDirectory(prefix="scene-") as folder:
        token = Path(folder) / "token"
        token.write_text(str(uuid.uuid4()), "utf-8")
        settings = local_settings(
            Path(folder) / "cluster",
            cluster=recording.CLUSTER,
            nomad=nomad,
            zones=("a",),
            acl_token=token.read_text("utf-8"),
            exporter_token_file=token,
            serve=True,
            receivers=({"name": "mail", "email": mail | {"require_tls": False}},),
            raft_multiplier=5,
        )
        with watched(settings) as cluster:
            yield cluster


def _play(cluster):
    """Return when each phase ended, in Unix seconds."""
    settings, moments = cluster.settings, {}

    def phase(name):
        time.sleep(PHASE_SECONDS)
        moments[name] = time.time()
        print(name, flush=True)

    address = f"http://127.0.0.1:{settings.server_agents[0].http}"
    with NomadApi(ApiSettings(address=address, token=settings.acl_token)) as api:
        _start_jobs(api)
        phase("healthy")
        _break_jobs(api)
        phase("jobs broken")
    cluster.kill("client-2")
    time.sleep(PHASE_SECONDS)  # NomadClientDown must fire before the quorum is lost.
    for agent in settings.server_agents[1:]:
        cluster.kill(agent.name)
    phase("quorum lost")
    return moments


def _as_page(message):
    """Return an e-mail as a mail program shows it: its headers above its HTML."""
    headers = "".join(f"<div><b>{name}:</b> {html.escape(message[name])}</div>" for name in ("From", "To", "Subject"))
    style = "font:14px/1.6 sans-serif;padding:10px 16px;margin-bottom:12px;background:#f1f3f5"
    return f'<meta charset="utf-8"><div style="{style}">{headers}</div>{message.get_body(("html",)).get_content()}'


async def _take_pictures(url, start, moments, mail):
    async with browser() as page:
        for uid, moment, height, is_dark in PAGES:
            times = f"from={start * 1_000:.0f}&to={moments[moment] * 1_000:.0f}"
            await page.open(f"{url}/d/{uid}?{times}", width=WIDTH, is_dark=is_dark)
            assert [] == await page.value(FAILED)
            await page.shot(PICTURES / f"{uid}.png", width=WIDTH, height=height)
        height = await page.show(mail, width=MAIL_WIDTH)
        await page.shot(PICTURES / "notification.png", width=MAIL_WIDTH, height=height)


def main(nomad):
    """Play the scene, record it, and take the pictures."""
    fetch()
    with fakes() as received, _cluster(Path(nomad).resolve(), received.smtp_port) as cluster:
        start, moments = time.time(), _play(cluster)
        prometheus = f"http://127.0.0.1:{cluster.settings.prometheus_port}"
        recording.write(Prometheus(prometheus, timeout_seconds=60), start, moments)
        print("received:", *(each["Subject"] for each in received.messages), sep="\n  ")
        mail = next(each for each in received.messages if "checkout is down" in each["Subject"])
        with serving(read_folder(ROOT / "compose/generated/dashboards"), prometheus, "now-1h") as url:
            asyncio.run(_take_pictures(url, start, moments, _as_page(mail)))


if __name__ == "__main__":
    main(*sys.argv[1:])
