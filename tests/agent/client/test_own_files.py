"""The directories of tasks on a running client: secrets in memory, and what a task can do to its files."""

import errno
import io
import os
import signal
import socket
from pathlib import Path

import pytest

from agent.client import commands
from agent.client.alloc_dir import AllocDir
from agent.client.drivers.proc import stat_of
from agent.client.task_files import TaskFiles
from agent.client.volumes import Volumes
from agent.config.schema import ArtifactLimits
from agent.model.job import SECOND_NS, Resources, RestartPolicy
from agent.model.records import HostVolume, VolumeState
from agent.shared import mounts
from compose.lab.local.cluster import LocalCluster
from compose.lab.local.settings import LocalSettings
from tests.agent.client.leader import LOGGER, Leader, allocation, client, eventually, serving, settings_for

SLEEP = {"command": "/bin/sleep", "args": ["60"]}
TEMPLATE = [{"EmbeddedTmpl": "rendered", "DestPath": "secrets/template", "Perms": "0644", "ChangeMode": "noop"}]


@pytest.fixture
def may_mount(tmp_path):
    if os.geteuid() or not commands.succeeds("unshare", "--pid", "--mount", "true") or mounts.is_sandboxed(tmp_path):
        pytest.skip("this user cannot mount")


@pytest.fixture
def directory(tmp_path):
    found = AllocDir(tmp_path / "data" / "with space")
    found.build_shared()
    found.build("main", "")
    return found


def contents(folder):
    return {path.name: path.read_text() for path in folder.iterdir()}


def test_a_tmpfs_has_its_size_and_goes_with_the_allocation(may_mount, directory):
    """It has the owner and mode of the directory, is mounted once, and a file that does not fit gets the remedy."""
    directory.build("main", "nobody")
    secrets, before = directory.secrets("main"), directory.secrets("main").stat()
    for _ in range(2):
        directory.mount_secrets("main", 1)

    assert 1 == Path("/proc/self/mountinfo").read_text().count(str(secrets).replace(" ", r"\040"))
    assert (before.st_uid, before.st_mode) == (secrets.stat().st_uid, secrets.stat().st_mode)
    with pytest.raises(OSError, match="raise `secrets` in the task's resources") as raised:
        TaskFiles(directory, "main").write("secrets/big", io.BytesIO(bytes(2 << 20)))
    assert (errno.ENOSPC, {}) == (raised.value.errno, contents(secrets))
    with (secrets / "busy").open("w"):
        directory.destroy()
    assert not directory.root.exists()


def test_a_tmpfs_covers_no_file_and_follows_no_link(may_mount, directory, tmp_path):
    """Secrets that an older agent wrote stay visible, and a task cannot choose the mount point."""
    (directory.secrets("main") / "key").write_text("old")
    directory.mount_secrets("main", 1)
    assert {"key": "old"} == contents(directory.secrets("main"))

    directory.secrets("main").rename(directory.task("main") / "moved")
    (tmp_path / "elsewhere").mkdir()
    directory.secrets("main").symlink_to(tmp_path / "elsewhere")
    with pytest.raises(NotADirectoryError):
        directory.mount_secrets("main", 1)


def test_down_leaves_no_mount(may_mount, directory, tmp_path):
    """Also if the cluster's folder is a link, a path has a space, and a file is still open."""
    directory.mount_secrets("main", 1)
    (tmp_path / "link").symlink_to(tmp_path)

    with (directory.secrets("main") / "busy").open("w"):
        LocalCluster(LocalSettings(directory=tmp_path / "link")).stop()

    assert not directory.has_tmpfs("main")


@pytest.mark.slow
async def test_secrets_outlive_the_agent_and_return_after_a_reboot(may_mount, tmp_path):
    """Templates and artifacts are written again, never to the disk, and the tmpfs goes when the allocation ends."""
    (tmp_path / "source").mkdir()
    (tmp_path / "source/artifact").write_text("fetched")
    leader, wanted = Leader(), {"artifact": "fetched", "template": "rendered"}
    settings = settings_for(tmp_path, artifact=ArtifactLimits(local_dirs=(f"{tmp_path}/source",)))
    async with serving(leader) as address:
        async with client(settings, address) as agent:
            alloc = allocation(
                agent.node().id, SLEEP, templates=TEMPLATE, resources=Resources(memory_mb=8, secrets_mb=9999),
                artifacts=[{"GetterSource": f"{tmp_path}/source/artifact", "RelativeDest": "secrets"}],
                policy=RestartPolicy(attempts=1, delay=SECOND_NS // 5),
            )  # fmt: skip
            await leader.run(alloc)
        secrets = tmp_path / "alloc" / alloc.id / "main/secrets"
        async with client(settings, address) as agent:
            pid = agent.alloc_tasks(alloc.id).handles()["main"].pid
            assert (8 << 20, wanted) == (os.statvfs(secrets).f_blocks * os.statvfs(secrets).f_frsize, contents(secrets))

        os.killpg(pid, signal.SIGKILL)
        await eventually(lambda: (stat_of(pid) is None) or stat_of(pid).state == "Z")
        mounts.unmount(secrets)
        async with client(settings, address):
            await leader.until(lambda: leader.told[alloc.id].task_states["main"].restarts)
            await leader.until_status(alloc.id, "running")
            assert (True, wanted) == (secrets.is_mount(), contents(secrets))
            await leader.stop(alloc)
            await eventually(lambda: not secrets.is_mount())

    assert {".tmpfs": ""} == contents(secrets)


@pytest.mark.slow
@pytest.mark.parametrize("secrets_tmpfs", [True, False])
async def test_an_exec_task_sees_its_secrets_and_no_other_allocation(may_mount, tmp_path, secrets_tmpfs):
    """The allocations are hidden even below a directory of chroot_env."""
    (tmp_path / "alloc/theirs").mkdir(parents=True)
    tmp_path.chmod(0o755)
    chroot = {path: path for path in ("/bin", "/lib", "/lib64", "/usr")} | {str(tmp_path): "/host"}
    leader, settings = (
        Leader(),
        settings_for(tmp_path, drivers=("exec",), chroot_env=chroot, secrets_tmpfs=secrets_tmpfs),
    )
    script = "ls /host/alloc; cat /secrets/template; echo; grep -c ' /secrets tmpfs' /proc/mounts; true"
    async with serving(leader) as address, client(settings, address) as agent:
        if not agent.node().drivers["exec"].healthy:
            pytest.skip("the exec driver does not work here")
        config = {"command": "/bin/sh", "args": ["-c", script]}
        alloc = allocation(agent.node().id, config, driver="exec", job_type="batch", templates=TEMPLATE)
        await leader.put(alloc)
        await leader.until_status(alloc.id, "complete")
        log = AllocDir.of(settings.alloc_dir, alloc.id).log("main", "stdout")
        await eventually(lambda: log.read_text().endswith(("0\n", "1\n")))

    assert f"rendered\n{secrets_tmpfs:d}\n" == log.read_text()


def test_mounts_that_others_would_not_see_are_recognized(tmp_path, monkeypatch):
    """A service's sandbox receives mounts but passes none on; a Docker engine must be a process with the same mounts."""
    (tmp_path / "table").write_text(
        "1 0 8:1 / / rw shared:9 master:1 - ext4 a rw\n2 1 8:2 / /own\\040x rw - ext4 b rw\n"
    )
    monkeypatch.setattr(mounts, "_TABLE", tmp_path / "table")
    monkeypatch.chdir(tmp_path)

    assert [True, False] == [mounts.is_sandboxed(Path(path)) for path in ("/own/alloc", "/own x/alloc")]
    assert not mounts.shares_mounts("engine")
    with socket.socket(socket.AF_UNIX) as engine:
        engine.bind("engine")
        engine.listen()
        assert mounts.shares_mounts("engine")


def test_a_task_cannot_keep_its_files_or_redirect_their_removal(directory, tmp_path):
    """Directories of any depth are removed, and links are not followed."""
    (tmp_path / "theirs").mkdir()
    (tmp_path / "theirs/key").touch()
    (directory.local("main") / "link").symlink_to(tmp_path / "theirs")
    TaskFiles(directory, "main").make_directory("local" + "/a" * 1500)

    directory.destroy()

    assert (False, True) == (directory.root.exists(), (tmp_path / "theirs/key").exists())


def test_a_task_does_not_start_beside_a_replaced_shared_directory(directory, tmp_path):
    """The docker driver would mount what the link points to."""
    (directory.shared / "data").rmdir()
    (directory.shared / "data").symlink_to(tmp_path)

    with pytest.raises(ValueError, match="replaced alloc/data with a link"):
        directory.build("next", "")


async def test_a_dynamic_volume_belongs_to_its_namespace(tmp_path):
    """A job of another namespace does not find it, and other users cannot enter the directory of all volumes."""

    class Server:
        async def call(self, *_):
            pass

    volumes = Volumes(settings_for(tmp_path), Server(), LOGGER)
    await volumes.follow([HostVolume(id="v1", name="db", namespace="theirs", state=VolumeState.PENDING)])

    assert (tmp_path / "host_volumes/v1", False) == await volumes.find("db", "theirs")
    assert 0o700 == (tmp_path / "host_volumes").stat().st_mode & 0o777
    with pytest.raises(ValueError, match='no host volume "db"'):
        await volumes.find("db", "mine")


@pytest.mark.parametrize("umask", [0, 0o077])
def test_the_modes_of_an_allocation_do_not_depend_on_the_umask(tmp_path, umask):
    """Tasks of any user reach their directories, and only the agent writes beside them or replaces a log."""
    directory, before = AllocDir(tmp_path / "a1"), os.umask(umask)
    try:
        directory.build_shared()
    finally:
        os.umask(before)

    assert [0o755, 0o1777] == [path.stat().st_mode & 0o7777 for path in (directory.root, directory.shared / "logs")]
