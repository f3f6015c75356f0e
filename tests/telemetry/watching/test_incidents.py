"""Which alerts about jobs share an incident, and which cause it names."""

import random

import pytest

from telemetry.alerting.alerts import CRASH_LOOPING, JOB_DOWN
from telemetry.alerting.causes import Cause, CauseKind, cause_in
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.alerting.results import Clear, Finding
from telemetry.alerting.store import AlertStore
from telemetry.alerting.thresholds import Thresholds
from telemetry.nomad.diagnosis import Fault, Kind
from telemetry.nomad.job_bodies import Task, TaskGroup
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from tests.telemetry.watching.workload_life import START, Life


def live(failures, evidence=None, *, seconds=400, status="failed", meta=None, life=None, **more):
    """Let each job fail at its second, on a client of its own name; return the page of each job."""
    life = life or Life()
    for name in failures:
        groups = [TaskGroup("g", Tasks=[Task("t", Driver="docker")])]
        life.job(name=name, meta=(meta or {}).get(name), TaskGroups=groups)
        life.allocation(1.0, "running", name=name, job=name, NodeID=name)
    for now in range(90, seconds):
        for name in (name for name, at in failures.items() if at == now):
            life.allocation(now, status, name=name, job=name, NodeID=name, **more)
        life.workload.evaluate(START + now, evidence=evidence)
    return {subject[1]: record for subject, record in life.workload.alert_store.open(JOB_DOWN).items()}


def parts(pages):
    """Return the jobs of each incident."""
    found = {}
    for name, record in sorted(pages.items()):
        found.setdefault(record.incident or name, []).append(name)
    return " ".join(map("".join, found.values()))


@pytest.mark.parametrize(
    ("times", "incidents"),
    [
        ((100, 101), "a b"),
        ((100, 110, 129), "abc"),
        ((100, 125, 150), "a b c"),
        ((100, 101, 102, 140), "abc d"),
        ((100, 101, 102, 200, 201, 202), "abc def"),
    ],
)
def test_three_jobs_within_30_s_share_an_incident_that_later_jobs_do_not_join(times, incidents):
    assert incidents == parts(live(dict(zip("abcdef", times, strict=False))))


@pytest.mark.parametrize("seed", range(15))
def test_every_job_is_named_by_a_page_within_30_s(seed):
    """Owners' severities are mixed in: a page never hides behind an incident that only warned."""
    rng = random.Random(seed)
    failures = {f"j{number}x": rng.randrange(100, 250) for number in range(rng.randint(3, 25))}
    meta = {name: {"outrider_severity": "warning"} for name in failures if rng.random() < 0.3}

    pages = live(failures, seconds=285, meta=meta)

    for name in failures.keys() - meta.keys():
        shared = pages[name].shared_incident
        assert START + failures[name] + 30 == pages[name].opened_at
        assert shared is None or (shared.is_page and name in shared.jobs)


@pytest.mark.parametrize("seed", range(10))
def test_every_job_without_a_private_team_is_named_in_a_first_message(seed):
    rng, life = random.Random(seed), Life()
    failures = {f"j{number}x": rng.randrange(100, 125) for number in range(8)}
    meta = {name: {"outrider_team": "shop"} for name in rng.sample(sorted(failures), 4)}
    life.workload.alert_store.thresholds = Thresholds(private=frozenset({("shop", True)}))

    pages = live(failures, seconds=160, meta=meta, life=life)

    # The list of jobs is left out of a team's alert.
    public = {name: page for name, page in pages.items() if name not in meta}
    first = [
        each for each in public.values() if each.shared_incident and each.opened_at == each.shared_incident.opened_at
    ]
    for name, page in public.items():
        lists = [each.shared_incident.jobs for each in first if each.incident == page.incident]
        assert not page.shared_incident or any(name in jobs for jobs in lists)
    assert len(parts(pages).split()) <= 2


@pytest.mark.parametrize("status", ["failed", "lost"])
def test_a_job_that_fails_again_after_the_first_page_is_still_named(status):
    life = Life()
    for name in "abcd":
        life.job(name=name)
        life.allocation(1.0, "running", name=name, job=name)
    for name in "abcd":
        life.allocation(100.0, status, name=name, job=name)
    life.allocation(112.0, "running", name="again", job="d", created=112.0)
    for now in range(112, 180):
        if now == 135:
            life.allocation(now, "failed", name="again", job="d", created=112.0)
        life.workload.evaluate(START + now)

    pages = {subject[1]: record for subject, record in life.workload.alert_store.open(JOB_DOWN).items()}

    assert ("abcd" if status == "lost" else "abc d") == parts(pages)
    assert (status == "lost") == pages["a"].shared_incident.names(("default", "d"))


ZONE = Cause(CauseKind.ZONE, "b", START + 80, "1 server, 2 clients")
VARIABLE = Cause(CauseKind.VARIABLE, "db", START + 98)
ON_AB = [("default", "a"), ("default", "b")]


@pytest.mark.parametrize(
    ("evidence", "more", "title"),
    [
        (
            ClusterEvidence(lost=dict.fromkeys("ab", ZONE)),
            {"status": "lost"},
            "Zone b is down: 1 server, 2 clients, 2 jobs",
        ),
        (
            ClusterEvidence(full_disks={"a", "b"}, names=dict.fromkeys("ab", "c1")),
            {},
            "The disk of client c1 is full: 2 jobs",
        ),
        (ClusterEvidence(drivers={("a", "docker"), ("b", "docker")}), {}, "Driver docker is unhealthy: 2 jobs"),
        (ClusterEvidence(variables=dict.fromkeys(ON_AB, VARIABLE)), {}, "Variable db was changed: 2 jobs"),
    ],
)
def test_jobs_with_one_cause_share_its_title_and_an_unrelated_job_does_not(evidence, more, title):
    pages = live({"a": 100, "b": 105, "c": 102}, evidence, **more)

    assert ("ab c", title) == (parts(pages), pages["b"].about)
    assert pages["b"].cause.startswith(f"Cause: {title.partition(':')[0]}")


@pytest.mark.parametrize(
    "evidence",
    [
        ClusterEvidence(lost=dict.fromkeys("abc", ZONE)),
        ClusterEvidence(full_disks={"elsewhere"}),
        ClusterEvidence(drivers={(name, "podman") for name in "abc"}),
        ClusterEvidence(variables=dict.fromkeys(ON_AB, VARIABLE._replace(since=START + 110))),
        ClusterEvidence(variables=dict.fromkeys(ON_AB, VARIABLE._replace(since=START))),
    ],
)
def test_no_cause_is_named_without_evidence(evidence):
    pages = live({"a": 100, "b": 101, "c": 102}, evidence)

    assert {"3 jobs failed together, cause unknown"} == {each.about for each in pages.values()}


@pytest.mark.parametrize(
    ("kind", "text", "cause"),
    [
        (
            Kind.PULL,
            "Failed to pull `reg.example:5000/a/b:1`: secret: EOF",
            "Images cannot be pulled from reg.example:5000",
        ),
        (
            Kind.PULL,
            "Failed to pull `redis:7.2`: a/b: i/o timeout",
            "Images cannot be pulled from the default registry",
        ),
        (Kind.PULL, "Failed to pull `a.b/c`: Cannot connect to the Docker daemon", "Driver docker is unhealthy"),
        (Kind.MISSING, "Vault: failed to derive vault token", "Tasks get no secrets from Vault"),
        (Kind.MISSING, 'waits for the Nomad variable "x"', None),
        (Kind.PREEMPTED, "", "Allocations were preempted"),
    ],
)
def test_a_cause_quotes_only_the_registry_from_a_task_event(kind, text, cause):
    found = cause_in(Fault(kind=kind, text=text))

    assert cause == (found and found.text)


@pytest.mark.parametrize("spread", [1, 20, 200])
def test_200_warnings_are_a_few_notifications_also_across_a_restart(spread):
    """They open over *spread* evaluations within 50 s. Each 30 s are a wave, whose first two jobs come alone."""
    alert_store = AlertStore()
    for step in range(1, spread + 1):
        alert_store.evaluate(
            {CRASH_LOOPING: [Finding(("ns", f"j{each}", "g")) for each in range(200 * step // spread)]},
            START + step / 4,
        )
        alert_store = AlertStore(decoded(encoded(SavedState(alert_store.records()))).records)

    assert 200 == len(alert_store.records())
    assert len({each.incident or each.subject for each in alert_store.records()}) <= 6


def test_one_team_does_not_crowd_another_out_of_the_first_message():
    alert_store, jobs = AlertStore(), [*(("aaa", f"{number}{'x' * 400}") for number in range(50)), ("shop", "web")]

    alert_store.evaluate({JOB_DOWN: [Finding((*job, "g")) for job in jobs]}, START)

    assert {"shop/web"} == {each.shared_incident.jobs.partition(",")[0] for each in alert_store.records()}


def test_a_process_takes_the_incident_of_the_one_that_decides():
    """It sees one job more, and half a second sooner."""
    decider, other = AlertStore(), AlertStore()
    found = [Finding(("ns", name, "g"), age_seconds=30) for name in "abcd"]

    other.evaluate({JOB_DOWN: found}, START)
    decider.evaluate({JOB_DOWN: found[:3]}, START + 0.5)
    other.learn(decider.records(), START + 1)
    other.evaluate({JOB_DOWN: found}, START + 3)

    assert decider.records() == [each for each in other.records() if each.job != ("ns", "d")]


def test_a_process_that_finds_a_failure_later_takes_the_record_of_the_other_one():
    """Each reads the checks at its own moments. The later one sees a wave, and must not page that job a second time."""
    first, later = AlertStore(), AlertStore()
    found = [Finding(("ns", name, "g"), age_seconds=30) for name in "abc"]
    first.evaluate({JOB_DOWN: found[:1]}, START)
    later.evaluate({JOB_DOWN: []}, START)
    later.learn(first.records(), START + 1)
    later.evaluate({JOB_DOWN: [Clear(found[0].subject)]}, START + 1)

    later.evaluate({JOB_DOWN: found}, START + 2)

    assert first.records()[0] in later.records()


@pytest.mark.parametrize(("earlier", "quiet", "alone"), [(1, 60, 1), (1, 200, 0), (3, 60, 0)])
def test_a_job_whose_own_page_has_just_ended_does_not_join_a_shared_incident(earlier, quiet, alone):
    """The end of that page may arrive late, and would be the last message about the job. Three such jobs are a wave."""
    alert_store = AlertStore()
    found = [Finding(("ns", name, "g")) for name in "abcde"]
    for count in range(earlier + 1):
        alert_store.evaluate({JOB_DOWN: found[:count]}, START + 40 * count)
    alert_store.evaluate({JOB_DOWN: [Clear(each.subject) for each in found]}, START + 200)

    alert_store.evaluate({JOB_DOWN: found}, START + 200 + quiet)

    assert alone == sum(not each.shared_incident for each in alert_store.open(JOB_DOWN).values())


def test_an_incident_without_a_cause_keeps_the_error_of_a_job_that_is_not_due_yet():
    pages = live({"a": 100, "b": 105, "c": 110})

    assert tuple(pages[job].brief.cause for job in "abc") == pages["a"].shared_incident.details.first_lines
