"""A replacement with a sticky disk gets the data of the previous allocation on its client."""

import pytest
from msgspec.structs import replace

from agent.client.alloc_dir import AllocDir
from agent.client.sticky_disk import take_over
from agent.model.job import EphemeralDisk
from tests.agent.client.leader import allocation, eventually
from tests.agent.client.test_allocs import FOR_EVER, Direct, syncing

STICKY = EphemeralDisk(sticky=True)
KEPT = ["alloc/data/file", "main/local/file"]


def numbered(number, disk=STICKY):
    """Return an allocation that replaces the one with the number before."""
    alloc = allocation("n1", FOR_EVER, alloc_id=f"alloc-{number}", driver="mock_driver")
    job = replace(alloc.job, task_groups=[replace(alloc.job.task_groups[0], ephemeral_disk=disk)])
    return replace(alloc, job=job, previous_allocation=f"alloc-{number - 1}" if number else "")


def fill(root):
    for folder in ("alloc/data", "alloc/tmp", "main/local", "main/tmp"):
        (root / folder / "file").write_text("data")


def files_in(root):
    return sorted(str(path.relative_to(root)) for path in root.rglob("file"))


@pytest.mark.parametrize(("disk", "kept"), [(STICKY, KEPT), (EphemeralDisk(migrate=True), KEPT), (EphemeralDisk(), [])])
async def test_the_replacement_gets_data_and_local_only_with_a_sticky_disk(tmp_path, disk, kept):
    leader = Direct()
    async with syncing(tmp_path, leader):
        await leader.run(numbered(0, disk))
        fill(tmp_path / "alloc/alloc-0")
        await leader.stop(numbered(0, disk))
        await leader.run(numbered(1, disk))

    assert kept == files_in(tmp_path / "alloc/alloc-1")


async def test_the_data_passes_a_replacement_that_never_started(tmp_path):
    leader = Direct()
    async with syncing(tmp_path, leader) as sync:
        await leader.run(numbered(0))
        fill(tmp_path / "alloc/alloc-0")
        await leader.put(numbered(1))
        await eventually(lambda: "alloc-1" in sync.runners)
        await leader.stop(numbered(1))
        await leader.put(numbered(2))
        await leader.stop(numbered(0))
        await leader.until_status("alloc-2", "running")

    assert KEPT == files_in(tmp_path / "alloc/alloc-2")


async def test_a_restarted_agent_still_hands_the_data_over(tmp_path):
    leader = Direct()
    async with syncing(tmp_path, leader) as sync:
        await leader.run(numbered(0))
        fill(tmp_path / "alloc/alloc-0")
        await leader.put(numbered(1))
        await eventually(lambda: "alloc-1" in sync.runners)
    async with syncing(tmp_path, leader) as sync:
        sync.restore()
        await leader.put(replace(numbered(0), desired_status="stop"))
        await leader.until_status("alloc-1", "running")

    assert KEPT == files_in(tmp_path / "alloc/alloc-1")


async def test_a_task_event_says_that_the_data_is_not_on_this_client(tmp_path):
    leader = Direct()
    async with syncing(tmp_path, leader):
        told = await leader.run(numbered(1))

    assert any("sticky disk starts empty" in event.display_message for event in told.task_states["main"].events)


@pytest.mark.parametrize("link", ["main", "main/local"])
def test_a_link_in_place_of_a_folder_is_not_followed(tmp_path, link):
    old, new = AllocDir(tmp_path / "old"), AllocDir(tmp_path / "new")
    old.build_shared()
    (tmp_path / "host/local").mkdir(parents=True)
    (old.root / link).parent.mkdir(exist_ok=True)
    (old.root / link).symlink_to(tmp_path / "host")

    assert take_over(new, [old], ["main"])
    assert (True, False) == ((tmp_path / "host/local").exists(), new.local("main").exists())
