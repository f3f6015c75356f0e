"""Simulated clusters under faults whose servers find each other by gossip, one a seed: `make gossip-sim`.

Three or five whole servers bootstrap, are cut off (one way too), delayed, paused, killed for short or for long, started
again, and leave, from the first moment on, while jobs are registered with any of them. At every moment there is one
leader a term, and every server applies the same commands. Then everything is mended: the servers become one group again,
all of them voters that see each other alive, and each has every job that was acknowledged. A seed that fails prints the
command that replays it.

    python -m tests.sim.gossip_run [--seeds N] [--first N] [--seed N] [--steps N]
"""

import argparse
import io
import logging
import random
import sys
from contextlib import redirect_stdout, suppress
from functools import partial

from agent.errors import OutriderError
from agent.model.job import Job, Task, TaskGroup
from agent.rpc import methods as m
from tests.sim.gossip_world import GossipingWorld
from tests.sim.run import SLOW_SECONDS, Run, isolate, resume_all, try_seeds

STEPS = 14
STABLE_SECONDS = 5.0
"""A server that was waiting to leave does so once there is a leader, and is then started again."""
MENDED_SECONDS = 120.0
"""A join is tried each 30 s, a server that was removed is healthy for 10 s before it votes, and one that has no leader
says for 30 s that it is of a group."""


def _kill(world, rng, name):
    if not world.servers[name].gone:
        world.counts["kills"] += 1
        world.kill(name)


def _start(world, rng, name):
    for each in world.names:
        if world.servers[each].gone and (each == name or rng.random() < 0.3):
            world.counts["restarts"] += 1
            world.start(each)


def _leave(world, rng, name):
    if not world.servers[name].gone and name not in world.paused:
        world.counts["leaves"] += 1
        world.leave(name)


def _leave_together(world, rng, name):
    """Most leave at one moment, as when a cluster is shut down."""
    for each in world.names:
        if rng.random() < 0.85:
            _leave(world, rng, each)


def _kill_together(world, rng, name):
    for each in world.names:
        if rng.random() < 0.7:
            _kill(world, rng, each)


def _start_all(world, rng, name):
    for each in world.names:
        _start(world, rng, each)


def _cut(world, rng, name):
    """Cut one direction of a link, or everything that a server says, or hears."""
    others = [other for other in world.names if other != name]
    for other in rng.choice((others, [rng.choice(others)])):
        world.cut_one_way(*rng.choice(((name, other), (other, name))))


def _split(world, rng, name):
    world.split(rng.sample(world.names, len(world.names) // 2))


def _delay(world, rng, name):
    for other in world.names:
        if other != name and rng.random() < 0.5:
            world.delays[rng.choice(((name, other), (other, name)))] = rng.choice(SLOW_SECONDS)


def _lose(world, rng, name):
    world.packet_loss = rng.choice((0.1, 0.3, 0.6))


def _mend(world, rng, name):
    world.packet_loss = 0.0
    world.delays.clear()
    world.mend()


def _pause(world, rng, name):
    if not world.servers[name].gone:
        world.pause(name)


FAULTS = (
    (4, _kill),
    (1, _kill_together),
    (5, _start),
    (3, _start_all),
    (3, _leave),
    (1, _leave_together),
    (2, _cut),
    (1, isolate),
    (1, _split),
    (1, _delay),
    (1, _lose),
    (4, _mend),
    (2, _pause),
    (3, resume_all),
)
"""What happens, and how often."""


def simulate(seed, steps=STEPS):
    """Run one seed and return what came of it; never raises for what a server did."""
    run, rng = Run(seed), random.Random(f"gossip:{seed}")
    with redirect_stdout(io.StringIO()):
        world = GossipingWorld(seed, size=rng.choice((3, 3, 5)))
        world.counts = run.counts
        try:
            _live(world, rng, steps)
        except Exception as error:  # noqa: BLE001 - whatever the servers raise is a finding
            run.finding = f"{type(error).__name__}: {error}"
        finally:
            run.digest = world.digest.hexdigest()
            world.close()
    return run


def _live(world, rng, steps):
    acknowledged, groups = [], set()
    if rng.random() < 0.5:
        world.run(rng.uniform(0.0, 20.0))
    else:  # they meet while they choose whom to begin with
        for _ in range(rng.randint(1, 6)):
            rng.choice((_cut, _lose, _kill, _start))(world, rng, rng.choice(world.names))
            world.run(rng.uniform(0.0, 1.0))
    for step in range(steps):
        (fault,) = rng.choices([fault for _, fault in FAULTS], [weight for weight, _ in FAULTS])
        fault(world, rng, rng.choice(world.names))
        for number in range(3):
            _write(world, rng.choice(world.names), f"job-{step}-{number}", acknowledged)
            world.run(rng.choice((rng.uniform(0.0, 0.3), rng.uniform(0.3, 3.0), rng.uniform(3.0, 20.0))))
            groups |= {repr(world.standings(leader.name)) for leader in [world.leads()] if leader is not None}
        world.check_no_bug()
    _recover_all(world)
    world.counts["groups"] = len(groups)
    world.counts["acknowledged"] = len(acknowledged)
    world.counts["terms"] = len(world.leaders)
    answered, committed = list(acknowledged), world.leader().engine.storage.commit_index
    for name in world.names:
        # What was said over a slow link is under way for a while after it was mended, and keeps its order.
        world.run_until(partial(_has_applied, world, name, committed), within=2 * max(SLOW_SECONDS))
        state = world.servers[name].agent.replicated.state
        lost = [each for each in answered if state.job("default", each) is None]
        assert not lost, f"{name} lost {lost}"


def _has_applied(world, name, index):
    return world.servers[name].engine.storage.applied_index >= index


def _write(world, name, job_id, acknowledged):
    """Register a job with the server *name*, and note when that is answered for."""
    server = world.servers[name]
    job = Job(id=job_id, task_groups=[TaskGroup(name="g", count=1, tasks=[Task(name="t", driver="mock")])])

    async def call():
        with suppress(OutriderError):
            await server.agent.caller.call(m.JOB_REGISTER, m.JobRegisterRequest(job=job, request_id=job_id), 5.0)
            acknowledged.append(job_id)

    if not server.gone and name not in world.paused:
        server.spawn(call())


def _recover_all(world):
    """Mend everything; the servers become one group again."""
    resume_all(world, None, "")
    _mend(world, None, "")
    began = disturbed = world.now
    while world.now - disturbed < STABLE_SECONDS:
        world.run(0.5)
        gone = [name for name in world.names if world.servers[name].gone]
        if disorder := world.disorder() or gone:
            disturbed = world.now
            assert world.now - began < MENDED_SECONDS, f"{MENDED_SECONDS:g} s after all was mended: {disorder}"
        for name in gone:
            world.start(name)
    world.counts["seconds to mend"] = round(disturbed - began)
    world.check_no_bug()


def main():
    """Run the seeds; the exit code says whether all of them held."""
    parser = argparse.ArgumentParser(prog="python -m tests.sim.gossip_run")
    parser.add_argument("--seeds", type=int, default=50, help="how many (50)")
    parser.add_argument("--first", type=int, default=0, help="the first of them (0)")
    parser.add_argument("--seed", type=int, help="this one alone, with its log and digest")
    parser.add_argument("--steps", type=int, default=STEPS, help=f"faults once the group had time to form ({STEPS})")
    options = parser.parse_args()
    if options.seed is None:
        logging.disable(logging.CRITICAL)
    else:
        logging.basicConfig(level=logging.INFO, format="%(name)s: %(message)s")
    steps = f" --steps {options.steps}" * (options.steps != STEPS)
    return try_seeds(partial(simulate, steps=options.steps), options, f"python -m tests.sim.gossip_run{steps}")


if __name__ == "__main__":
    sys.exit(main())
