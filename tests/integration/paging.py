"""The two faults that must page on every installation: a job dies, and the quorum is lost."""

from compose.lab.local.receiver import read_records
from compose.lab.local.tls import api_of
from telemetry.apis.nomad_api import NomadApi
from tests.drill import jobs
from tests.harness.waiting import wait_until

PAGE_SECONDS = 240
"""Several times the promised time, because the machine may be busy. The drill measures the real time."""


def prove_dead_job_pages(cluster):
    """Run the job `shop`, let its task fail for good, and return the page."""
    broken = cluster.settings.directory / "broken"
    script = f"while [ ! -e {broken} ]; do sleep 1; done; exit 1"
    body = jobs.with_job(
        jobs.job("shop", command=("/bin/sh", "-c", script)), Datacenters=["*"], Meta={"outrider_team": "shop"}
    )
    with NomadApi(api_of(cluster.settings, cluster.settings.server_agents[0], 30.0)) as api:
        api.put("/v1/jobs", body)

        def is_deployed():
            return (api.get("/v1/job/shop/deployment").value or {}).get("Status") == "successful"

        wait_until(is_deployed, PAGE_SECONDS, "the job is deployed")
    return _page_after(cluster, "NomadJobDown", broken.touch)


def prove_lost_quorum_pages(cluster):
    """Kill two of the three servers, and return the page."""
    return _page_after(cluster, "NomadQuorumLost", lambda: [cluster.kill(name) for name in ("server-1", "server-2")])


def pages(cluster):
    """Return every critical alert that the receiver got, firing or resolved."""
    alerts = (alert for record in read_records(cluster.record) for alert in record.notification.alerts)
    return [alert for alert in alerts if alert.labels.get("severity") == "critical"]


def _page_after(cluster, name, fault):
    def page():
        return next((each for each in pages(cluster) if each.labels["alertname"] == name), None)

    assert not page(), f"{name} paged before the fault"
    fault()
    seconds, alert = wait_until(page, PAGE_SECONDS, f"{name} pages")
    print(f"{name} paged after {seconds:.0f} s", flush=True)
    return alert
