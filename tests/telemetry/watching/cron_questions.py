"""Draws schedules, time zones and moments, of which half are close to a change of daylight saving time.

`python -m tests.telemetry.watching.cron_questions SEED COUNT` prints them. `tests/golden/cron.tsv` has those of seed 1,
each followed by the answer of `Parse(spec).Next(moment)` in github.com/hashicorp/cronexpr v1.1.3, as in Nomad 1.11.3.
"""

import functools
import random
import sys
from datetime import datetime
from zoneinfo import ZoneInfo

ZONES = ("UTC", "Europe/Vienna", "America/New_York", "Australia/Sydney", "Asia/Kolkata", "Europe/London")
MONTHS = ("January", "feb", "MAR", "april", "May", "jun", "July", "aug", "September", "oct", "november", "Dec")
WEEKDAYS = ("Sunday", "mon", "TUE", "wednesday", "Thu", "friday", "sat", "sun")
FIRST, LAST = 1_577_836_800, 1_767_225_600  # 2020 to 2025: the zones' past does not change
MACROS = ("@yearly", "@annually", "@monthly", "@weekly", "@daily", "@hourly")


@functools.cache
def changes(zone):
    def offset(at):
        return datetime.fromtimestamp(at, ZoneInfo(zone)).utcoffset()

    days = [at for at in range(FIRST, LAST, 86_400) if offset(at) != offset(at + 86_400)]
    return [at for day in days for at in range(day, day + 86_400, 1_800) if offset(at) != offset(at + 1_800)]


def field(rng, least, most, *, names=(), special=(), any_share=0.4):
    def word(number):
        return names[number - least] if names and rng.random() < 0.4 else str(number)

    def entry():
        low, high = sorted(rng.sample(range(least, most + 1), 2))
        step = rng.randint(1, min(6, most))
        plain = [word(low), word(high), f"{word(low)}-{word(high)}", f"*/{step}", f"{word(low)}/{step}"]
        return rng.choice([*plain, f"{word(low)}-{word(high)}/{step}", *(each.format(word(high)) for each in special)])

    return rng.choice("***?") if rng.random() < any_share else ",".join(entry() for _ in range(rng.choice((1, 1, 2))))


def schedule(rng):
    if rng.random() < 0.03:
        return rng.choice(MACROS)
    fields = [
        field(rng, 0, 59),
        field(rng, 0, 59, any_share=0.2),
        field(rng, 0, rng.choice((4, 23)), any_share=0.2),
        field(rng, 1, 31, special=("L", "LW", "{}W", "1W"), any_share=0.6),
        field(rng, 1, 12, names=MONTHS, any_share=0.75),
        field(rng, 0, 7, names=WEEKDAYS, special=("{}L", f"{{}}#{rng.randint(1, 5)}"), any_share=0.6),
        field(rng, 2019, 2026, any_share=0.8),
    ]
    return " ".join(rng.choice((fields[1:6], fields[1:6], fields[1:], fields)))


def questions(seed, count):
    rng = random.Random(seed)
    for _ in range(count):
        zone = rng.choice(ZONES)
        if changes(zone) and rng.random() < 0.6:
            at = rng.choice(changes(zone)) + rng.randint(-10_000, 7_200)
        else:
            at = rng.randint(FIRST, LAST)
        yield schedule(rng), zone, at


if __name__ == "__main__":
    for question in questions(int(sys.argv[1]), int(sys.argv[2])):
        sys.stdout.write("\t".join(map(str, question)) + "\n")
