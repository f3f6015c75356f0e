"""The differences between the versions of Alertmanager that a sender or a receiver can observe."""

from typing import NamedTuple


class Version(NamedTuple):
    keeps_empty_groups: bool
    """An empty group stays until the next sweep, so a new alert waits for `group_interval` instead of `group_wait`."""
    any_old_alert_ends_the_wait: bool
    """Otherwise only the alert that creates a group can end its `group_wait`."""
    flushes_while_loading: bool
    """After a reload, a group can flush before all of its alerts are back."""
    has_start_delay: bool
    remembers_one_source: bool
    """An inhibit rule looks at one source for each set of `equal` labels, even if that one has ended and another fires."""
    repeats_by_timer: bool
    """`repeat_interval` is measured up to the time for which a flush was planned, even if it begins later."""
    unknown_silence_status: int
    """The HTTP status for deleting a silence that does not exist."""


VERSIONS = {
    "0.25": Version(
        keeps_empty_groups=True,
        any_old_alert_ends_the_wait=True,
        flushes_while_loading=True,
        has_start_delay=False,
        remembers_one_source=False,
        repeats_by_timer=False,
        unknown_silence_status=500,
    ),
    "0.33": Version(
        keeps_empty_groups=False,
        any_old_alert_ends_the_wait=False,
        flushes_while_loading=False,
        has_start_delay=True,
        remembers_one_source=True,
        repeats_by_timer=True,
        unknown_silence_status=404,
    ),
}
