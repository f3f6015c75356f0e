"""Agents, drains, preemptions and variables, and the list as the history stores it."""

import math

import pytest
from msgspec.structs import replace

from telemetry.changes.change import Change, ChangeKind, FoundChange, Origin, job_topic
from telemetry.changes.comparing import Comparison, Eviction, ListedVariable
from telemetry.history import change_tables
from telemetry.history.store import HistoryStore
from telemetry.nomad.bodies import ListedClient
from telemetry.nomad.drain_bodies import DrainDetails
from telemetry.nomad.job_bodies import Allocation, Transition

DRAIN = DrainDetails("1970-01-01T00:16:40Z", "1970-01-01T00:18:20Z", "complete")
MIGRATED = {"DesiredStatus": "stop", "DesiredTransition": Transition(Migrate=True)}


@pytest.fixture
def database(tmp_path):
    with HistoryStore(tmp_path / "history.sqlite").past() as database:
        yield database


def client(name, version="1.10.0", drain=None):
    return ListedClient(name, f"id-{name}", "", "", "", "ready", takes_work=True, version=version, drain=drain)


def texts(comparison):
    return [f"{found.change.subject}: {found.change.text}" for found in comparison.take()[0]]


def test_the_agents_of_the_first_read_do_not_count_as_joined():
    comparison = Comparison({})
    comparison.clients([client("a")], 10)
    comparison.servers({"s1": "1.10.0", "s2": "1.10.0"}, 10)
    assert [] == texts(comparison)

    comparison.clients([client("a", "1.11.3"), client("b")], 15)
    comparison.servers({"s1": "1.10.0"}, 15)
    comparison.servers({"s1": "1.10.0", "s2": "1.10.0"}, 20)

    assert ["client a: It went from Nomad 1.10.0 to 1.11.3", "client b: It joined with Nomad 1.10.0"] == texts(
        comparison
    )


def test_a_change_during_a_restart_is_found_and_admits_that_its_time_is_unknown(database):
    before = Comparison({})
    before.clients([client("a"), client("gone")], 10)
    before.clients([client("a")], 15)
    change_tables.write(database, *before.take())

    after = Comparison(change_tables.marks(database))
    after.clients([client("a", "1.11.3")], 20)

    assert ["client a: It went from Nomad 1.10.0 to 1.11.3, at some time while Outrider did not watch"] == texts(after)
    assert "id-gone" not in {subject.name for subject in change_tables.marks(database)}


def test_a_lock_and_an_older_variable_are_no_changes():
    comparison = Comparison({})
    comparison.compared(ChangeKind.VARIABLE, 10)
    old, new = ListedVariable("shop", "old", 1, 2, 5 * 10**9), ListedVariable("shop", "db", 3, 4, 12 * 10**9)

    comparison.variables([old, new, replace(new, Path="leader", Lock={})])

    assert ["variable db in shop: It was changed"] == texts(comparison)
    assert ["db"] == [subject.name for subject in comparison.variables([old])]


@pytest.mark.parametrize(
    ("fields", "seconds", "expected"),
    [
        (MIGRATED, 1_050, ["shop/etl: A drain took it off client a"]),
        (MIGRATED, 2_000, []),
        (
            {"DesiredStatus": "evict", "DesiredDescription": "Preempted by alloc ID 7"},
            2_000,
            ["shop/etl: A job with a higher priority preempted it on client a"],
        ),
    ],
)
def test_only_a_migration_during_a_drain_is_blamed_on_it(fields, seconds, expected):
    allocation = Allocation("1", "shop", "etl/periodic-1", "g", "n", "running", "run", NodeName="a")
    comparison = Comparison({})

    comparison.evicted(Eviction.of(replace(allocation, ModifyTime=seconds * 10**9, **fields)), client("a", drain=DRAIN))

    assert expected == texts(comparison)


def entry(at, job="api", kind=ChangeKind.VERSION, **origin):
    change = Change(at=at, kind=kind, namespace="shop", name=job, text="t", origin=Origin(**origin))
    return FoundChange(change, str(at), frozenset({job_topic("shop", job)}))


def test_a_later_tag_joins_the_stored_change(database):
    change_tables.write(database, [entry(1.0, commit="1a2b"), entry(2.0, "db"), entry(1.0, tag="v1")], {})

    [change] = change_tables.changes(database, 0, math.inf, [job_topic("shop", "api")])

    assert Origin(commit="1a2b", tag="v1") == change.origin


def test_an_autoscaler_evicts_no_version(database):
    scalings = [entry(float(at), kind=ChangeKind.COUNT) for at in range(2, 300)]
    change_tables.write(database, [entry(1.0), *scalings], {})

    change_tables.prune(database, 400)

    kept = [change.at for change in change_tables.changes(database, 0, math.inf, None)]
    assert [*range(299, 99, -1), 1] == kept
    assert (len(kept),) == database.execute("SELECT count(*) FROM topics").fetchone()
