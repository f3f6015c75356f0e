"""What a run of a dispatched job or of a family works on, as far as its job shows that. Pure."""

import hashlib
import re
from collections.abc import Iterator
from typing import NamedTuple

from telemetry.jobs.families import generated_parts
from telemetry.jobs.owner import PREFIX
from telemetry.nomad.job_bodies import Job
from telemetry.nomad.masking import names_secret

_TRAITS_MAX = 16
_KEY_LETTERS_MAX = 40
_PLAIN_VALUE = re.compile(r"[\w./-]{1,24}")
"""A longer value, or one with other characters, can be a token, an address or a URL with a login."""


class Trait(NamedTuple):
    """A part of a run's ID, or one of its `meta` values. *digest* tells values apart that *text* does not show."""

    text: str
    digest: str = ""


class Work(NamedTuple):
    """Runs with the same *key* do the same work. The key is empty if the input is not known."""

    key: str = ""
    traits: tuple[Trait, ...] = ()


UNKNOWN_WORK = Work()
SAME_WORK = Work("same")
"""The work of each run of a periodic job, and of a job that is submitted again."""


def dispatched_work(job: Job) -> Work:
    """Return the work of a dispatched job, which its `meta` and its payload decide."""
    given = repr((sorted((job.Meta or {}).items()), job.Payload or ""))
    return Work(digest_of(given), tuple(_meta_traits(job))[:_TRAITS_MAX])


def member_work(job: Job) -> Work:
    """Return the work of a job in a family. Only a job with the same ID repeats it."""
    of_id = [Trait(f"{part:.{_KEY_LETTERS_MAX}} in their ID") for part in generated_parts(job.ID)]
    return Work(job.ID, (*of_id, *_meta_traits(job))[:_TRAITS_MAX])


def _meta_traits(job: Job) -> Iterator[Trait]:
    for key, value in sorted((job.Meta or {}).items()):
        if key.startswith(PREFIX) or names_secret(key):
            continue
        name = key[:_KEY_LETTERS_MAX]
        if is_plain(value):
            yield Trait(f"the meta value {name}={value}")
        else:
            yield Trait(f"the same meta value for {name}", digest_of(value))


def is_plain(value: str) -> bool:
    """Return whether a message may show a `meta` value, unless its key names a secret."""
    return _PLAIN_VALUE.fullmatch(value) is not None


def digest_of(text: str) -> str:
    """Return a short name that tells texts apart."""
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:16]
