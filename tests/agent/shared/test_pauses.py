"""What keeps an agent from standing still: a collector that looks at new objects only, and rests between collections."""

import subprocess
import sys

from agent.shared import pauses
from agent.shared.pauses import forget_frames

KEPT = 100_000

GROWING = f"""
import gc, time, weakref
from agent.shared import pauses

pauses.keep_short()
looked_at = []
gc.callbacks.append(lambda phase, info: phase == "start" and looked_at.append(len(gc.get_objects())))
kept = [[[number]] for number in range({KEPT})]
print(len(looked_at), max(looked_at))


class Cycle:
    def __init__(self):
        self.me = self


first = weakref.ref(Cycle())
[Cycle() for _ in range(20_000)]
print(first() is None)
"""


FORGETTING = """
import gc, weakref
from agent.shared import pauses


class Cycle:
    def __init__(self, megabytes):
        self.me, self.held = self, b"x" * (megabytes << 20)


pauses.keep_short()
held = Cycle(8)
gc.collect()
former = weakref.ref(held)
del held
gc.collect()
print(former() is None)
large = b"x" * (200 << 20)
gc.collect()
gc.collect()
print(former() is None)
"""


def test_a_collection_looks_at_what_is_new():
    """However much an agent keeps, a collection looks at some thousand objects; cycles that die young are freed."""
    said = subprocess.run([sys.executable, "-c", GROWING], capture_output=True, text=True, check=True).stdout.split()

    collections, most, freed = said
    assert int(collections) > KEPT // 5_000
    assert int(most) < KEPT // 5
    assert "True" == freed


def test_what_was_set_aside_is_looked_at_again_when_the_process_has_grown():
    """A cycle that dies late is kept, but memory does not grow with such cycles without bound."""
    said = subprocess.run([sys.executable, "-c", FORGETTING], capture_output=True, text=True, check=True).stdout.split()

    assert ["False", "True"] == said


def test_growth_that_the_state_explains_causes_no_check_of_everything():
    """Such a check would cost the leader of a large cluster its lease."""
    script = FORGETTING.replace("keep_short()", "keep_short().items = lambda: 10_000")

    said = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()

    assert ["False", "False"] == said


def test_errors_that_caused_each_other_are_forgotten_once():
    """A write's unknown outcome is raised again from the error that came later, which came while it was handled."""
    first, later = ValueError("first"), ValueError("later")
    first.__cause__, later.__context__ = later, first

    forget_frames(first)

    assert [None, None] == [first.__traceback__, later.__traceback__]


def test_a_collection_at_the_limit_of_the_stack_raises_nothing(monkeypatch):
    """Python would print the error as a traceback in the agent's log."""
    done = []
    monkeypatch.setattr(pauses.gc, "freeze", lambda: done.append("freeze"))
    aside = pauses.Aside()

    def endless():
        return endless()

    aside.items = endless
    aside("stop", {"generation": 2})

    assert [] == done
