"""How `make test-slow` shares two processors among its pytest workers.

Tests of live clusters mostly wait, but fail when they get no processor in time. Simulations and promtool only compute,
and can be delayed at will. So the first workers run everything that uses a real clock or a port, and the others run the
computing files at low priority, on the processor time that is left.
"""

import os

from xdist.scheduler import LoadFileScheduling

FOREGROUND_WORKERS = 3
BACKGROUND_NICENESS = 10
"""A background worker gets a tenth of the processor time of a foreground process that competes with it."""
BACKGROUND_TIMEOUT_SECONDS = 900

COMPUTING = (
    "tests/agent/config/test_hcl.py",
    "tests/agent/gossip/test_failure_detection.py",
    "tests/agent/gossip/test_horizon.py",
    "tests/agent/gossip/test_membership_changes.py",
    "tests/agent/model/",
    "tests/agent/scheduler/",
    "tests/agent/state/test_fsm_machine.py",
    "tests/alert_rules/",
    "tests/compose/check/test_received.py",
    "tests/compose/delivery/test_both_ways.py",
    "tests/compose/delivery/test_delivery_promises.py",
    "tests/compose/delivery/test_fallbacks.py",
    "tests/compose/delivery/test_peers.py",
    "tests/compose/delivery/test_requests.py",
    "tests/compose/delivery/test_restarts.py",
    "tests/compose/delivery/test_shared_incidents.py",
    "tests/compose/delivery/test_silences.py",
    "tests/compose/delivery/test_unseen_jobs.py",
    "tests/drill/randomized/test_plan.py",
    "tests/compose/notify/test_answers.py",
    "tests/compose/notify/test_notifier.py",
    "tests/compose/test_build_mixin.py",
    "tests/compose/test_generate",
    "tests/compose/test_local_settings.py",
    "tests/compose/test_merge_",
    "tests/compose/test_own_checks.py",
    "tests/compose/test_python_api.py",
    "tests/compose/test_receiver_warnings.py",
    "tests/compose/test_rule_settings.py",
    "tests/compose/test_scrape_settings.py",
    "tests/compose/test_telling_apart.py",
    "tests/compose/test_their_texts.py",
    "tests/compose/why/test_damaged_history.py",
    "tests/dashboards/test_answers.py",
    "tests/house/",
    "tests/sim/",
    "tests/stories/",
    "tests/telemetry/alerting/",
    "tests/telemetry/cluster/",
    "tests/telemetry/watching/test_culprits.py",
    "tests/telemetry/watching/test_incidents.py",
    "tests/telemetry/watching/test_named_troubles.py",
    "tests/telemetry/watching/test_planned_restarts.py",
    "tests/telemetry/watching/test_promises.py",
    "tests/telemetry/watching/test_restarts.py",
    "tests/telemetry/watching/test_same_work.py",
    "tests/telemetry/watching/test_serving.py",
    "tests/telemetry/watching/test_silent_outages.py",
    "tests/telemetry/recovery/",
)
"""Path prefixes of the tests that neither listen on a port nor depend on a real clock."""


def worker_number(name: str | None = None) -> int:
    """Return the number of the worker called *name*, by default of this process; 0 without workers."""
    return int((name or os.environ.get("PYTEST_XDIST_WORKER", "gw0")).removeprefix("gw"))


def is_background(name: str | None = None) -> bool:
    """Return whether the worker called *name*, by default this process, runs at low priority."""
    return worker_number(name) >= FOREGROUND_WORKERS


class Scheduler(LoadFileScheduling):
    """Hands out whole files in their order; a background worker gets only computing files.

    A foreground worker takes computing files when no others are left.
    """

    def _assign_work_unit(self, node):
        computing = [file for file in self.workqueue if file.startswith(COMPUTING)]
        others = [file for file in self.workqueue if not file.startswith(COMPUTING)]
        files = computing if is_background(node.gateway.id) else others or computing
        if files:
            self.workqueue.move_to_end(files[0], last=False)
            super()._assign_work_unit(node)
        else:
            node.shutdown()
