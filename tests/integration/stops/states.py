"""Turns a seed into a state: the jobs, what happens to them, and the question. Pure.

Each state has one job in one of the `SITUATIONS`, among random jobs that the stop does not harm.
"""

import random
from dataclasses import dataclass, replace
from enum import Enum

TARGET = "nomad-1"
"""The client that is stopped."""
PEER = "nomad-2"
SPARE = "nomad-3"
CLIENTS = (TARGET, PEER, SPARE)
NAMESPACES = ("default", "team")


class Behaviour(Enum):
    """What a copy does. A sick copy answers with status 500, and a hanging one never opens its port."""

    GOOD = "good"
    SICK = "sick"
    CRASHED = "crashed"
    HANGING = "hanging"


class Drain(Enum):
    HELD = "a drain that a long shutdown delay holds up"
    AWAITED = "a drain that ends while the command waits"
    FINISHED = "a finished drain"
    OF_SPARE = "a drain of another client"


class Proving(Enum):
    """When Nomad marks a new version healthy. The value is `min_healthy_time` in seconds."""

    BEFORE_THE_QUESTION = 1
    DURING_THE_QUESTION = 8
    NEVER = 600


@dataclass(frozen=True)
class Update:
    """A second version. Without a canary, it replaces the copy on the job's first home."""

    proving: Proving = Proving.NEVER
    behaviour: Behaviour = Behaviour.GOOD
    canary_on: str = ""


@dataclass(frozen=True)
class Job:
    """*homes* has a client for each copy. *fault* strikes the first of them, after the job has worked."""

    situation: str
    homes: tuple[str, ...]
    behaviour: Behaviour = Behaviour.GOOD
    fault: Behaviour | None = None
    update: Update | None = None
    drain: Drain | None = None
    can_move: bool = False
    """Whether `SPARE` may take a copy."""
    migrates: bool = False
    justifies_no: bool = False
    """Whether it is still moving, has lost its place in the drain, or would be left with an unproven version."""
    namespace: str = "default"
    name: str = ""
    kind: str = "service"
    checks: str | None = None
    """The provider, or "" for no checks. None lets the seed choose."""
    has_volume: bool = False
    has_sidecar: bool = False

    @property
    def key(self):
        """Its name for `--accept`."""
        if self.namespace == "default":
            return self.name
        return f"{self.namespace}/{self.name}"

    def __str__(self):
        traits = [f"{self.kind} on {' '.join(self.homes)}", f"{self.checks or 'no'} checks"]
        if self.has_volume:
            traits.append("host volume")
        if self.has_sidecar:
            traits.append("sidecar")
        return f"{self.key}: {self.situation} ({', '.join(traits)})"


@dataclass(frozen=True)
class State:
    """*main* is the job that decides the answer. *accepted* is the key of a job, or empty."""

    main: Job
    bystanders: tuple[Job, ...]
    restarts: bool = False
    accepted: str = ""

    @property
    def jobs(self):
        return (self.main, *self.bystanders)

    @property
    def is_changing(self):
        """Whether the stop becomes harmless only while the command waits."""
        if self.main.update:
            return self.main.update.proving is Proving.DURING_THE_QUESTION
        return self.main.drain is Drain.AWAITED

    @property
    def flags(self):
        # A check must be seen to fail for 30 s before its job counts as down.
        is_sick_here = any(job.homes == _ALONE and job.fault is Behaviour.SICK for job in self.jobs)
        flags = ["--wait", "60s" if self.is_changing else "35s" if is_sick_here else "2s"]
        if self.restarts:
            flags.append("--restart")
        if self.accepted:
            flags += ["--accept", self.accepted]
        return flags


_ALONE = (TARGET,)
_HERE_FIRST = (TARGET, PEER)
_PEER_FIRST = (PEER, TARGET)
_HANGING = Update(behaviour=Behaviour.HANGING)
_MOVING = Job("", _ALONE, can_move=True, migrates=True)
_NEVER_STARTED = Job("never started", _HERE_FIRST, behaviour=Behaviour.CRASHED)
_ELSEWHERE = Job("runs elsewhere", (PEER,))

SITUATIONS = (
    Job("the only copy", _ALONE),
    replace(_MOVING, situation="moves while the command waits", drain=Drain.AWAITED),
    Job("the other copy is sick", _PEER_FIRST, fault=Behaviour.SICK, checks="consul"),
    _NEVER_STARTED,
    Job("the other copy is a hanging version", _PEER_FIRST, update=_HANGING, checks=""),
    Job("drained without room", _ALONE, drain=Drain.FINISHED, justifies_no=True),
    Job("a healthy canary elsewhere", _ALONE, update=Update(Proving.BEFORE_THE_QUESTION, canary_on=PEER)),
    Job("the other copy has crashed", _PEER_FIRST, fault=Behaviour.CRASHED),
    replace(_MOVING, situation="still moving", drain=Drain.HELD, justifies_no=True),
    Job("a good update under way", _PEER_FIRST, update=Update(Proving.DURING_THE_QUESTION)),
    Job("both copies on one client", (TARGET, TARGET)),
    replace(_MOVING, situation="has moved", drain=Drain.FINISHED),
    Job("a hanging canary elsewhere", _ALONE, update=replace(_HANGING, canary_on=PEER)),
    Job("the other copy is sick", _PEER_FIRST, fault=Behaviour.SICK, checks="nomad"),
    Job("one of three copies is sick", (PEER, TARGET, SPARE), fault=Behaviour.SICK),
    Job("the other copy is being drained", (TARGET, SPARE), drain=Drain.OF_SPARE),
    Job("the other copy is an unproven version", _PEER_FIRST, update=Update(), justifies_no=True),
    replace(_MOVING, situation="one of two copies moves", homes=_HERE_FIRST, drain=Drain.AWAITED),
    Job("an unproven canary elsewhere", _ALONE, update=Update(canary_on=PEER), justifies_no=True),
    Job("one of two copies drained without room", _HERE_FIRST, drain=Drain.FINISHED, justifies_no=True),
)
"""Consecutive seeds take these in turn, so any 20 states have them all."""

_BYSTANDERS = (
    _ELSEWHERE,
    _NEVER_STARTED,
    Job("two good copies", _HERE_FIRST),
    Job("never passed its check", _ALONE, behaviour=Behaviour.SICK),
    Job("this copy is sick", _HERE_FIRST, fault=Behaviour.SICK),
    Job("this copy has crashed", _HERE_FIRST, fault=Behaviour.CRASHED),
    Job("the only copy is sick", _ALONE, fault=Behaviour.SICK),
    Job("this copy is a hanging version", _HERE_FIRST, update=_HANGING),
    Job("an unproven canary here", (PEER,), update=Update(canary_on=TARGET)),
)
_BYSTANDERS_OF_A_DRAIN = (
    _ELSEWHERE,
    replace(_NEVER_STARTED, kind="system"),
    Job("runs everywhere", CLIENTS, kind="system"),
    Job("two good copies, and room to move", _HERE_FIRST, can_move=True),
)


def state_of(seed):
    """Return the state of *seed*, which depends on nothing else."""
    dice = random.Random(seed)
    lap, position = divmod(seed, len(SITUATIONS))
    main = SITUATIONS[position]
    is_target_drained = main.drain not in {None, Drain.OF_SPARE}
    bystanders = dice.sample(_BYSTANDERS_OF_A_DRAIN if is_target_drained else _BYSTANDERS, dice.randint(1, 3))
    # The first bystander has the name of the main job, in the other namespace.
    namespaces = dice.sample(NAMESPACES, 2)
    names = [(namespace, name) for name in ("shop", "mail") for namespace in namespaces]
    jobs = []
    for job, (namespace, name) in zip([main, *bystanders], names, strict=False):
        varied = _varied(job, dice, is_drained=main.drain is not None)
        jobs.append(replace(varied, namespace=namespace, name=name))
    state = State(jobs[0], tuple(jobs[1:]))
    # Any 40 consecutive seeds ask about each situation at least once without a flag.
    if lap % 2 == position % 2:
        return state
    question = dice.choice(("stop", "restart", "accept", "accept the namesake"))
    if question == "restart" and not is_target_drained:
        return replace(state, restarts=True)
    if question == "accept":
        return replace(state, accepted=state.main.key)
    if question == "accept the namesake":
        return replace(state, accepted=state.bystanders[0].key)
    return state


def _varied(job, dice, *, is_drained):
    providers = ["nomad", "consul"]
    # Only a check can reveal a sick copy.
    if Behaviour.SICK not in {job.behaviour, job.fault}:
        providers.append("")
    can_be_system = not is_drained and not job.update and len(set(job.homes)) == len(job.homes)
    if can_be_system and dice.random() < 0.3:
        job = replace(job, kind="system")
    return replace(
        job,
        checks=dice.choice(providers) if job.checks is None else job.checks,
        has_volume=dice.random() < 0.3,
        has_sidecar=dice.random() < 0.3,
    )
