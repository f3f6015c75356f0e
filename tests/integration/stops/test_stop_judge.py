"""The judge of `make stop-proof` finds each kind of wrong answer, and its states cover what the proof claims."""

from dataclasses import replace

import pytest

from tests.integration.stops.judge import NO, YES, Measured, mistake
from tests.integration.stops.states import SITUATIONS, TARGET, Job, State, state_of

SHOP = Job("", (TARGET,), name="shop")
PLAIN = State(SHOP, ())
MOVING = State(replace(SHOP, justifies_no=True), ())
HARMLESS = Measured(before={"shop"}, after=[{"shop"}], without_file=set())
GAP = replace(HARMLESS, after=[{"shop"}, set(), {"shop"}])
NEVER_WORKED = Measured(before=set(), after=[set()], without_file=set())
NEEDLESS_NO = "no, but the stop was harmless"
HARMFUL_YES = "yes, but shop stopped answering"
HARMFUL_RESTART = "tasks must survive a restart of the agent, but shop stopped answering"


@pytest.mark.parametrize(
    ("state", "code", "measured", "expected"),
    [
        (PLAIN, YES, HARMLESS, ""),
        (PLAIN, NO, GAP, ""),
        (PLAIN, YES, GAP, HARMFUL_YES),
        (PLAIN, NO, HARMLESS, NEEDLESS_NO),
        (PLAIN, NO, NEVER_WORKED, NEEDLESS_NO),
        (PLAIN, YES, replace(HARMLESS, without_file={"shop"}), "yes, but shop lost its file"),
        (PLAIN, 2, GAP, "exit code 2, although everything can be read"),
        (MOVING, NO, HARMLESS, ""),
        (MOVING, YES, GAP, HARMFUL_YES),
        (replace(MOVING, accepted="shop"), NO, GAP, NEEDLESS_NO),
        (replace(PLAIN, accepted="shop"), YES, GAP, ""),
        (replace(PLAIN, accepted="team/shop"), YES, GAP, HARMFUL_YES),
        (replace(PLAIN, restarts=True), NO, GAP, HARMFUL_RESTART),
    ],
)
def test_the_judge_compares_the_answer_with_the_harm(state, code, measured, expected):
    assert expected == mistake(state, code, measured)


def test_a_seed_replays_its_state_alone():
    assert [state_of(seed) for seed in range(8)][7] == state_of(7)


def test_the_default_states_have_every_situation_and_question():
    states = [state_of(seed) for seed in range(1, 41)]
    plain_stops = [state for state in states if not state.restarts and state.accepted != state.main.key]

    assert {job.situation for job in SITUATIONS} == {state.main.situation for state in plain_stops}
    assert {"", "nomad", "consul"} == {state.main.checks for state in states}
    assert {"service", "system"} == {state.main.kind for state in states}
    assert any(state.restarts for state in states)
    assert {"", "shop", "team/shop"} == {state.accepted for state in states}
