"""Clients: registration, heartbeats, and allocation updates. Source: nomad/node_endpoint.go."""

from msgspec.structs import replace

from agent.endpoints.alloc import listed
from agent.endpoints.context import Context, Handlers
from agent.errors import NotFound, RequestRefused
from agent.leader.node_evals import evals_for_node
from agent.model.alloc import Allocation, ClientStatus
from agent.model.base import JobKey, NodeID
from agent.model.command import (
    DeregisterNodes,
    RegisterNode,
    UpdateAllocsFromClient,
    UpdateEvals,
    UpdateNodeDrain,
    UpdateNodeEligibility,
    UpdateNodeStatus,
    parts,
)
from agent.model.evaluation import Evaluation, Trigger
from agent.model.node import Eligibility, Node, NodeEvent, NodeStatus, NodeStub
from agent.model.records import HostVolume
from agent.rpc import methods as m
from agent.rpc.records import NODE_EVALUATE, NODE_PURGE, Asked
from agent.shared.times import rfc3339_seconds
from agent.state.drains import NODE_NOT_FOUND
from agent.state.nodes import DRAINING
from agent.state.store import State, Table


class NodeEndpoint:
    """`Node.*`."""

    def __init__(self, context: Context) -> None:
        self._context = context

    def handlers(self) -> Handlers:
        return {
            m.NODE_REGISTER: self.register,
            m.NODE_UPDATE_STATUS: self.update_status,
            m.NODE_UPDATE_ELIGIBILITY: self.update_eligibility,
            m.NODE_UPDATE_DRAIN: self.update_drain,
            m.NODE_UPDATE_ALLOC: self.update_alloc,
            m.NODE_GET_NODE: self.get_node,
            m.NODE_GET_ALLOCS: self.get_allocs,
            m.NODE_GET_CLIENT_ALLOCS: self.get_client_allocs,
            m.NODE_LIST: self.list_nodes,
            NODE_EVALUATE: self.evaluate,
            NODE_PURGE: self.purge,
        }

    async def register(self, request: m.NodeRegisterRequest) -> m.NodeUpdateResponse:
        """Register or re-register a client; raises RequestRefused if it does not identify itself."""
        node = request.node
        for field, value in (("ID", node.id), ("datacenter", node.datacenter), ("name", node.name)):
            if not value:
                raise RequestRefused(f"missing node {field} for client registration", 400)
        _require_status(node.status)
        # The value becomes a label of a series, so it must come from a closed set and not from the client.
        _require_eligibility(node.scheduling_eligibility)
        result = await self._context.propose(
            RegisterNode(request_id=self._context.new_id(), at=self._context.now_ns(), node=node)
        )
        after = self._context.state.node(node.id)
        evals: list[Evaluation] = []
        # Even if the client was ready before: a restarted client may have other attributes, which a system job asks
        # for. A client that gets no answer registers again, so a cancelled request loses no evaluation.
        if after is not None and after.status == NodeStatus.READY:
            evals = await self._evaluate(after)
        return self._answer(node.id, after, result.index, evals)

    async def update_status(self, request: m.NodeUpdateStatusRequest) -> m.NodeUpdateResponse:
        """Process a heartbeat; it goes through Raft only if the status changes."""
        _require_status(request.status)
        before = self._context.state.node(request.node_id)
        if before is None:
            # This answer is part of the protocol: the client then registers again.
            raise NotFound("node not found")
        index, evals = self._context.state.index, list[Evaluation]()
        if before.status != request.status:
            index, evals = await self._change_status(before, request)
        return self._answer(request.node_id, self._context.state.node(request.node_id), index, evals)

    async def update_eligibility(self, request: m.NodeUpdateEligibilityRequest) -> m.NodeEligibilityUpdateResponse:
        """Make a client eligible or ineligible for new work; raises RequestRefused in Nomad's words.

        A client that becomes eligible gets an evaluation for each system job, because new ones may have been
        registered.
        """
        context = self._context
        if not request.node_id:
            raise RequestRefused("missing node ID for setting scheduling eligibility")
        wanted = _require_eligibility(request.eligibility)
        node = context.state.node(request.node_id)
        if node is None:
            raise RequestRefused("node not found")
        if node.drain_strategy is not None and wanted is Eligibility.ELIGIBLE:
            raise RequestRefused(DRAINING)
        if node.scheduling_eligibility == wanted:
            return context.fresh(m.NodeEligibilityUpdateResponse(), 0)
        context.logger.info("node transitioning to %s state: node_id=%s", wanted.value, node.id)
        now_ns = context.now_ns()
        evals = evals_for_node(context.state, node, context.new_id, now_ns) if wanted is Eligibility.ELIGIBLE else []
        result = await context.propose(
            UpdateNodeEligibility(
                request_id=context.new_id(), at=now_ns, node_id=node.id, eligibility=wanted, evals=evals
            )
        )
        answer = m.NodeEligibilityUpdateResponse(
            eval_ids=[evaluation.id for evaluation in evals], eval_create_index=result.index if evals else 0
        )
        return context.fresh(answer, result.index)

    async def update_drain(self, request: m.NodeUpdateDrainRequest) -> m.NodeDrainUpdateResponse:
        """Start, change or end a client's drain; raises NotFound, and RequestRefused in Nomad's words.

        A client that becomes eligible gets an evaluation for each system job, as in `update_eligibility`.
        """
        context = self._context
        if not request.node_id:
            raise RequestRefused("missing node ID for drain update")
        node = context.state.node(request.node_id)
        if node is None:
            raise NotFound(NODE_NOT_FOUND)
        now_ns = context.now_ns()
        returns = (
            request.spec is None and request.mark_eligible and node.scheduling_eligibility == Eligibility.INELIGIBLE
        )
        evals = evals_for_node(context.state, node, context.new_id, now_ns) if returns else []
        context.logger.info(
            "node drain updated: node_id=%s drain=%s deadline_ns=%s",
            node.id, request.spec is not None, request.spec.deadline if request.spec else 0,
        )  # fmt: skip
        result = await context.propose(
            UpdateNodeDrain(
                request_id=context.new_id(),
                at=now_ns,
                node_id=node.id,
                spec=request.spec,
                mark_eligible=request.mark_eligible,
                meta=request.meta,
                evals=evals,
            )
        )
        answer = m.NodeDrainUpdateResponse(
            node_modify_index=result.index,
            eval_ids=[evaluation.id for evaluation in evals],
            eval_create_index=result.index if evals else 0,
        )
        return context.fresh(answer, result.index)

    async def evaluate(self, request: Asked) -> m.NodeUpdateResponse:
        """Create an evaluation for each job that runs on a node, and for each system job."""
        context = self._context
        if (node := context.state.node(request.key)) is None:
            raise NotFound(NODE_NOT_FOUND)
        evals = evals_for_node(context.state, node, context.new_id, context.now_ns())
        result = await context.propose(UpdateEvals(context.new_id(), context.now_ns(), evals))
        return self._answer(node.id, None, result.index, evals)

    async def purge(self, request: Asked) -> m.NodeUpdateResponse:
        """Remove a node, and replace its allocations. A client that still runs registers again."""
        context = self._context
        if (node := context.state.node(request.key)) is None:
            raise NotFound(NODE_NOT_FOUND)
        evals = evals_for_node(context.state, node, context.new_id, context.now_ns())
        result = await context.propose(DeregisterNodes(context.new_id(), context.now_ns(), [node.id], evals))
        return self._answer(node.id, None, result.index, evals)

    async def update_alloc(self, request: m.AllocUpdateRequest) -> m.Response:
        """Update allocations with a client's report; a failed one gets an evaluation of its job."""
        context = self._context
        index = 0
        for part in parts([replace(each, modify_time=context.now_ns()) for each in request.allocs]):
            evals = _evals_for_updates(context.state, part, context)
            command = UpdateAllocsFromClient(request_id=context.new_id(), at=context.now_ns(), allocs=part, evals=evals)
            index = (await context.propose(command)).index
        return context.fresh(m.Response(), index)

    async def get_node(self, request: m.NodeSpecificRequest) -> m.NodeResponse:
        """Return one node, without its secret."""
        return await self._context.read(
            request,
            (Table.NODES,),
            lambda state: m.NodeResponse(node=(node := state.node(request.node_id)) and replace(node, secret_id="")),
        )

    async def list_nodes(self, request: m.NodeListRequest) -> m.NodeListResponse:
        """Return all nodes whose id begins with the prefix."""
        return await self._context.read(
            request,
            (Table.NODES,),
            lambda state: m.NodeListResponse(
                nodes=[
                    NodeStub.of(node, resources=request.resources, os=request.os)
                    for node in state.nodes(request.prefix)
                ]
            ),
        )

    async def get_allocs(self, request: m.NodeSpecificRequest) -> m.AllocsResponse:
        """Return a node's whole allocations."""
        return await self._context.read(
            request,
            (Table.ALLOCS,),
            lambda state: m.AllocsResponse(allocs=listed(state.allocs_by_node(request.node_id))),
        )

    async def get_client_allocs(self, request: m.NodeSpecificRequest) -> m.NodeClientAllocsResponse:
        """Return a node's allocations with the index at which the servers last changed each.

        Only such a change ends the wait: every client runs this query, and most changes concern other nodes.
        """
        context, after = self._context, request.min_query_index
        if after > 0:
            await context.replicated.wait_for_work(request.node_id, after, request.max_query_time_seconds)
        state = context.state
        allocs = {alloc.id: alloc.alloc_modify_index for alloc in state.allocs_by_node(request.node_id)}
        response = m.NodeClientAllocsResponse(allocs=allocs, volumes=state.owned(HostVolume, request.node_id))
        return context.fresh(response, max(1, state.table_index(Table.ALLOCS, Table.HOST_VOLUMES)))

    def _answer(self, node_id: NodeID, node: Node | None, index: int, evals: list[Evaluation]) -> m.NodeUpdateResponse:
        """Return the answer about a node. Pass *node* only if the client itself has called: that renews its deadline."""
        ttl = 0.0
        if node is not None and node.status != NodeStatus.DOWN:
            ttl = self._context.duties.renew_heartbeat(node_id)
        leader = self._context.status().leader
        response = m.NodeUpdateResponse(
            heartbeat_ttl_seconds=ttl,
            servers=self._context.server_addresses(),
            leader_rpc_addr=leader.rpc_address if leader else "",
            eval_ids=[evaluation.id for evaluation in evals],
            scheduling_eligibility=node.scheduling_eligibility if node is not None else "",
        )
        return self._context.fresh(response, index)

    async def _change_status(self, before: Node, request: m.NodeUpdateStatusRequest) -> tuple[int, list[Evaluation]]:
        context = self._context
        returns = before.status == NodeStatus.DOWN and request.status == NodeStatus.READY
        event = request.event
        if event is None and returns:
            event = NodeEvent(message="Node reregistered by heartbeat", timestamp=rfc3339_seconds(context.clock.wall()))
        now_ns = context.now_ns()
        evals = evals_for_node(context.state, before, context.new_id, now_ns)
        result = await context.propose(
            UpdateNodeStatus(
                request_id=context.new_id(),
                at=now_ns,
                node_id=before.id,
                status=request.status,
                event=event,
                evals=evals,
            )
        )
        return result.index, evals

    async def _evaluate(self, node: Node) -> list[Evaluation]:
        context = self._context
        evals = evals_for_node(context.state, node, context.new_id, context.now_ns())
        if evals:
            await context.propose(
                UpdateNodeStatus(
                    request_id=context.new_id(), at=context.now_ns(), node_id=node.id, status=node.status, evals=evals
                )
            )
        return evals


def _require_status(status: str) -> None:
    if status not in {known.value for known in NodeStatus}:
        raise RequestRefused(f"invalid status for node: {status!r}", 400)


def _require_eligibility(eligibility: str) -> Eligibility:
    try:
        return Eligibility(eligibility)
    except ValueError:
        raise RequestRefused(f'invalid scheduling eligibility "{eligibility}"') from None


def _leaves_a_gap(known: Allocation, update: Allocation, state: State) -> bool:
    """Return whether an allocation ended that its job needs to replace."""
    if update.client_status == ClientStatus.FAILED:
        return known.client_status != ClientStatus.FAILED
    # A restored snapshot says that it should run, but it was stopped after the snapshot was saved.
    return update.client_terminal and not known.terminal and known.alloc_modify_index == state.restored_at


def _advances(known: Allocation, update: Allocation) -> bool:
    """Return whether a report may let a deployment go on: new health, or a healthy allocation that runs again."""
    if known.healthy is None:
        return update.healthy is not None
    return update.client_status == ClientStatus.RUNNING != known.client_status


def _evals_for_updates(state: State, updates: list[Allocation], context: Context) -> list[Evaluation]:
    """Return the evaluations for a report. They are written with it, so that a fail-over loses none."""
    found: dict[JobKey, Evaluation] = {}
    for update in updates:
        known = state.alloc(update.id)
        job = state.job(known.namespace, known.job_id) if known else None
        if known is None or job is None or job.stop or job.key in found:
            continue
        if _leaves_a_gap(known, update, state):
            found[job.key] = Evaluation.of(job, Trigger.ALLOC_FAILURE, context.new_id(), context.now_ns())
        elif _advances(known, update) and (deployment := state.deployment_of(job)) and deployment.active:
            found[job.key] = Evaluation.of(
                job, Trigger.DEPLOYMENT_WATCHER, context.new_id(), context.now_ns(), deployment.id
            )
    return [found[key] for key in sorted(found)]
