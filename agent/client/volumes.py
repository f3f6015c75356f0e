"""The host volumes of a client: static ones from its configuration, and dynamic ones that it makes and removes."""

import asyncio
import logging
import os
from pathlib import Path

import msgspec

from agent.client.settings import ClientSettings
from agent.model.records import HostVolume, VolumeState
from agent.rpc import records as r
from agent.rpc.caller import Caller
from agent.shared.mounts import remove_tree

CALL_SECONDS = 5.0


class Volumes:
    """Finds the directories of volumes by their names."""

    def __init__(self, settings: ClientSettings, caller: Caller, logger: logging.Logger) -> None:
        self._settings = settings
        self._caller = caller
        self._logger = logger
        self._folder = settings.host_volumes_dir or settings.state_dir.parent / "host_volumes"
        self._dynamic: dict[str, HostVolume] = {}
        self._known = asyncio.Event()

    async def find(self, name: str, namespace: str = "") -> tuple[Path, bool]:
        """Return the directory of a volume for a job of *namespace*, and whether it is read-only; raises ValueError."""
        if (static := self._settings.host_volumes.get(name)) is not None and static.path is not None:
            return static.path, static.read_only
        await self._known.wait()
        if name not in self._dynamic or namespace not in {"", self._dynamic[name].namespace}:
            raise ValueError(f'this client has no host volume "{name}"')
        return self._folder / self._dynamic[name].id, False

    async def follow(self, volumes: list[HostVolume]) -> None:
        """Create and delete volumes as the servers request, and report back; raises OutriderError.

        A volume that is merely unlisted is kept: the servers may have been restored from an older snapshot.
        """
        self._dynamic = {each.name: each for each in volumes if each.state != VolumeState.DELETING}
        self._known.set()
        for volume in (each for each in volumes if each.state != VolumeState.READY):
            path = self._folder / volume.id
            try:
                await asyncio.to_thread(_change, volume, path)
            except OSError as error:
                self._logger.warning(
                    "cannot create or delete the volume's directory, so it stays %s: volume=%s reason=%s",
                    volume.state,
                    volume.id,
                    error,
                )
                continue
            done = r.Put(
                self._settings.region, record=msgspec.structs.replace(volume, host_path=str(path)), operation="done"
            )
            await self._caller.call(r.VOLUME_APPLY, done, CALL_SECONDS)


def _change(volume: HostVolume, path: Path) -> None:
    if volume.state == VolumeState.PENDING:
        parameters = volume.parameters or {}
        path.parent.mkdir(0o700, parents=True, exist_ok=True)
        path.mkdir(0o700, exist_ok=True)
        path.chmod(int(parameters.get("mode", "700"), 8) & 0o1777)
        os.chown(path, int(parameters.get("uid", -1)), int(parameters.get("gid", -1)))
    else:
        remove_tree(path)
