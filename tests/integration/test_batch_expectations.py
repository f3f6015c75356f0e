"""`outrider_succeeds_within` and `outrider_each` on a real Nomad with ACLs, with `--notify` and with Alertmanager."""

import time
from contextlib import ExitStack

import pytest
import requests

from tests.drill.jobs import job, with_group, with_job
from tests.harness.agents import ROOT
from tests.integration.both_deliveries import BothDeliveries
from tests.tools import find, newest_nomad

pytestmark = [
    pytest.mark.proof,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not newest_nomad() or not find("alertmanager"), reason="needs Nomad and Alertmanager"),
]

ONCE = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
LIMIT = {"outrider_succeeds_within": "1m"}
EACH = {"outrider_each": "customer"}


class Scene(BothDeliveries):
    def submit(self, name, meta, **fields):
        body = with_group(job(name, command=("/bin/sh", "-c", "exit ${NOMAD_META_code}")), **ONCE)
        self.nomad.put("/v1/jobs", with_job(body, Type="batch", Datacenters=["*"], Meta={"code": "0"} | meta, **fields))

    def submit_parameterized(self, name, meta):
        self.submit(name, meta, ParameterizedJob={"MetaRequired": ["customer"], "MetaOptional": ["code"]})

    def dispatch(self, name, customer, code=0):
        self.nomad.put(f"/v1/job/{name}/dispatch", {"Meta": {"customer": customer, "code": str(code)}})


def test_both_keys_fire_and_end_on_both_ways_of_delivery(tmp_path):
    warnings = [
        "WARNING: backup is overdue",
        "WARNING: export for customer 1044 failed",
        "WARNING: invoice for customer 1044 is overdue",
        "WARNING: export for 2 values of customer failed",
    ]
    ends = [
        "RESOLVED: backup succeeded again",
        "RESOLVED: export succeeded again",
        "RESOLVED: invoice for customer 1044 succeeded again",
    ]
    with ExitStack() as stack:
        scene = Scene(stack, tmp_path)
        scene.submit_parameterized("export", EACH)
        scene.submit_parameterized("invoice", EACH | LIMIT)
        scene.submit("backup", LIMIT)
        scene.submit("purged", LIMIT)
        scene.dispatch("export", "1044", code=3)
        scene.dispatch("invoice", "1044")

        def others_succeed():
            scene.dispatch("export", "1043")
            scene.dispatch("invoice", "1043")

        def all_succeed():
            others_succeed()
            scene.dispatch("invoice", "1044")
            scene.submit("backup", LIMIT | {"at": str(time.time())})

        time.sleep(15)
        purge = f"{scene.nomad.url}/v1/job/purged?purge=true"
        assert requests.delete(purge, headers={"X-Nomad-Token": ROOT}, timeout=30).ok
        scene.expect(warnings[1], meanwhile=others_succeed)
        scene.nomad.put("/v1/system/gc", {})
        scene.restart()
        scene.expect(*warnings[:3], meanwhile=others_succeed)
        explanations = [scene.why(name) for name in ("backup", "invoice", "export")]
        scene.dispatch("export", "1045", code=4)
        scene.expect(*warnings, meanwhile=others_succeed)

        scene.dispatch("export", "1044")
        scene.dispatch("export", "1045")
        scene.expect(*ends, meanwhile=all_succeed)

        notified, mailed = scene.titles()
        assert sorted(warnings + ends) == sorted(notified)
        # Alertmanager also ends the group of the first warning about export.
        assert sorted(warnings + ends) == sorted(title for title in mailed if not title.startswith("REPLACED: export"))
        assert "backup is overdue" in explanations[0]
        assert "invoice for customer 1044 is overdue" in explanations[1]
        assert "export for customer 1044 failed" in explanations[2]
