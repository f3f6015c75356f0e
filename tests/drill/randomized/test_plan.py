"""What a seed draws."""

import pytest

from tests.drill.randomized.blindness import predicted
from tests.drill.randomized.plan import LATE_NAMESPACE, Abilities, draw
from tests.drill.randomized.record import CUTS, MIXED, PARTS, PRIMARY, TEAM, JobType, Kind
from tests.drill.randomized.run import abilities_of

FULL_LENGTH = 2_100


def test_a_seed_repeats_its_plan():
    """The same seed gives the same jobs and steps, and another seed gives others."""
    first, again, other = (draw(seed, FULL_LENGTH, Abilities()) for seed in (7, 7, 8))

    assert first == again
    assert first.jobs != other.jobs
    assert first.steps != other.steps


@pytest.mark.parametrize("seed", range(20))
def test_a_full_plan_has_every_kind_and_shape(seed):
    """Each operation, fault and feature of a job is drawn."""
    plan = draw(seed, FULL_LENGTH, Abilities())
    groups = [group for job in plan.jobs for group in job.groups]

    assert MIXED - PARTS - {Kind.OLD_DEAD_CLIENT} == {step.kind for step in (plan.old_fault, *plan.steps)}
    assert predicted(plan.steps).seconds <= FULL_LENGTH / 3
    assert len(plan.jobs) == len({job.key for job in plan.jobs})
    assert {"prod", "prod-eu", LATE_NAMESPACE} <= {job.namespace for job in plan.jobs}
    assert all(
        any(getattr(job, name) for job in plan.jobs) for name in ("client", "canary", "auto_revert", "disconnects")
    )
    assert all(any(getattr(group, name) for group in groups) for name in ("has_sidecar", "has_prestart"))
    assert any(PRIMARY in group.services for group in groups)
    assert any(len(group.tasks) > 1 for group in groups)
    assert len(groups) > len(plan.jobs)
    assert TEAM in {job.team for job in plan.jobs}
    assert set(JobType) == {job.type for job in plan.others}
    assert {Kind.CHECK_FAILS, Kind.LEAVES_CONSUL} <= {step.kind for step in plan.steps if step.target == "default/wiki"}


def test_a_short_drill_has_only_services():
    """The other jobs' faults would not fit."""
    assert () == draw(1, 180, Abilities()).others


@pytest.mark.parametrize("seed", range(5))
def test_the_dead_client_is_retired_before_any_collection(seed):
    kinds = [step.kind for step in draw(seed, 500, Abilities()).steps]

    assert Kind.GC not in kinds[: kinds.index(Kind.CLIENTS_RETIRED)]


def test_without_consul_its_steps_are_left_out_and_named():
    abilities = Abilities(consul=False)
    plan = draw(1, FULL_LENGTH, abilities)

    assert not any(job.uses_consul for job in plan.others)
    assert Kind.LEAVES_CONSUL not in {step.kind for step in plan.steps}
    assert "compose/fetch-nomad 1.7.3 consul" in abilities.left_out[0]


def test_without_a_namespace_cuts_are_left_out_and_named():
    """The note says what they need."""
    abilities = Abilities(cuts=False)

    assert not CUTS & {step.kind for step in draw(1, FULL_LENGTH, abilities).steps}
    assert ["network cuts, which need root, nft, ip and setpriv"] == abilities.left_out


def test_what_the_agents_lack_is_left_out_and_named():
    """Nomad 1.3 gets no checks, and Outrider's agent no disconnect policies."""
    old, ours = abilities_of("1.3.14"), abilities_of("")

    assert (["Nomad service checks"], ["disconnect policies"]) == (old.left_out, ours.left_out)
    assert (["primary and replica"], []) == (abilities_of("1.6.3").left_out, abilities_of("1.11.3").left_out)
    assert not any(group.services for job in draw(1, FULL_LENGTH, old).jobs for group in job.groups)
    assert not any(job.disconnects for job in draw(1, FULL_LENGTH, ours).jobs)
