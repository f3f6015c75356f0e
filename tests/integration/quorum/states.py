"""Seeded states of broken servers: ask `ok-to-stop`, stop the server whatever the answer, and try a write."""

import random
import time
from typing import NamedTuple

from tests.integration.quorum.lab import until

FAULTS = ("kill", "freeze", "cut", "restart", "wipe")
PAUSES = (0, 0, 0, 0, 0.3, 1, 1, 2, 4, 8, 15, 50)
"""After 50 s, autopilot may have removed a dead server."""
HEALTHY_SECONDS = 30


class Outcome(NamedTuple):
    text: str
    code: int
    keeps_quorum: bool
    seconds: float
    wrong: list[str]


def try_state(lab, seed, faults=FAULTS, pauses=PAUSES):
    """Every fourth state is healed afterwards. When it has been healthy for 30 s, each server must get a yes."""
    rng, steps, wrong = random.Random(seed), [], []
    until(lab.is_whole, 90, "healthy cluster")
    for name in rng.sample(lab.servers, rng.choice((1, 1, 2) if len(lab.servers) == 3 else (1, 2, 2, 3))):
        # Nobody can repair a majority that has lost its data.
        fault = rng.choice([each for each in faults if each != "wipe" or "wipe" not in " ".join(steps)])
        steps.append(f"{fault} {name}{' (leader)' * (name == lab.cluster.leader())}, {(pause := rng.choice(pauses))} s")
        getattr(lab, fault)(name)
        time.sleep(pause)
    if lab.away and rng.random() < 0.25:
        lab.heal(name := rng.choice(sorted(lab.away)))
        steps.append(f"heal {name}, {(pause := rng.choice(pauses[:-1]))} s")
        time.sleep(pause)
    target = rng.choice(lab.servers)
    through = rng.choice([each for each in lab.servers if lab.away.get(each, "cut") == "cut"])
    began, done = time.monotonic(), lab.outrider("ok-to-stop", target, through=through)
    seconds, said = time.monotonic() - began, (done.stdout + done.stderr).strip()
    lab.kill(target)
    keeps_quorum = lab.takes_writes(20 if done.returncode == 0 else 8)
    if done.returncode == 0 and not keeps_quorum:
        wrong.append("a yes lost the quorum")
    if "\n" in said or not said.startswith(("Yes: ", "No: ", "Cannot tell: ")[done.returncode]):
        wrong.append("the answer is not one sentence")
    if seed % 4 == 0:
        for name in list(lab.away):
            lab.heal(name)
        if until(lab.is_whole, 150) and not until(lambda: not lab.is_whole(), HEALTHY_SECONDS):
            answers = [lab.outrider("ok-to-stop", each, through=rng.choice(lab.servers)) for each in lab.servers]
            wrong += [f"healthy, but: {each.stdout}{each.stderr}" for each in answers if each.returncode]
            said += " Healed: all asked."
        else:
            said += " Nomad did not heal."
    return Outcome(
        f"{'; '.join(steps)}; stop {target}, ask {through}: {said}", done.returncode, keeps_quorum, seconds, wrong
    )
