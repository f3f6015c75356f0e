"""Runbook commands that older Nomad versions do not have, and their alternatives."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class NewerCommand:
    """A command, the oldest Nomad version that has it, and the alternative for older versions."""

    command: str
    oldest_nomad: str
    instead: str

    @property
    def note(self) -> str:
        """The note that a runbook shows for this command."""
        return f"Before Nomad {self.oldest_nomad}, {self.instead}."


NEWER_COMMANDS = (
    NewerCommand(
        "nomad operator autopilot health",
        "1.8",
        "run `nomad operator api /v1/operator/autopilot/health` instead of `autopilot health`",
    ),
    NewerCommand(
        "nomad operator raft transfer-leadership", "1.7", "restart the leader instead of `raft transfer-leadership`"
    ),
    NewerCommand(
        "nomad operator gossip keyring", "1.4", "run `nomad operator keyring -list` instead of `gossip keyring list`"
    ),
    NewerCommand("nomad alloc checks", "1.4", "all checks are in Consul, and `alloc checks` does not exist"),
)


def with_older_ways(page: str) -> str:
    """Return *page* with a note at the end of each section that has a newer command."""
    return "\n## ".join(map(_with_notes, page.split("\n## ")))


def _with_notes(section: str) -> str:
    notes = [newer.note for newer in NEWER_COMMANDS if newer.command in section]
    return "\n".join([section.rstrip("\n"), "", *notes, ""]) if notes else section
