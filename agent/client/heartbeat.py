"""When the next heartbeat is due. Source: Nomad, client/client.go, getHeartbeatRetryIntv."""

import random

RENEW_EARLIEST = 0.75
RENEW_LATEST = 0.95
"""A heartbeat is sent between these shares of the time to live. Nomad sends it at the very end and relies on the grace
period. The rest of the time here covers a slow call if an operator set a short grace period."""

RETRY_MIN_SECONDS = 0.25
RETRY_MAX_SECONDS = 5.0

REGISTER_RETRY_MAX_SECONDS = 15.0
"""Pause between attempts to register. Source: Nomad, registerRetryIntv."""


def after_success(ttl_seconds: float, rng: random.Random) -> float:
    """Return the seconds until the next heartbeat, after the servers granted *ttl_seconds*."""
    return ttl_seconds * rng.uniform(RENEW_EARLIEST, RENEW_LATEST)


def after_failure(failures: int, left_seconds: float, rng: random.Random) -> float:
    """Return the seconds until the next attempt.

    The pause grows with the number of consecutive *failures* (at least 1). It shrinks with *left_seconds*, the time
    until the servers mark the node down, so that several attempts fit. Half of it is random, so that clients do not all
    return at once after a fail-over.
    """
    grown = RETRY_MIN_SECONDS * (1 << min(failures - 1, 8))
    ceiling = max(RETRY_MIN_SECONDS, left_seconds / 4) if left_seconds > 0 else RETRY_MAX_SECONDS
    return min(grown, ceiling, RETRY_MAX_SECONDS) * rng.uniform(0.5, 1.0)


def before_register(failures: int, rng: random.Random) -> float:
    """Return the seconds until the next attempt to register, after *failures* consecutive failures."""
    return min(RETRY_MIN_SECONDS * (1 << min(failures - 1, 8)), REGISTER_RETRY_MAX_SECONDS) * rng.uniform(0.5, 1.0)
