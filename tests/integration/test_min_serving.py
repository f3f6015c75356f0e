"""`outrider_min_serving` and the list of changes on a real Nomad with ACLs, with `--notify` and with Alertmanager."""

import json
import time
from contextlib import ExitStack

import pytest
import requests

from tests.drill.jobs import SECOND, job, with_group, with_job, with_task
from tests.harness.agents import ROOT
from tests.harness.waiting import wait_until
from tests.integration.both_deliveries import BothDeliveries, metrics
from tests.tools import find, newest_nomad

pytestmark = [
    pytest.mark.proof,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not newest_nomad() or not find("alertmanager"), reason="needs Nomad and Alertmanager"),
]

ROLLING = {"MaxParallel": 1, "MinHealthyTime": 8 * SECOND, "HealthCheck": "task_states"}
SECRET = "a-value-of-the-environment"


def service(name, count=1, update=ROLLING, release="1", command=("/bin/sleep", "86400"), **meta):
    body = with_task(job(name, count=count, command=command), Env={"RELEASE": release, "KEY": SECRET + release})
    migrate = {"MaxParallel": 1, "MinHealthyTime": 8 * SECOND, "HealthCheck": "task_states"}
    return with_job(with_group(body, Update=update, Migrate=migrate), Datacenters=["*"], Meta=meta)


def deployment_of(nomad, name):
    return nomad.get(f"/v1/job/{name}/deployment")


def deploy(nomad, body):
    name, index = body["Job"]["ID"], nomad.put("/v1/jobs", body)["JobModifyIndex"]

    def is_done():
        deployment = deployment_of(nomad, name) or {}
        return (deployment.get("JobSpecModifyIndex"), deployment.get("Status")) == (index, "successful")

    wait_until(is_done, 120, f"{name} is deployed")


def scale(nomad, count, message):
    nomad.put("/v1/job/api/scale", {"Count": count, "Target": {"Group": "group"}, "Message": message})


def test_a_minimum_pages_and_ends_and_is_quiet_through_a_deployment_and_a_drain(tmp_path):
    with ExitStack() as stack:
        scene = BothDeliveries(stack, tmp_path)
        nomad = scene.nomad
        client = nomad.add_client("c2")
        deploy(nomad, service("api", 4, outrider_min_serving="4"))
        time.sleep(35)
        deploy(nomad, service("api", 4, release="2", outrider_min_serving="4"))
        assert any(each["DesiredStatus"] == "run" for each in nomad.get(f"/v1/node/{client}/allocations"))
        nomad.put(f"/v1/node/{client}/drain", {"DrainSpec": {"Deadline": 300 * SECOND}, "Meta": {"message": "kernel"}})
        wait_until(lambda: not nomad.get(f"/v1/node/{client}")["Drain"], 120, "the drain has ended")
        time.sleep(60)
        assert ([], []) == scene.titles()

        scale(nomad, 2, "load is low")
        scene.expect("CRITICAL: api is down")
        why = scene.why("api")
        scale(nomad, 4, "load is back")
        scene.expect("RESOLVED: api works again")

        figures = "api has 2 of at least 4 instances. Version 2 changed the count from 4 to 2."
        assert (["CRITICAL: api is down", "RESOLVED: api works again"],) * 2 == scene.titles()
        assert figures in scene.phone.messages[0].text
        assert figures in why
        assert '"load is low"' in why
        assert "api: A drain took it off client c2." in why
        report = json.loads(scene.outrider("report", "--format=json"))
        assert 30 < report["jobs"][0]["down_seconds"] < 120
        of_agents = [
            (each["name"], each["text"], each["origin"]) for each in report["changes"] if not each["namespace"]
        ]
        assert ("c2", "A drain began", {"message": "kernel"}) in of_agents


def test_the_report_lists_each_kind_of_change_without_a_value_and_within_the_readers_rights(tmp_path):
    canary = ROLLING | {"Canary": 1, "MinHealthyTime": SECOND}
    reverting = ROLLING | {"AutoRevert": True, "MinHealthyTime": SECOND, "HealthyDeadline": 5 * SECOND}
    reverting["ProgressDeadline"] = 6 * SECOND
    with ExitStack() as stack:
        scene = BothDeliveries(stack, tmp_path)
        nomad = scene.nomad
        time.sleep(15)
        nomad.add_client("c2")
        nomad.put("/v1/namespace/hr", {"Name": "hr"})
        nomad.put("/v1/jobs", with_job(service("payroll"), Namespace="hr"))
        nomad.put("/v1/var/nomad/jobs/api", {"Items": {"password": SECRET}})
        deploy(nomad, service("db", update=reverting))
        nomad.put("/v1/jobs", service("db", update=reverting, command=("/bin/false",)))
        meta = {"outrider_depends_on": "db", "git_author": "Ann"}
        deploy(nomad, service("api", update=canary, git_commit="1a2b3c", **meta))
        nomad.put("/v1/jobs", service("api", update=canary, release="2", git_commit="4d5e6f", **meta))
        wait_until(lambda: deployment_of(nomad, "api")["JobVersion"] == 1, 30, "the deployment has begun")
        wait_until(lambda: deployment_of(nomad, "api")["TaskGroups"]["group"]["HealthyAllocs"], 60, "a healthy canary")
        deployment = deployment_of(nomad, "api")["ID"]
        nomad.put(f"/v1/deployment/promote/{deployment}", {"DeploymentID": deployment, "All": True})
        nomad.put("/v1/job/api/versions/r2/tag", {"Version": 1, "Description": "author=Bo Li"})
        for run in "12":
            nomad.put(
                "/v1/jobs",
                with_job(job("ci", command=("/bin/true",)), Type="batch", Datacenters=["*"], Meta={"run": run}),
            )
        time.sleep(40)
        series = metrics(scene.port)
        scene.stop()
        scale(nomad, 2, "load is high")
        nomad.put("/v1/job/api/revert", {"JobID": "api", "JobVersion": 0})
        for path in ("/v1/job/db", "/v1/var/nomad/jobs/api", "/v1/job/payroll?purge=true&namespace=hr"):
            assert requests.delete(nomad.url + path, headers={"X-Nomad-Token": ROOT}, timeout=30).ok
        scene.restart()
        time.sleep(15)
        nomad.put("/v1/acl/policy/own", {"Name": "own", "Rules": 'namespace "default" { capabilities = ["read-job"] }'})
        token = nomad.put("/v1/acl/token", {"Type": "client", "Policies": ["own"]})["SecretID"]

        def listed(token):
            lines = (
                scene.outrider("report", "--format=markdown", token=token).partition("## Changes\n")[2].split("\n## ")
            )
            return {": ".join(line.strip("| ").split(" | ")[1:]) for line in lines[0].strip().splitlines()[2:]}

        of_own_jobs = {
            "db: Version 0 was submitted.",
            "db: Version 1 changed the command and the args.",
            "db: Nomad reverted it to version 0.",
            "db: Version 3 stopped it.",
            "api: Version 0 was submitted (commit 1a2b3c, by Ann).",
            "api: Version 1 changed the env (commit 4d5e6f, by Bo Li, tag r2).",
            "api: Its canaries were promoted.",
            'api: Version 2 changed the count from 1 to 2 ("load is high").',
            "api: Version 3 went back to version 0 (commit 1a2b3c).",
        }
        others = {
            f"client c2: It joined with Nomad {nomad.get('/v1/nodes')[0]['Version']}.",
            "hr/payroll: Version 0 was submitted.",
            "hr/payroll: It was purged, at some time while Outrider did not watch.",
            "variable nomad/jobs/api: It was created.",
            "variable nomad/jobs/api: It was deleted, at some time while Outrider did not watch.",
        }
        assert of_own_jobs | others == listed(ROOT)
        assert of_own_jobs == listed(token)
        assert "db: Version 3 stopped it." in scene.outrider("why", "api", token=token)
        assert 'outrider_job_deployed_timestamp_seconds{namespace="default",job="api",version="1"}' in series
        histories = list(tmp_path.glob("with-*/history@*"))
        assert histories
        assert not any(SECRET.encode() in file.read_bytes() for file in histories)
