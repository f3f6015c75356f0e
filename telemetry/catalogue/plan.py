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
    "The whole call that submits a plan, from its arrival at the leader to the answer.",
    source="nomad/plan_endpoint.go",
)
EVALUATE = _timer("nomad_nomad_plan_evaluate", "Checking a plan against the state; on the leader.")
APPLY = _timer("nomad_nomad_plan_apply", "Committing a plan, from its dispatch to Raft to its result; on the leader.")
WAIT_FOR_INDEX = _timer(
    "nomad_nomad_plan_wait_for_index", "Waiting until the leader's own state is as new as the plan's; on the leader."
)
RAFT_DISPATCH = _of_nomad("nomad_nomad_plan_raft_dispatch", "Handing a plan to Raft; on the leader.")
OPTIMISTIC_APPLY = _of_nomad(
    "nomad_nomad_plan_optimistic_apply",
    "Applying a plan to a private snapshot, so that the next one can be checked meanwhile; on the leader.",
)
OUTSTANDING_APPLY = _of_nomad(
    "nomad_nomad_plan_outstanding_apply",
    "Plans on their way through Raft whenever the next one is taken; on the leader.",
    unit=Unit.COUNT,
)
NODE_REJECTED = server_event(
    "nomad_nomad_plan_node_rejected",
    "Times the part of a plan that was for one client was refused, as it no longer fitted; on the leader.",
    labels=("node_id",),
    source="nomad/plan_apply.go evaluatePlanPlacements",
    dots=3,
)
REJECTION_TRACKER_NODE_SCORE = server_gauge(
    "nomad_nomad_plan_rejection_tracker_node_score",
    "Refusals of one client within plan_rejection_tracker's node_window; only where that block is enabled.",
    present=Presence.WHEN_CONFIGURED,
    labels=("node_id",),
    source="nomad/plan_apply_node_tracker.go",
    key="nomad.nomad.plan.rejection_tracker.node_score",
    absent=Absent.PLANS,
)
SIGN_IDENTITIES = _of_nomad(
    "nomad_nomad_plan_sign_identities", "Signing the identities of a plan's workloads; on the leader."
)
