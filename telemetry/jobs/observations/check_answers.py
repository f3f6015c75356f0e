"""Compares the answers of Nomad and Consul about checks with each allocation's own job version. Pure.

*serving_from* is a time at which the group is known to have served, or 0. Each function returns whether anything changed.
"""

from collections.abc import Collection, Mapping

from telemetry.jobs.intervals import OPEN
from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.jobs.observations.checks import CheckSource, Instance, Passes, Results
from telemetry.jobs.observations.delays import READ_SECONDS, STARTUP_SECONDS
from telemetry.jobs.observations.group import Observations
from telemetry.nomad.job_bodies import Strategy, TaskGroup


def record_checks(
    observed: Observations, provider: str, answers: Mapping[str, Passes | None], now: float, serving_from: float
) -> bool:
    """Record the results of checks, by allocation. None stands for a read that failed."""
    if not observed.checks.uses(provider):
        return False
    observed.revision += 1
    known = {name: passes for name, passes in answers.items() if name in observed.allocations}
    has_changed = False
    for name, passes in known.items():
        if observed.allocations[name].serves:
            has_changed |= _record_one(observed, CheckSource(name, provider), passes, now, serving_from)
    has_failure = any(passes and False in passes.values() for passes in known.values())
    if has_failure and observed.spec.is_decided_by_checks:
        tested = [each.id for each in observed.allocations.values() if _has_passed_current_checks(observed, each)]
        has_changed |= observed.checks.infer_passes(tested, observed.allocations, now)
        # After a drain, the `migrate` block decides the health, and may ignore the checks.
        if (observed.spec.Migrate or Strategy()).HealthCheck == "checks":
            for name in tested:
                has_changed |= observed.checks.infer_break(observed.allocations[name], now)
    for name, passes in known.items():
        if passes and None not in passes.values():
            has_changed |= _note_unusable(observed, CheckSource(name, provider), passes)
    return has_changed


def record_consul(
    observed: Observations,
    listed: Mapping[str, Passes],
    clients: set[str],
    now: float,
    serving_from: float,
    *,
    may_hide: bool,
) -> bool:
    """Record an answer of Consul. An absent service fails, or is unknown if this Consul *may_hide* services.

    *clients* collects the clients whose services this Consul has listed. Others may belong to another datacenter.
    """
    if not observed.checks.uses("consul"):
        return False
    answers: dict[str, Passes | None] = {}
    for name, allocation in observed.allocations.items():
        passes = listed.get(name, {})
        if passes:
            clients.add(allocation.node)
        if allocation.serves and allocation.node in clients:
            answers[name] = _with_absent_services(observed, allocation, passes, now, may_hide=may_hide)
        else:
            answers[name] = passes
    return record_checks(observed, "consul", answers, now, serving_from)


def _record_one(
    observed: Observations, source: CheckSource, passes: Passes | None, now: float, serving_from: float
) -> bool:
    allocation = observed.allocations[source.allocation]
    results = observed.checks.results_from(source)
    if not passes and _expects_results(observed, allocation, source.provider, results):
        passes = None
    if passes is not None:
        results.unchecked = _unchecked(observed, allocation, source.provider, passes, results)
    is_starting = _is_starting(observed, allocation, now, serving_from)
    return observed.checks.record(results, allocation, passes, now, is_starting=is_starting)


def _expects_results(observed: Observations, allocation: ObservedAllocation, provider: str, last: Results) -> bool:
    """An update in place is noticed late, so the allocation may run either its own version or the current one."""
    if all(service.provider != provider for service in observed.spec.checked_services):
        return False
    version = observed.versions.find(allocation.version)
    if version is None or last.passes:
        return True
    return any(service.provider == provider for service in version.spec.checked_services)


def _unchecked(
    observed: Observations, allocation: ObservedAllocation, provider: str, passes: Passes, last: Results
) -> Collection[str]:
    """Return the services that have checks only in other versions than the allocation's."""
    if not observed.versions.earlier:
        return ()
    checked = {service.Name for service in observed.checks.services if service.provider == provider}
    removed = checked - {service.Name for service in observed.spec.checked_services}
    version = observed.versions.find(allocation.version) or observed.versions.current
    added = checked & {service.Name for service in version.spec.main_services if not service.Checks}
    return (removed | (added - last.passes.keys())) - passes.keys()


def _is_starting(observed: Observations, allocation: ObservedAllocation, now: float, serving_from: float) -> bool:
    if allocation.was_healthy or serving_from >= allocation.started_at:
        return False
    age = now - allocation.started_at
    is_being_deployed = (
        observed.rollout.progress is not None and allocation.created_index > observed.versions.current.index
    )
    if is_being_deployed and observed.spec.is_decided_by_checks:
        return age < max(STARTUP_SECONDS, observed.versions.current.update_deadline_seconds)
    return age < STARTUP_SECONDS


def _has_passed_current_checks(observed: Observations, allocation: ObservedAllocation) -> bool:
    if allocation.created_index < observed.lifetime.floor:
        return False
    version = observed.versions.find(allocation.version)
    if (
        version is not None
        and not allocation.is_wanted
        and observed.versions.current.health_services - version.health_services
    ):
        return False
    return observed.checks.last_added_at < allocation.healthy_at < OPEN


def _note_unusable(observed: Observations, source: CheckSource, passes: Passes) -> bool:
    checks = observed.checks
    allocation = observed.allocations[source.allocation]
    failing = (service for service in checks.passed if passes.get(service) is False)
    required = [service for service in failing if _must_pass(observed, allocation, service)]
    before = checks.unusable.pop(source, None)
    if required:
        checks.unusable[source] = f"The checks of service {min(required):.200} fail."
    return checks.unusable.get(source) != before


def _must_pass(observed: Observations, allocation: ObservedAllocation, service: str) -> bool:
    """Return whether Nomad requires *service* to pass on *allocation*.

    If it does, the check cannot be failing by design, as on a replica: the group could not have been deployed.
    """
    is_evaluated = observed.spec.is_decided_by_checks and observed.checks.decides_health(service)
    return is_evaluated and (observed.spec.is_deployed or allocation.was_healthy)


def _with_absent_services(
    observed: Observations, allocation: ObservedAllocation, passes: Passes, now: float, *, may_hide: bool
) -> Passes | None:
    """Return *passes* with a failure for each absent service.

    The first such answer counts as unreadable, because Nomad's event about a stop may still be under way.
    """
    results = observed.checks.results_from(CheckSource(allocation.id, "consul"))
    unlisted = observed.checks.passed - passes.keys()
    absent = [service for service in unlisted if _is_expected_in_consul(observed, allocation, service)]
    if not absent:
        results.absent_since = OPEN
        return passes
    if may_hide:
        return None
    if not allocation.started_at <= results.absent_since <= now:
        results.absent_since = now
    if now - results.absent_since < READ_SECONDS:
        return None
    return {**passes, **dict.fromkeys(absent, False)}


def _is_expected_in_consul(observed: Observations, allocation: ObservedAllocation, service: str) -> bool:
    checks = observed.checks
    current = _checked_in_consul(observed.spec)
    results = checks.results_from(CheckSource(allocation.id, "consul"))
    was_listed = service in results.passes or Instance(allocation.id, service) in checks.saved_failures
    if was_listed:
        return service in current or any("${" in name for name in current)
    version = observed.versions.find(allocation.version)
    return service in current and version is not None and service in _checked_in_consul(version.spec)


def _checked_in_consul(spec: TaskGroup) -> set[str]:
    return {service.Name for service in spec.main_services if service.Checks and service.provider == "consul"}
