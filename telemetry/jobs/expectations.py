"""What a job's owner states must be true, beyond one serving allocation. Pure."""

import math
import re
from contextlib import suppress
from typing import NamedTuple

from telemetry.nomad.job_bodies import TaskGroup
from telemetry.scrape.duration import parse_duration

KEYS = ("min_serving", "succeeds_within", "each", "target")
"""The names of these settings, without their prefix."""
SERVING_MAX = 10_000
SUCCESS_SECONDS_MIN = 60.0
SUCCESS_SECONDS_MAX = 400 * 86_400.0
META_KEY_LETTERS_MAX = 100

_PERCENT = re.compile(r"([0-9]{1,3}(?:[.,][0-9]{1,6})?)\s*%")


class MinServing(NamedTuple):
    """The fewest serving allocations with which a group is up: a *number*, or else a *percent* of the group's count."""

    number: int = 1
    percent: float = 0.0

    def of(self, group_count: int) -> int:
        """Return the number for a group. A share is rounded up."""
        if not self.percent:
            return self.number
        return max(1, math.ceil(round(group_count * self.percent / 100, 6)))


ONE_SERVING = MinServing()


def min_serving_in(text: str) -> MinServing:
    """Read a number or a share. Raises ValueError with what to write instead."""
    if re.fullmatch(r"[0-9]{1,5}", text) and 1 <= int(text) <= SERVING_MAX:
        return MinServing(number=int(text))
    percent = _percent_in(text)
    if not 0 < percent <= 100:
        raise ValueError(f'write a number from 1 to {SERVING_MAX:,}, or a share of the count, such as "50%"')
    return MinServing(percent=percent)


def min_serving_of(spec: TaskGroup, kind: str, of_job: MinServing) -> MinServing:
    """Return what applies to a group. A value that cannot apply is reported elsewhere."""
    chosen = of_job
    if spec.Meta and spec.Meta.outrider_min_serving is not None:
        with suppress(ValueError):
            chosen = min_serving_in(spec.Meta.outrider_min_serving.strip())
    return ONE_SERVING if chosen.percent and kind == "system" else chosen


def success_seconds_in(text: str) -> float:
    """Read how recently a batch job must have succeeded. Raises ValueError with what to write instead."""
    with suppress(ValueError):
        if SUCCESS_SECONDS_MIN <= (seconds := parse_duration(text)) <= SUCCESS_SECONDS_MAX:
            return seconds
    raise ValueError('write a duration from a minute to 400 days, such as "90m", "26h" or "7d"')


def meta_key_in(text: str) -> str:
    """Read the name of a key of a dispatch. Raises ValueError with what to write instead."""
    if not re.fullmatch(rf"[\w.-]{{1,{META_KEY_LETTERS_MAX}}}", text):
        raise ValueError('write one key of the dispatch\'s `meta`, such as "customer"')
    return text


def target_in(text: str) -> float:
    """Read an availability in percent. Raises ValueError with what to write instead."""
    percent = _percent_in(f"{text.removesuffix('%')}%")
    # 0.999 is most likely meant as 99.9 %.
    if not 1 < percent < 100:
        raise ValueError('write a percentage above 1 and below 100, such as "99.9"')
    return percent


def _percent_in(text: str) -> float:
    """Return 0 if *text* is no percentage."""
    found = _PERCENT.fullmatch(text)
    return float(found[1].replace(",", ".")) if found else 0.0
