"""Plans: the schedulers' placements, which the leader checks and commits one at a time."""

from functools import partial

from telemetry.catalogue.metric import Absent, Presence, Unit, server_event, server_gauge, server_timer

_APPLY_GO = "nomad/plan_apply.go"

_timer = partial(server_timer, source=_APPLY_GO, dots=3)
_of_nomad = partial(_timer, absent=Absent.PLANS)

QUEUE_DEPTH = server_gauge(
    "nomad_nomad_plan_queue_depth",
    "Plans that wait for the leader to check them; 0 on every other server.",
    source="nomad/plan_queue.go",
    dots=3,
)
SUBMIT = _timer(
    "nomad_nomad_plan_submit",
    "Time the leader took to handle a submitted plan, from its arrival to the response.",
    source="nomad/plan_endpoint.go",
)
EVALUATE = _timer("nomad_nomad_plan_evaluate", "Time to check a plan against the state. Leader only.")
APPLY = _timer(
    "nomad_nomad_plan_apply", "Time from dispatching a plan to Raft until Raft returns the result. Leader only."
)
WAIT_FOR_INDEX = _timer(
    "nomad_nomad_plan_wait_for_index",
    "Time spent waiting for the leader's state to reach the plan's Raft index. Leader only.",
)
RAFT_DISPATCH = _of_nomad("nomad_nomad_plan_raft_dispatch", "Time to dispatch a plan to Raft. Leader only.")
OPTIMISTIC_APPLY = _of_nomad(
    "nomad_nomad_plan_optimistic_apply",
    "Time to apply a plan to a private snapshot. The snapshot lets the leader check the next plan before this one is"
    " committed. Leader only.",
)
OUTSTANDING_APPLY = _of_nomad(
    "nomad_nomad_plan_outstanding_apply",
    "Plans that Raft is still committing, sampled when the next plan is dequeued. Leader only.",
    unit=Unit.COUNT,
)
NODE_REJECTED = server_event(
    "nomad_nomad_plan_node_rejected",
    "Times a plan's placements on a client were rejected because they no longer fit. Leader only.",
    labels=("node_id",),
    source="nomad/plan_apply.go evaluatePlanPlacements",
    dots=3,
)
REJECTION_TRACKER_NODE_SCORE = server_gauge(
    "nomad_nomad_plan_rejection_tracker_node_score",
    "Plan rejections for a client within `node_window`. Exported only if `plan_rejection_tracker` is enabled.",
    present=Presence.WHEN_CONFIGURED,
    labels=("node_id",),
    source="nomad/plan_apply_node_tracker.go",
    key="nomad.nomad.plan.rejection_tracker.node_score",
    absent=Absent.PLANS,
)
SIGN_IDENTITIES = _of_nomad(
    "nomad_nomad_plan_sign_identities", "Time to sign the workload identities of a plan. Leader only."
)
