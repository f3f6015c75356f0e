"""The settings of the schedulers."""

from functools import partial

from agent.endpoints.context import Context, Handlers
from agent.errors import RequestRefused
from agent.model.records import SchedulerConfig
from agent.rpc import records as r
from agent.rpc.methods import Request
from agent.state.records import CONFLICT_STATUS


def handlers(context: Context) -> Handlers:
    return {
        r.SCHEDULER_GET: context.finder(SchedulerConfig, lambda state, _: [state.scheduler_config]),
        r.SCHEDULER_SET: partial(_set, context),
    }


def require_registration(context: Context, request: Request) -> None:
    """Refuse new work while `RejectJobRegistration` is set, except from a management token."""
    if context.state.scheduler_config.reject_job_registration and not (
        context.config.acl.enabled and context.who(request).rights.management
    ):
        raise RequestRefused("Job registration, dispatch, and scale are disabled by the scheduler configuration", 403)


async def _set(context: Context, request: r.Put[SchedulerConfig]) -> r.Found[SchedulerConfig]:
    config = request.record
    if config.scheduler_algorithm not in {"binpack", "spread"}:
        raise RequestRefused(f'SchedulerAlgorithm is "{config.scheduler_algorithm[:60]}"; use binpack or spread', 400)
    lacking = (config.preemption_config.get(f"{name}SchedulerEnabled") for name in ("Service", "Batch"))
    if config.memory_oversubscription_enabled or any(lacking):
        raise RequestRefused(
            "memory oversubscription and preemption by service and batch jobs are not supported; leave them false", 501
        )
    try:
        written = await context.put(config, request.check_index)
    except RequestRefused as error:
        if error.status != CONFLICT_STATUS:
            raise
        return context.fresh(r.Found(conflict=True), context.state.index)
    context.duties.work_ready.set()
    return context.fresh(r.Found(), written.index)
