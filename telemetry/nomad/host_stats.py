"""The body of /v1/client/stats, and its figures in words. Alerts and `why` share them. Pure."""

import re
from enum import Enum, auto

import msgspec

from telemetry.nomad.diagnosis import SIGKILLED, Fault, Kind
from telemetry.nomad.job_bodies import NANOSECONDS

NO_SPACE = "no space left on device"
"""Linux gives this error for a lack of inodes too."""
FULL_BYTES = 8 * 1024 * 1024
"""A disk with less free space counts as full."""
_NO_INODES_PERCENT = 99.99
_SUSPECT_PERCENT = 95.0
"""After an error, this much use confirms it: the failed allocation has freed its own files."""
_MEGABYTE = 1024 * 1024
_NO_MEMORY = re.compile(r"cannot allocate memory", re.IGNORECASE)


class Shortage(Enum):
    """What a client can run out of."""

    SPACE = auto()
    INODES = auto()
    MEMORY = auto()


class Disk(msgspec.Struct, frozen=True):
    """A mounted disk. That of the allocations has neither device nor mount point."""

    Device: str = ""
    Mountpoint: str = ""
    Size: int = 0
    UsedPercent: float = 0.0
    InodesUsedPercent: float = 0.0
    Used: int = 0
    Available: int = 0

    @property
    def is_image(self) -> bool:
        """A read-only image is a CD, or has neither a free inode nor a free block, not even a reserved one."""
        has_no_block = self.UsedPercent >= 100 and not 0 < self.Used < self.Size
        return (self.InodesUsedPercent >= 100 and has_no_block) or self.Device.startswith("/dev/sr")

    @property
    def use(self) -> float:
        """The higher of its two percentages."""
        return max(self.UsedPercent, self.InodesUsedPercent)


class _Memory(msgspec.Struct, frozen=True):
    Total: int = 0
    Available: int = 0


class HostStats(msgspec.Struct, frozen=True):
    """The machine of a client. A size of 0 means that the client could not measure it."""

    DiskStats: list[Disk] | None = None
    AllocDirStats: Disk | None = None
    Memory: _Memory | None = None
    Timestamp: int = 0
    Uptime: int = 0

    @property
    def booted_at(self) -> float | None:
        """By the client's clock, which also dates the events of its tasks."""
        return self.Timestamp / NANOSECONDS - self.Uptime if self.Timestamp and self.Uptime else None

    @property
    def own_disk(self) -> Disk | None:
        """The disk of the allocations, if it was measured."""
        return self.AllocDirStats if self.AllocDirStats and self.AllocDirStats.Size > 0 else None

    @property
    def disks(self) -> list[Disk]:
        """Each writable device once. Nomad lists only physical disks, and the allocations may be on another kind."""
        devices: dict[str, Disk] = {}
        for disk in self.DiskStats or ():
            if disk.Size > 0 and not disk.is_image:
                devices.setdefault(disk.Device, disk)
        found = list(devices.values())
        if self.own_disk and all(disk.Size != self.own_disk.Size for disk in found):
            found.append(self.own_disk)
        return found

    @property
    def is_full(self) -> bool:
        """Whether the allocations have no space."""
        return self.own_disk is not None and self.own_disk.Available < FULL_BYTES

    @property
    def has_no_inodes(self) -> bool:
        """Whether the allocations can create no file."""
        return self.own_disk is not None and self.own_disk.InodesUsedPercent >= _NO_INODES_PERCENT

    @property
    def lacks_memory(self) -> bool:
        """Whether nearly all of its memory is in use."""
        memory = self.Memory
        return memory is not None and 100 * memory.Available < (100 - _SUSPECT_PERCENT) * memory.Total

    @property
    def disk_shortage(self) -> Shortage | None:
        """What explains "no space left on device"; None if every measured disk has room."""
        disk = self._suspect
        if self.is_full:
            return Shortage.SPACE
        if disk is None or disk.use < _SUSPECT_PERCENT:
            return None
        return Shortage.INODES if disk.InodesUsedPercent > disk.UsedPercent else Shortage.SPACE

    @property
    def _suspect(self) -> Disk | None:
        if self.own_disk and (self.is_full or self.own_disk.use >= _SUSPECT_PERCENT):
            return self.own_disk
        return max(self.disks, key=lambda disk: disk.use, default=None)

    def text(self, suspected: Shortage, client: str) -> str:
        """Return the figures for what is *suspected*, or "" if the client has not measured them."""
        intro = f"Last measured on {client:.45}:"
        if suspected is Shortage.MEMORY:
            if self.Memory is None or not self.Memory.Total:
                return ""
            available = self.Memory.Available // _MEGABYTE
            return f"{intro} {available} of {self.Memory.Total // _MEGABYTE} MB of memory are available."
        disk = self._suspect
        if disk is None:
            return ""
        name = "the disk of the allocations"
        if disk is not self.own_disk:
            name = f"the fullest disk, {disk.Device:.40} at {disk.Mountpoint:.60},"
        # A file system without a fixed number of inodes reports 0.
        inodes = f", and uses {disk.InodesUsedPercent:.0f} % of its inodes" if disk.InodesUsedPercent else ""
        return f"{intro} {name} is {disk.UsedPercent:.0f} % full{inodes}."


def suspected_in(fault: Fault) -> Shortage | None:
    """Return the client's resource that *fault* points at. `SPACE` stands for inodes too."""
    if fault.kind is Kind.RESTART:
        return None
    if NO_SPACE in fault.text:
        return Shortage.SPACE
    is_killed = fault.kind is Kind.OUT_OF_MEMORY or fault.reason in SIGKILLED
    return Shortage.MEMORY if is_killed or _NO_MEMORY.search(fault.text) else None
