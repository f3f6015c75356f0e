"""Judges the messages that a phone got from the busy cluster. Pure. Times are seconds after the start of the work."""

import re
from typing import NamedTuple

UNWANTED_MAX = 3
"""One about the stray failures of the builds, one about the preview that never works, and one to spare."""
END_SECONDS = 100
"""The promised time from a repair to its "resolved"."""


class Outage(NamedTuple):
    """A real outage of *name*. A message with *title* is due *within* seconds, and it may cause *messages* in all."""

    name: str
    title: str
    began: float
    repaired: float
    within: float
    messages: int = 2
    cause: str = ""
    """The client whose own messages belong to this outage."""

    def is_in(self, message):
        is_named = not {self.name, self.cause}.isdisjoint(re.findall(r"[\w-]+", message.title))
        return is_named and self.began <= message.at <= self.repaired + END_SECONDS


def problem_of(outage, messages):
    """Return why *outage* was not reported and ended, or None."""
    own = [message for message in messages if outage.is_in(message)]
    if not any(message.title == outage.title and message.at <= outage.began + outage.within for message in own):
        return f'no "{outage.title}" within {outage.within} s'
    if any(_is_end(message) and message.at < outage.repaired for message in own):
        return f"{outage.name} was resolved before its repair"
    if not _is_end(own[-1]):
        return f"{outage.name} was not resolved within {END_SECONDS} s"
    return None


def unwanted(outages, messages):
    """Return the messages about normal work, and those that an outage did not need."""
    found = [message for message in messages if not any(outage.is_in(message) for outage in outages)]
    for outage in outages:
        own = [message for message in messages if outage.is_in(message)]
        found += own[outage.messages - 1 : -1]
    return found


def problems(outages, messages):
    """Return everything that fails the proof."""
    found = [problem for outage in outages if (problem := problem_of(outage, messages))]
    noise = unwanted(outages, messages)
    found += (f'an unwanted page: "{message.title}"' for message in noise if message.is_loud)
    if len(noise) > UNWANTED_MAX:
        found.append(f"{len(noise)} unwanted messages, and at most {UNWANTED_MAX} are allowed")
    return found


def _is_end(message):
    return message.title.startswith("RESOLVED")
