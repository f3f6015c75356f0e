"""The time that each server takes to apply committed Raft commands to its state, by type of command."""

from telemetry.catalogue.metric import Absent, Metric, server_timer


def _apply(name: str, what: str, absent: Absent | None = None) -> Metric:
    return server_timer(
        name, f"Time to apply a Raft command that {what}.", source="nomad/fsm.go", dots=3, absent=absent
    )


REGISTER_NODE = _apply("nomad_nomad_fsm_register_node", "registers a client")
NODE_STATUS_UPDATE = _apply("nomad_nomad_fsm_node_status_update", "changes the status of a client")
NODE_ELIGIBILITY_UPDATE = _apply(
    "nomad_nomad_fsm_node_eligibility_update", "changes the scheduling eligibility of a client"
)
NODE_DRAIN_UPDATE = _apply("nomad_nomad_fsm_node_drain_update", "begins, changes or ends a drain")
BATCH_NODE_DRAIN_UPDATE = _apply("nomad_nomad_fsm_batch_node_drain_update", "marks drains as complete")
UPSERT_NODE_EVENTS = _apply("nomad_nomad_fsm_upsert_node_events", "records events of a client", Absent.CALL)
REGISTER_JOB = _apply("nomad_nomad_fsm_register_job", "registers or changes a job")
DEREGISTER_JOB = _apply("nomad_nomad_fsm_deregister_job", "stops or removes a job")
UPDATE_EVAL = _apply("nomad_nomad_fsm_update_eval", "writes evaluations")
APPLY_PLAN_RESULTS = _apply("nomad_nomad_fsm_apply_plan_results", "writes the result of a plan")
ALLOC_CLIENT_UPDATE = _apply("nomad_nomad_fsm_alloc_client_update", "stores allocation updates from clients")
ALLOC_UPDATE_DESIRED_TRANSITION = _apply(
    "nomad_nomad_fsm_alloc_update_desired_transition", "marks allocations for migration or rescheduling"
)
APPLY_DEPLOYMENT_STATUS_UPDATE = _apply(
    "nomad_nomad_fsm_apply_deployment_status_update", "changes the status of a deployment"
)
APPLY_SCHEDULER_CONFIG = _apply("nomad_nomad_fsm_apply_scheduler_config", "changes the configuration of the schedulers")
APPLY_ROOT_KEY_META_UPSERT = _apply(
    "nomad_nomad_fsm_apply_root_key_meta_upsert",
    "writes the metadata of an encryption key. Used before Nomad 1.9",
    Absent.OUTSIDE,
)
APPLY_WRAPPED_ROOT_KEY_UPSERT = _apply("nomad_nomad_fsm_apply_wrapped_root_key_upsert", "writes an encryption key")
AUTOPILOT = _apply("nomad_nomad_fsm_autopilot", "changes the configuration of autopilot")
CLUSTER_META = _apply("nomad_nomad_fsm_cluster_meta", "writes the identity of the cluster", Absent.CALL)
PERSIST = server_timer(
    "nomad_nomad_fsm_persist",
    "Time to write the whole state to a snapshot.",
    source="nomad/fsm.go",
    absent=Absent.SNAPSHOT,
)
