"""The metrics of `serve` for conditions that keep tasks from starting. Nomad's own metrics do not show them."""

from functools import partial

from telemetry.catalogue.metric import Unit, exporter_gauge

_condition = partial(exporter_gauge, unit=Unit.BOOLEAN)

BROKER_PAUSED = _condition(
    "outrider_eval_broker_paused", "1 while the scheduler configuration has `PauseEvalBroker` set; 0 otherwise."
)
KEYRING_BROKEN = _condition(
    "outrider_keyring_broken",
    "1 while the server reports that a root key is missing from its keyring; 0 otherwise. Needs Nomad 1.7.",
    labels=("server",),
)
DRIVER_UNHEALTHY = _condition(
    "outrider_driver_unhealthy",
    "1 for each driver that is detected but unhealthy on a ready, eligible client. Only the first 50 are exported."
    " `reason` is the driver's own message.",
    labels=("client", "node_id", "driver", "reason"),
)
DRAIN_ALLOCATIONS = exporter_gauge(
    "outrider_drain_allocations",
    "Allocations that are left on a draining client, for the ten oldest drains. `allocations` names the first five.",
    Unit.COUNT,
    labels=("client", "node_id", "allocations"),
)
TEST_JOB_FAILED_STEP = exporter_gauge(
    "outrider_test_job_failed_step",
    "The step at which the last run of the test job failed: 1 registration, 2 placement, 3 scheduling, 4 start, 5 exit."
    " 0 after a successful run.",
    Unit.NONE,
)
TEST_JOB_DENIED = _condition(
    "outrider_test_job_denied",
    "1 while Nomad does not allow the token of `outrider serve` to run the test job; 0 otherwise.",
    labels=("namespace",),
)
