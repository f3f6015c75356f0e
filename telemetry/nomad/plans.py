"""The answer to a job plan. Pure."""

import msgspec

from telemetry.nomad.job_bodies import PlacementFailure


class _Updates(msgspec.Struct, frozen=True):
    Place: int = 0
    Migrate: int = 0
    Canary: int = 0
    DestructiveUpdate: int = 0


class _Annotations(msgspec.Struct, frozen=True):
    DesiredTGUpdates: dict[str, _Updates] | None = None


class Plan(msgspec.Struct, frozen=True):
    """What the scheduler would do with a job."""

    FailedTGAllocs: dict[str, PlacementFailure] | None = None
    Annotations: _Annotations | None = None

    @property
    def tried(self) -> dict[str, PlacementFailure | None]:
        """The groups in the plan, each with its placement failure, if any."""
        updates = (self.Annotations and self.Annotations.DesiredTGUpdates) or {}
        placed = [group for group, each in updates.items() if each != _Updates()]
        return {**dict.fromkeys(placed), **(self.FailedTGAllocs or {})}
