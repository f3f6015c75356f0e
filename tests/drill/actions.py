"""The actions that inject and heal faults. Each is a plain value; the stage tracks the affected processes."""

from contextlib import suppress
from dataclasses import dataclass

from compose.lab.local.cluster import LocalError
from telemetry.apis.nomad_api import ApiFailure
from tests.drill.fault import Action, Clients, Stage, Who
from tests.drill.jobs import SLEEP, batch_job, job
from tests.drill.local_stage import local

RETURN_SECONDS = 8.0
"""Downtime that must not trigger a notification. A normal restart takes this long."""

ALERTMANAGER = "alertmanager"
PROMETHEUS = "prometheus"
EXPORTER = "exporter"

_ENDLESS = "endless"
_WRITES = 300
"""Enough writes to put a stalled follower 250 entries behind, at which point Nomad marks it unhealthy."""
_HEARD_SECONDS = 20.0
"""Time for gossip to mark a failed member as alive again."""
_STARTS_SECONDS = 30.0
"""Time for a task to start on a busy machine."""

Targets = Who | Clients


def chosen(stage: Stage, targets: Targets) -> tuple[str, ...]:
    """Resolve *targets* to names, using the current state of *stage*."""
    if isinstance(targets, Clients):
        return targets.choose(stage.clients, stage.rng)
    return targets.choose(stage.servers, stage.leader(), stage.rng)


def leader_last(stage: Stage) -> tuple[str, ...]:
    """Return the servers with the leader last, so that a rolling restart causes only one election."""
    leader = stage.leader()
    return (*(name for name in stage.servers if name != leader), leader)


class Momentary(Action):
    """An action that needs no healing."""

    def heal(self, stage: Stage) -> None:
        """Nothing is left to heal."""


@dataclass(frozen=True, slots=True)
class Kill(Action):
    """Kills processes simultaneously. They stay down until the fault is healed."""

    targets: Targets

    def inject(self, stage: Stage) -> None:
        """Kill."""
        stage.kill(*chosen(stage, self.targets))

    def heal(self, stage: Stage) -> None:
        """Start them again."""
        stage.revive()


@dataclass(frozen=True, slots=True)
class KillInTurn(Action):
    """Kills *at_first* processes immediately, and the rest after *after_seconds*."""

    targets: Targets
    at_first: int
    after_seconds: float

    def inject(self, stage: Stage) -> None:
        """Kill, wait, and kill the rest."""
        names = chosen(stage, self.targets)
        stage.kill(*names[: self.at_first])
        stage.wait(self.after_seconds)
        stage.kill(*names[self.at_first :])

    def heal(self, stage: Stage) -> None:
        """Start them again."""
        stage.revive()


@dataclass(frozen=True, slots=True)
class Pause(Action):
    """Freezes processes. Their connections stay open."""

    targets: Targets

    def inject(self, stage: Stage) -> None:
        """Pause the processes."""
        stage.pause(*chosen(stage, self.targets))

    def heal(self, stage: Stage) -> None:
        """Resume the processes."""
        stage.resume()


@dataclass(frozen=True, slots=True)
class Isolate(Action):
    """Partitions agents from all other agents in both directions. Prometheus still reaches every agent."""

    targets: Targets

    def inject(self, stage: Stage) -> None:
        """Isolate the agents."""
        stage.isolate(*chosen(stage, self.targets))

    def heal(self, stage: Stage) -> None:
        """Restore the network."""
        stage.mend()


@dataclass(frozen=True, slots=True)
class Unplug(Action):
    """Disconnects agents from everything, including Prometheus."""

    targets: Targets

    def inject(self, stage: Stage) -> None:
        """Disconnect the agents."""
        stage.unplug(*chosen(stage, self.targets))

    def heal(self, stage: Stage) -> None:
        """Restore the network."""
        stage.mend()


@dataclass(frozen=True, slots=True)
class CutGossip(Action):
    """Blocks gossip between some servers and the rest. Raft and RPC keep working.

    Unless *removes_dead* is set, autopilot keeps the failed members in the Raft configuration.
    """

    targets: Who
    removes_dead: bool = True

    def inject(self, stage: Stage) -> None:
        """Block gossip."""
        if not self.removes_dead:
            local(stage).autopilot.remove_dead(False)
        local(stage).cut_gossip(*chosen(stage, self.targets))

    def heal(self, stage: Stage) -> None:
        """Restore the network, wait for gossip to recover, and then restore the autopilot settings."""
        stage.mend()
        if not self.removes_dead:
            stage.wait(_HEARD_SECONDS)
            local(stage).autopilot.give_back()


@dataclass(frozen=True, slots=True)
class Flap(Momentary):
    """Blocks gossip until servers are marked as failed, and waits until they are back. Each step may take *seconds*."""

    targets: Who
    seconds: float

    def inject(self, stage: Stage) -> None:
        """Cause one flap. Autopilot must not remove the servers meanwhile."""
        here, names = local(stage), chosen(stage, self.targets)
        members = {f"{name}.{here.cluster.settings.region}" for name in names}
        here.autopilot.remove_dead(False)
        here.cut_gossip(*names)
        has_failed = here.until(lambda: members <= here.autopilot.failed_members(), self.seconds)
        here.mend()
        if not (has_failed and here.until(lambda: not here.autopilot.failed_members(), self.seconds)):
            raise LocalError(f"{', '.join(names)} did not fail and return in gossip: see {here.directory}/logs")


@dataclass(frozen=True, slots=True)
class OneWay(Action):
    """Blocks either the leader's outgoing connections or its incoming connections."""

    leader_sends: bool

    def inject(self, stage: Stage) -> None:
        """Cut one direction."""
        leader = stage.leader()
        others = [name for name in (*stage.servers, *stage.clients) if name != leader]
        if self.leader_sends:
            local(stage).cut_one_way([leader], others)
        else:
            local(stage).cut_one_way(others, [leader])

    def heal(self, stage: Stage) -> None:
        """Restore the network."""
        stage.mend()


@dataclass(frozen=True, slots=True)
class Leave(Action):
    """Makes servers leave gracefully. A leader transfers leadership first."""

    targets: Who

    def inject(self, stage: Stage) -> None:
        """Make the servers leave."""
        local(stage).leave(*chosen(stage, self.targets))

    def heal(self, stage: Stage) -> None:
        """Start them again."""
        stage.revive()


@dataclass(frozen=True, slots=True)
class RollingRestart(Momentary):
    """Each server in turn is stopped, stays away and comes back, the leader last."""

    away_seconds: float = RETURN_SECONDS

    def inject(self, stage: Stage) -> None:
        """Restart the servers one at a time. After each, wait for a leader and a healthy cluster."""
        for name in leader_last(stage):
            local(stage).terminate(name)
            stage.wait(self.away_seconds)
            stage.revive()
            local(stage).wait_well()


@dataclass(frozen=True, slots=True)
class LoseZone(Action):
    """Everything in one datacenter dies."""

    zone: str

    def inject(self, stage: Stage) -> None:
        """Kill the servers and clients of the zone."""
        stage.kill(*local(stage).in_zone(self.zone))

    def heal(self, stage: Stage) -> None:
        """Start them again."""
        stage.revive()


@dataclass(frozen=True, slots=True)
class LoseRegion(Action):
    """Every server of the second region dies."""

    def inject(self, stage: Stage) -> None:
        """Kill them."""
        stage.kill(*local(stage).far_servers)

    def heal(self, stage: Stage) -> None:
        """Start them again."""
        stage.revive()


@dataclass(frozen=True, slots=True)
class Again(Momentary):
    """Repeats a short action *times* times, with pauses. *beyond_size* adds one repetition per server."""

    action: Action
    times: int
    every_seconds: float
    beyond_size: bool = False

    def inject(self, stage: Stage) -> None:
        """Inject and heal the action repeatedly."""
        times = self.times + (len(stage.servers) if self.beyond_size else 0)
        for number in range(times):
            if number:
                stage.wait(self.every_seconds)
            self.action.inject(stage)
            self.action.heal(stage)


@dataclass(frozen=True, slots=True)
class For(Momentary):
    """Applies an action for *seconds*, and heals it before the fault ends."""

    action: Action
    seconds: float

    def inject(self, stage: Stage) -> None:
        """Inject the action, wait, and heal it."""
        self.action.inject(stage)
        stage.wait(self.seconds)
        self.action.heal(stage)


@dataclass(frozen=True, slots=True)
class Delayed(Action):
    """Applies an action after a delay of *seconds*."""

    action: Action
    seconds: float

    def inject(self, stage: Stage) -> None:
        """Wait, then inject the action."""
        stage.wait(self.seconds)
        self.action.inject(stage)

    def heal(self, stage: Stage) -> None:
        """Heal it."""
        self.action.heal(stage)


@dataclass(frozen=True, slots=True)
class Both(Action):
    """Applies two actions in order, and heals them in reverse order."""

    first: Action
    second: Action

    def inject(self, stage: Stage) -> None:
        """Do both."""
        self.first.inject(stage)
        self.second.inject(stage)

    def heal(self, stage: Stage) -> None:
        """Heal both."""
        self.second.heal(stage)
        self.first.heal(stage)


@dataclass(frozen=True, slots=True)
class Process(Action):
    """Kills a monitoring process. It stays down until the fault is healed."""

    name: str

    def inject(self, stage: Stage) -> None:
        """Kill it."""
        stage.kill(self.name)

    def heal(self, stage: Stage) -> None:
        """Start it again."""
        stage.revive()


@dataclass(frozen=True, slots=True)
class Terminate(Action):
    """Stops a monitoring process gracefully. It stays down until the fault is healed."""

    name: str

    def inject(self, stage: Stage) -> None:
        """Stop it."""
        local(stage).terminate(self.name)

    def heal(self, stage: Stage) -> None:
        """Start it again."""
        stage.revive()


@dataclass(frozen=True, slots=True)
class FullDisk(Action):
    """Fills a server's disk during writes. With *breaks*, no file can grow, and Outrider's agent exits."""

    targets: Who
    breaks: bool = False

    def inject(self, stage: Stage) -> None:
        """Fill the disk, and update a job repeatedly so that every server has to write."""
        harm = local(stage).break_disk if self.breaks else local(stage).fill_disk
        for name in chosen(stage, self.targets):
            harm(name)
        for number in range(_WRITES):
            # A leader with a full disk rejects the first write. The next leader accepts the job.
            with suppress(ApiFailure):
                local(stage).jobs.register(job("written", count=0, cpu_mhz=20 + number % 2))

    def heal(self, stage: Stage) -> None:
        """Free the disk. A running server recovers by itself; a server that exited is restarted."""
        local(stage).mend_disks()
        stage.revive()
        local(stage).wait_well()
        local(stage).jobs.stop("written")


@dataclass(frozen=True, slots=True)
class SlowDisk(Action):
    """Slows down each fsync of a server during continuous writes."""

    targets: Who
    milliseconds: int
    seconds: float

    def inject(self, stage: Stage) -> None:
        """Slow the disk, and change a job every second."""
        for name in chosen(stage, self.targets):
            local(stage).slow_disk(name, self.milliseconds)
        for number in range(int(self.seconds)):
            # A leader that waits for its disk may lose its lease, and the write with it.
            with suppress(ApiFailure):
                local(stage).jobs.register(job("changing", count=0, cpu_mhz=20 + number % 2))
            stage.wait(1.0)

    def heal(self, stage: Stage) -> None:
        """Restore the disk's speed."""
        local(stage).mend_disks()
        local(stage).jobs.stop("changing")


@dataclass(frozen=True, slots=True)
class FewDescriptors(Action):
    """Brings a server close to its open file limit."""

    targets: Who
    share: float

    def inject(self, stage: Stage) -> None:
        """Lower the limit."""
        for name in chosen(stage, self.targets):
            local(stage).use_up_descriptors(name, self.share)

    def heal(self, stage: Stage) -> None:
        """Raise the servers' open file limit to the hard limit."""
        for name in stage.servers:
            local(stage).give_descriptors(name)


@dataclass(frozen=True, slots=True)
class DrainForGood(Action):
    """A client with a batch task that does not end is drained without deadline."""

    def inject(self, stage: Stage) -> None:
        """Register the job, wait until it runs, and drain its client."""
        here = local(stage)
        here.jobs.register(batch_job(_ENDLESS, SLEEP))
        if not here.until(lambda: bool(here.jobs.clients_of(_ENDLESS)), _STARTS_SECONDS):
            raise LocalError(f"{_ENDLESS} does not run after {_STARTS_SECONDS:.0f} s: see {here.directory}/logs")
        here.nodes.drain(here.jobs.clients_of(_ENDLESS)[0])

    def heal(self, stage: Stage) -> None:
        """End the drain, and stop the job."""
        local(stage).nodes.give_back()
        local(stage).jobs.stop(_ENDLESS)


@dataclass(frozen=True, slots=True)
class NoSchedulers(Action):
    """Restarts every server without scheduler workers, and registers jobs that are then never evaluated."""

    jobs: int

    def inject(self, stage: Stage) -> None:
        """Restart the servers in turn, the leader last, and register."""
        for name in leader_last(stage):
            local(stage).reconfigure(name, schedules=False)
            local(stage).wait_well()
        for number in range(self.jobs):
            local(stage).jobs.register(job(f"waiting-{number}", count=0))

    def heal(self, stage: Stage) -> None:
        """Let the servers schedule again, and stop the jobs."""
        local(stage).reconfigure_all()
        local(stage).wait_well()
        local(stage).jobs.stop_all(but="web")


@dataclass(frozen=True, slots=True)
class MetricsOff(Action):
    """Servers are started again with `prometheus_metrics = false`."""

    targets: Who

    def inject(self, stage: Stage) -> None:
        """Turn the metrics off."""
        for name in chosen(stage, self.targets):
            local(stage).reconfigure(name, prometheus_metrics=False)

    def heal(self, stage: Stage) -> None:
        """Turn them on."""
        local(stage).reconfigure_all()


@dataclass(frozen=True, slots=True)
class RemoveTargets(Action):
    """Agents are no longer among Prometheus' targets."""

    targets: Targets

    def inject(self, stage: Stage) -> None:
        """Take them out."""
        local(stage).watching.without_targets(chosen(stage, self.targets))

    def heal(self, stage: Stage) -> None:
        """Put them back."""
        local(stage).watching.restore()


@dataclass(frozen=True, slots=True)
class CutScrapes(Action):
    """Blocks Prometheus's scrapes of servers that are otherwise healthy."""

    targets: Who

    def inject(self, stage: Stage) -> None:
        """Block the scrapes."""
        local(stage).cut_scrapes(*chosen(stage, self.targets))

    def heal(self, stage: Stage) -> None:
        """Restore the network."""
        stage.mend()


class StopWrites(Action):
    """No sample reaches the storage, while the cluster is healthy."""

    def inject(self, stage: Stage) -> None:
        """Refuse remote writes, and kill a Prometheus that scrapes for itself."""
        local(stage).stop_writes()

    def heal(self, stage: Stage) -> None:
        """Let samples through again."""
        stage.mend()
        stage.revive()


@dataclass(frozen=True, slots=True)
class ShortCertificate(Action):
    """Loads certificates that expire in *seconds* into servers by SIGHUP. Existing connections stay open."""

    targets: Who
    seconds: float

    def inject(self, stage: Stage) -> None:
        """Replace and reload."""
        for name in chosen(stage, self.targets):
            local(stage).certificates.give(name, self.seconds)

    def heal(self, stage: Stage) -> None:
        """Renew them, as the runbook says."""
        local(stage).certificates.give_back()


@dataclass(frozen=True, slots=True)
class RenewCertificates(Momentary):
    """Renews Prometheus's certificate, and each agent's certificate by SIGHUP, with the leader last."""

    def inject(self, stage: Stage) -> None:
        """Renew one certificate at a time, and wait for a healthy cluster after each."""
        leader = stage.leader()
        certificates = local(stage).certificates
        certificates.renew_command_line()
        for name in (*(name for name in (*stage.servers, *stage.clients) if name != leader), leader):
            certificates.give(name)
            local(stage).wait_well()


@dataclass(frozen=True, slots=True)
class Reload(Momentary):
    """Prometheus reads its unchanged configuration again."""

    def inject(self, stage: Stage) -> None:
        """Reload."""
        local(stage).watching.reload()


@dataclass(frozen=True, slots=True)
class SpoilConfiguration(Action):
    """Prometheus is given a configuration that it refuses."""

    def inject(self, stage: Stage) -> None:
        """Write a key that does not exist."""
        local(stage).watching.spoil()

    def heal(self, stage: Stage) -> None:
        """Restore the configuration."""
        local(stage).watching.restore()


@dataclass(frozen=True, slots=True)
class ExpectFewer(Action):
    """Configures two servers fewer than the cluster has."""

    def inject(self, stage: Stage) -> None:
        """Generate the rules for the smaller size."""
        local(stage).watching.expecting(len(stage.servers) - 2)

    def heal(self, stage: Stage) -> None:
        """Generate the rules for the real size."""
        local(stage).watching.restore()
