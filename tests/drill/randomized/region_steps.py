"""Makes the steps that need a whole region: autoscaling, large losses, network cuts and restarts of the monitoring."""

from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager

from tests.drill.pause import Pause
from tests.drill.randomized.firewall import Caller, Firewall
from tests.drill.randomized.record import CLIENTS, NEW_FIRST, WITH_LEADER, Kind, Step
from tests.drill.randomized.region import Region
from tests.drill.randomized.scenes import BACK_SECONDS, FIRST_LOSS_SECONDS
from tests.drill.randomized.steps import Change, Steps

_AT_ONCE = 2
"""How many clients are added or removed together. Losing this many must page."""
_LOSS_PERCENT = 20
_MONITORING = (Caller.PROMETHEUS, Caller.SERVE)


class RegionSteps:
    """Performs region-wide steps. Each action on a single host or program is recorded as a sub-step."""

    def __init__(self, region: Region, steps: Steps, firewall: Firewall | None, pause: Pause) -> None:
        self._region = region
        self._steps = steps
        self._firewall = firewall
        self._pause = pause

    def changes(self) -> dict[Kind, Change]:
        """Return the implementation of each kind of step."""
        consul = self._region.consul
        return {
            Kind.OLD_DEAD_CLIENT: self._old_dead_client,
            Kind.CLIENT_TERMINATED: self._terminated,
            Kind.SCALE_OUT: self._scale_out,
            Kind.SCALE_IN: self._scale_in,
            Kind.CLIENTS_REPLACED: self._replace,
            Kind.CLIENTS_LOST: self._lose_clients,
            Kind.ZONE_LOST: self._kill_zone,
            Kind.MACHINE_LOST: self._kill_machine,
            Kind.CLIENTS_RETIRED: self._retire,
            **({Kind.LEAVES_CONSUL: lambda _: consul.without_agent()} if consul else {}),
            Kind.ONE_SERVE_KILLED: self._kill_serve,
            Kind.STATE_LOST: self._kill_serve,
            Kind.MONITORING_RESTARTED: lambda _: self._without_monitoring(),
            Kind.PROMETHEUS_FULL: lambda _: self._region.full_storage(),
            Kind.QUORUM_LOST_TWICE: self._lose_quorum_twice,
            **(self._cuts(self._firewall) if self._firewall else {}),
        }

    def _cuts(self, firewall: Firewall) -> dict[Kind, Change]:
        local = self._region.local
        servers = [agent.http for agent in local.server_agents]
        everyone = [agent.http for agent in local.agents]
        some_clients = [agent.http for agent in local.client_agents[len(CLIENTS) - 1 :]]
        return {
            Kind.SERVERS_HIDDEN: lambda _: firewall.cut(_MONITORING, servers),
            Kind.CLIENTS_HIDDEN: lambda _: firewall.cut(_MONITORING, some_clients),
            Kind.ANSWERS_DROPPED: lambda _: firewall.cut([Caller.PROMETHEUS], servers, only_answers=True),
            Kind.PACKET_LOSS: lambda _: firewall.cut(_MONITORING, everyone, percent=_LOSS_PERCENT),
            Kind.MONITORING_CUT: lambda _: firewall.cut(_MONITORING, everyone),
            Kind.DELIVERY_CUT: lambda _: firewall.cut([Caller.SERVE], self._region.alertmanager_ports),
            Kind.CLIENTS_CUT: lambda _: firewall.cut([Caller.CLIENT], [agent.rpc for agent in local.server_agents]),
        }

    @contextmanager
    def _parts(self, parts: Iterable[tuple[Kind, str]]) -> Iterator[None]:
        with ExitStack() as stack:
            for kind, target in parts:
                stack.enter_context(self._steps.part(kind, target))
            yield

    def _terminate(self, names: Iterable[str]) -> None:
        for name in names:
            self._steps.perform(Step(at=0, kind=Kind.CLIENT_TERMINATED, target=name))

    @contextmanager
    def _terminated(self, step: Step) -> Iterator[None]:
        self._region.terminate(step.target)
        yield

    @contextmanager
    def _old_dead_client(self, _: Step) -> Iterator[None]:
        name = self._region.spares[-1]
        self._terminate([name])
        self._region.wait_down(name)
        yield

    @contextmanager
    def _scale_out(self, _: Step) -> Iterator[None]:
        self._region.add_spares(_AT_ONCE)
        yield

    @contextmanager
    def _scale_in(self, _: Step) -> Iterator[None]:
        # Remove the newest spares, so that no remaining client counts as their replacement.
        names = self._region.spares[-_AT_ONCE:]
        for name in names:
            self._region.drain(name)
        yield
        self._terminate(names)

    @contextmanager
    def _replace(self, step: Step) -> Iterator[None]:
        old = self._region.spares[:_AT_ONCE]
        if step.part == NEW_FIRST:
            self._region.add_spares(_AT_ONCE)
        self._terminate(old)
        yield
        if step.part != NEW_FIRST:
            self._region.add_spares(_AT_ONCE)

    def _lose_clients(self, step: Step) -> AbstractContextManager[None]:
        leader = [(Kind.LEADER_KILLED, "")] * (step.part == WITH_LEADER)
        return self._parts([*((Kind.CLIENT_KILLED, name) for name in self._region.spares), *leader])

    def _kill_zone(self, step: Step) -> AbstractContextManager[None]:
        alive = {*self._region.servers, *CLIENTS, *self._region.spares}
        hosts = [host for host in self._region.hosts if host.zone == step.target and host.name in alive]
        return self._parts((Kind.SERVER_KILLED if host.is_server else Kind.CLIENT_KILLED, host.name) for host in hosts)

    def _kill_machine(self, step: Step) -> AbstractContextManager[None]:
        self._region.leader()
        return self._parts([(Kind.CLIENT_KILLED, step.target), (Kind.LEADER_KILLED, "")])

    @contextmanager
    def _retire(self, _: Step) -> Iterator[None]:
        self._region.retire_terminated()
        yield

    @contextmanager
    def _kill_serve(self, step: Step) -> Iterator[None]:
        self._region.kill_serve(step.target, loses_state=step.kind is Kind.STATE_LOST)
        yield
        self._region.restart_serves([step.target])

    def _without_monitoring(self) -> AbstractContextManager[None]:
        kinds = (Kind.PROMETHEUS_RESTARTED, Kind.EXPORTER_RESTARTED, Kind.ALERTMANAGER_RESTARTED)
        return self._parts((kind, "") for kind in kinds)

    @contextmanager
    def _lose_quorum_twice(self, step: Step) -> Iterator[None]:
        """Lose the quorum, restore it while the monitoring is stopped, and lose it again.

        The step's duration is that of the second loss. The first is never longer.
        """
        with ExitStack() as stopped:
            with self._steps.part(Kind.QUORUM_LOST):
                self._pause(min(FIRST_LOSS_SECONDS, step.seconds))
                stopped.enter_context(self._without_monitoring())
            self._region.leader()
        self._pause(BACK_SECONDS)
        with self._steps.part(Kind.QUORUM_LOST):
            yield
