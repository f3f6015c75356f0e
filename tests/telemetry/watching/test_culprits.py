"""The page names the job, client, drain, image or wait behind a failure, and nothing without evidence."""

import json
import random

import pytest

from telemetry.alerting.alerts import ALLOCATIONS_MISSING, JOB_DOWN
from telemetry.alerting.causes import Cause, CauseKind, cause_in, named_clients, sentence
from telemetry.alerting.evidence import BadVersion, ClusterEvidence
from telemetry.jobs.wording import wait_of
from telemetry.nomad import job_bodies as bodies
from telemetry.nomad.diagnosis import diagnose
from telemetry.nomad.upstreams import services_read
from tests.telemetry.watching.workload_life import START, Life


class Region(Life):
    """Each job has one allocation on a client of its name, offers a service of its name, and reads those in *needs*."""

    def __init__(self, needs, offers=None):
        super().__init__()
        self.now, self.evidence = 90, ClusterEvidence()
        for name, needed in needs.items():
            template = bodies.Template(EmbeddedTmpl="".join(f'{{{{ nomadService "{each}" }}}}' for each in needed))
            service = bodies.Service((offers or {}).get(name, name), "nomad")
            tasks = [bodies.Task("t", Templates=[template])]
            self.job(name=name, TaskGroups=[bodies.TaskGroup("g", Tasks=tasks, Services=[service])])
            self.allocation(1.0, "running", name=name, job=name, NodeID=name, NodeName=f"on-{name}")

    def until(self, end, failures=None, lost=""):
        for self.now in range(self.now, end):  # noqa: B020
            for name in (name for name, at in (failures or {}).items() if at == self.now):
                status = "lost" if name == lost else "failed"
                self.allocation(self.now, status, name=name, job=name, NodeID=name, NodeName=f"on-{name}")
            self.workload.evaluate(START + self.now, evidence=self.evidence)
        return {subject[1]: record for subject, record in self.workload.alert_store.open(JOB_DOWN).items()}


def titles(pages):
    return {name: each.about for name, each in pages.items() if each.shared_incident}


def test_a_chain_is_one_incident_that_names_its_root():
    region = Region({"d": "", "a": "d", "w": "a", "c": "d", "x": ""})

    pages = region.until(200, {"d": 100, "a": 101, "w": 110, "c": 105, "x": 102})

    assert dict.fromkeys("dawc", "Job default/d is down, and 3 jobs that depend on it") == titles(pages)
    assert 1 == len({pages[name].incident for name in "dawc"})
    assert pages["w"].cause.startswith("Cause: Job default/d is down. This job depends on it through default/a. ")
    assert "Cause" not in pages["d"].cause + pages["x"].cause
    assert ("", "Job default/d is down. This job depends on it through default/a.") == tuple(
        sentence(region.workload.cause(("default", name))) for name in "dw"
    )


def test_the_root_may_be_a_lost_client():
    region = Region({"d": "", "a": "d"})
    region.evidence.lost = {"d": Cause(CauseKind.CLIENTS, "rack7", START + 125)}

    pages = region.until(200, {"a": 100, "d": 125}, lost="d")

    assert dict.fromkeys("da", "Client rack7 is lost: at least 2 jobs") == titles(pages)


@pytest.mark.parametrize(
    ("needs", "offers", "failures"),
    [
        ({"d": "", "a": "d"}, {}, {"a": 100, "d": 105}),
        ({"d": "", "a": "d"}, {}, {"d": 100, "a": 750}),
        ({"d": "a", "a": "d"}, {}, {"d": 100, "a": 101}),
        ({"d": "", "e": "", "a": "d"}, {"e": "d"}, {"d": 100, "a": 101}),
        ({"d": "", "a": "e"}, {}, {"d": 100, "a": 101}),
    ],
    ids=["it broke later", "it broke long before", "a circle", "another job offers the service", "another service"],
)
def test_a_job_is_not_blamed_without_evidence(needs, offers, failures):
    pages = Region(needs, offers).until(800, failures)

    assert ({"a", "d"}, {}, []) == (pages.keys(), titles(pages), [e for e in pages.values() if "Cause" in e.cause])


def test_a_dependant_that_only_restarted_is_not_counted():
    region = Region({"d": "", "a": "d", "b": "d"})
    region.until(103, {"d": 100, "a": 101, "b": 101})
    region.allocation(103.0, "running", name="b2", job="b", created=103.0)

    assert dict.fromkeys("da", "Job default/d is down, and 1 job that depends on it") == titles(region.until(140))


@pytest.mark.parametrize("seed", range(25))
def test_a_named_root_is_always_upstream_and_broke_first(seed):
    rng, names = random.Random(seed), "abcdefgh"
    needs = {name: rng.sample(names, rng.randint(0, 2)) for name in names}
    failures = {name: 100 + 3 * place for place, name in enumerate(rng.sample(names, rng.randint(2, 8)))}

    def roots(name):
        earlier = [each for each in needs[name] if failures.get(each, 999) < failures[name]]
        return {root for each in earlier for root in roots(each)} or {name}

    pages = Region(needs).until(170, failures)

    assert failures.keys() == pages.keys()
    for name, page in pages.items():
        named = page.cause.partition("Cause: Job default/")[2][:1] or name
        assert named in roots(name), (needs, failures)


def test_jobs_that_fail_again_page_at_once_in_a_new_incident():
    def incidents(again):
        region = Region({"a": "", "b": "", "c": ""})
        [first] = {each.incident for each in region.until(140, dict.fromkeys("abc", 100)).values()}
        for status, at in (("running", 140), ("failed", again)):
            assert (status == "running") == bool(region.until(at))
            for name in "abc":
                region.allocation(at, status, name=f"{name}2", job=name, created=140.0)
        pages = region.until(again + 31)
        assert 1 == len({each.shared_incident.incident for each in pages.values()} - {first})
        assert all(pages["a"].shared_incident.names(("default", name)) for name in "abc")
        return [each.incident == first for each in pages.values()]

    assert [False] * 3 == incidents(250) == incidents(450)


@pytest.mark.parametrize(("first", "is_flapping"), [("da", True), ("abc", False)])
def test_jobs_count_as_flapping_only_if_they_fail_again_for_the_same_cause(first, is_flapping):
    region = Region({"d": "", "a": "d", "b": "", "c": ""})
    region.until(140, dict.fromkeys(first, 100))
    for name in first:
        region.allocation(140.0, "running", name=f"{name}2", job=name, created=140.0)
    region.until(250)
    for name in "da":
        region.allocation(250.0, "failed", name=name + "2" * (name in first), job=name, created=140.0 * (name in first))

    assert [is_flapping] * 2 == [each.is_flapping for each in region.until(290).values()]


def drained(region, *, at):
    region.allocation(
        at, "complete", name="a2", job="a", NodeID="n2", NodeName="c2", desired="stop", migrate=True, created=110.0
    )
    failure = {"g": bodies.PlacementFailure(1, DimensionExhausted={"memory": 1})}
    region.workload.take([bodies.Evaluation("default", "a", "complete", {"g": 1}, failure, 10**6)], START + at)


@pytest.mark.parametrize(("eligible", "cause"), [({"a"}, "Cause: Client c2 was drained."), ({"a", "n2"}, "Missing")])
def test_a_lost_client_is_not_blamed_for_a_later_drain(eligible, cause):
    region = Region({})
    region.evidence.expected = eligible
    region.job(name="a", count=2)
    region.allocation(1.0, "running", name="other", job="a", slot=1)
    region.allocation(100.0, "lost", name="a1", job="a", NodeID="n1", NodeName="c1")
    region.allocation(110.0, "running", name="a2", job="a", NodeID="n2", NodeName="c2", created=110.0)
    region.until(300)
    drained(region, at=300.0)
    region.until(1_000)

    [warning] = region.workload.alert_store.open(ALLOCATIONS_MISSING).values()
    assert (True, None) == (warning.cause.startswith(cause), warning.shared_incident), warning.cause


@pytest.mark.parametrize("is_current", [True, False])
def test_a_bad_version_is_named_with_the_one_to_revert_to(is_current):
    region = Region({"a": ""})
    region.evidence.bad_versions = {("default", "a"): {"g": BadVersion(3, 1, 1 if is_current else 0)}}

    cause = region.until(140, {"a": 100})["a"].cause

    named = "Cause: Version 3 has never worked. Its allocation failed. To go back, revert to version 1."
    assert (named if is_current else "Its allocation failed.") == cause


def test_the_title_says_when_several_jobs_fail_with_new_versions():
    region = Region(dict.fromkeys("abc", ""))
    region.evidence.bad_versions = {("default", e): {"g": BadVersion(3, 1, 1 + 2 * n)} for n, e in enumerate("abc")}

    pages = region.until(140, dict.fromkeys("abc", 100))

    assert {"3 jobs failed together, each with a new version"} == set(titles(pages).values())


@pytest.mark.parametrize(
    ("message", "reason", "cause"),
    [
        ("`r.example:5000/a:2`: API error (404): manifest for r.example:5000/a:2 not found: manifest unknown", "image r.example:5000/a:2 does not exist", None),
        ('`a:2`: failed to resolve reference "docker.io/library/a:2": docker.io/library/a:2: not found', "image a:2 was not found", None),
        ("`r.example/a:2`: 503 Service Unavailable", "driver failure", CauseKind.REGISTRY),
        ("`r.example/a:2`: pull access denied, repository does not exist or may require 'docker login'", "image r.example/a:2 does not exist or needs a login", None),
        ("`me:secret@r.example/a:2`: manifest unknown", "driver failure", None),
        ("`timeout:2`: invalid reference format", "driver failure", None),
    ],
)  # fmt: skip
def test_a_missing_image_does_not_blame_the_registry(message, reason, cause):
    state = bodies.TaskState(
        "dead", Events=[bodies.TaskEvent("Driver Failure", 1, DisplayMessage=f"Failed to pull {message}")]
    )
    [fault] = diagnose(bodies.Allocation("a", "ns", "j", "g", "n", "failed", "run", TaskStates={"t": state}))

    assert (reason, cause) == (fault.reason, (found := cause_in(fault)) and found.kind)


@pytest.mark.parametrize(
    ("message", "kind"),
    [
        ('Failed to find docker auth for repo "r.example/photo-vault": the role has expired', "failed pull"),
        ("failed to start container photo-vault", "failed start"),
        ("exec /bin/pull-jobs: no such file secrets.txt", "failed start"),
        ('failed to start task "vault": exec format error', "failed start"),
        ("file vault not found under path /alloc", "failed start"),
        ("vault: server is sealed", "missing variable or secret"),
    ],
)
def test_a_keyword_inside_a_name_does_not_decide_the_cause(message, kind):
    state = bodies.TaskState("dead", Events=[bodies.TaskEvent("Driver Failure", 1, DisplayMessage=message)])
    [fault] = diagnose(bodies.Allocation("a", "ns", "j", "g", "n", "failed", "run", TaskStates={"t": state}))

    assert (kind, kind == "failed pull") == (
        fault.kind.value,
        "r.example" in str(cause_in(fault)[:2] if cause_in(fault) else ""),
    )


def test_an_allocation_that_waits_for_the_old_one_names_that_client():
    region = Region({"a": ""})
    region.allocation(100.0, "running", name="a", job="a", desired="stop", NodeName="hung")
    region.allocation(100.0, "pending", name="new", job="a", created=100.0, NodeName="other")

    page = region.until(500)["a"]
    cause = page.cause

    assert cause.endswith(
        "The new allocation waits for the old one to stop on client hung. Allocation a is still running."
    )
    assert not page.details.has_logs
    assert "" == wait_of(Region({"a": ""}).workload._jobs["default", "a"].groups["g"].timeline)


@pytest.mark.parametrize(
    ("names", "text"),
    [("a", "Client a is lost"), ("ba", "Clients a and b are lost"), ("abc", "Clients a, b and c are lost"), ("abcde", "Clients a, b and 3 more are lost")],
)  # fmt: skip
def test_lost_clients_are_named(names, text):
    assert text == Cause(CauseKind.CLIENTS, named_clients(names), clients=len(names)).text


@pytest.mark.parametrize(
    ("template", "services"),
    [
        ('{{range nomadService "db"}}{{.Address}}{{end}}', ["nomad db"]),
        ('{{- range nomadService 1 (env "NOMAD_ALLOC_ID") "main.db" -}}', ["nomad db"]),
        ("{{ range nomadService 3 $id `db` }}", ["nomad db"]),
        ('{{ with index (service "primary.db|any") 0 }}{{ range connect "web" }}', ["consul db", "consul web"]),
        ('{{ range "db" | service }}', ["consul db"]),
        ('{{ range service "db@dc2" }}{{ service "db?peer=x" }}{{ range service $name }}', []),
        ('service "db" { port = 1 } {{/* service "old" */}} {{ .service "x" }} {{ range services }}', []),
        ('{{ range printf "%s-db" "a" | service }}{{ service (printf "%s" "db") }}', []),
    ],
)
def test_service_dependencies_are_parsed_from_templates(template, services):
    assert services == [" ".join(each) for each in services_read(template)]


@pytest.mark.parametrize("seed", range(5))
def test_any_template_can_be_read(seed):
    rng, parts = random.Random(seed), ("{{", "}}", '"', "`", " ", "service", "nomadService", "|", "(", "a.", "1", "\n")
    text = "".join(rng.choices(parts, k=50_000))

    assert all(name in text for _, name in services_read(text))


def test_a_job_keeps_its_upstreams_and_drops_the_text_of_its_templates():
    upstreams = [{"DestinationName": "api"}, {"DestinationName": "far", "Datacenter": "dc2"}]
    group = {
        "Name": "g",
        "Tasks": [{"Name": "t", "Templates": [{"EmbeddedTmpl": 'secret {{ service "db" }}'}]}],
        "Services": [{"Name": "s", "Connect": {"SidecarService": {"Proxy": {"Upstreams": upstreams}}}}],
    }

    job = bodies.decode_job(
        json.dumps({"ID": "j", "Namespace": "n", "Type": "service", "TaskGroups": [group]}).encode()
    )

    assert ({("consul", "api"), ("consul", "db")}, False) == (job.TaskGroups[0].upstreams, "secret" in repr(job))
