"""Artifacts that are too large, aimed outside their task, or have credentials. The corpus has those that work."""

import asyncio
import collections
import gzip
import os
import random
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import msgspec
import pytest

from agent.client import artifacts, getter
from agent.client.alloc_dir import AllocDir
from agent.client.artifacts import ArtifactError, Downloads, fetch
from agent.client.task_files import TaskFiles
from agent.config.schema import ArtifactLimits
from agent.model.blocks import Artifact
from tests.agent.client.leader import eventually
from tests.hostile import archives
from tests.hostile.archives import tar_of, zip_of


@pytest.fixture
def files(tmp_path):
    directory = AllocDir(tmp_path / "allocs" / "mine")
    directory.build_shared()
    directory.build("t", "")
    return TaskFiles(directory, "t")


@pytest.fixture
def served(tmp_path):
    (tmp_path / "served").mkdir()
    (tmp_path / "served" / "note").write_text("text")
    return tmp_path / "served"


@pytest.fixture
def server(served):
    with archives.serving(served) as found:
        yield found


def order_of(files, source, limits, **more):
    root = files.directory.root
    artifact = Artifact(str(source), "local", **more)
    return getter.Order(artifact, limits, tempfile.mkdtemp(dir=root.parent), str(root), "t", (-1, -1), False)


def refusal(files, source, *allowed, **limits):
    """Return why the getter refuses *source*, or an empty string."""
    return getter.attempt(order_of(files, source, ArtifactLimits(local_dirs=tuple(map(str, allowed)), **limits)))


def placed(files):
    local = files.directory.local("t")
    return sorted(str(path.relative_to(local)) for path in local.rglob("*"))


@pytest.mark.parametrize("form", ["file://{}/note", "{}/note", "{}/missing", "git::file://{}/repo", "git::{}/repo"])
def test_a_source_on_the_host_needs_the_operators_consent(files, served, form):
    """It is refused by default, whether it exists or not, and works from a directory in local_dirs."""
    archives.repository(served / "repo")
    source = form.format(served)

    assert refusal(files, source).endswith("unless their directory is in client.artifact.local_dirs")
    assert [] == placed(files)
    assert ("missing" in form) == bool(refusal(files, source, served))
    assert {"note": ["note"], "repo": ["f"], "missing": []}[Path(form).name] == placed(files)


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ("{}/../served2/note", "local_dirs"),
        ("{}2/note", "local_dirs"),
        ("{}/link/note", "local_dirs"),
        ("{}/private", "every user"),
        ("{}/closed/note", "every user"),
        ("{}/pipe", "must be a file"),
        ("git::{}/borrows", "refers to another"),
        ("git::{}/linked", "local_dirs"),
        ("note", "a source begins with"),
    ],
)
def test_an_allowed_directory_opens_nothing_else(files, served, source, message):
    """Dots, links, a similar name and a repository's references do not lead out of it, and private files stay private."""
    other = shutil.copytree(served, f"{served}2")
    shutil.copytree(other, served / "closed").chmod(0o700)
    (served / "link").symlink_to(other)
    shutil.copy(served / "note", served / "private").chmod(0o640)
    os.mkfifo(served / "pipe")
    (served / "borrows/objects/info").mkdir(parents=True)
    (served / "borrows/objects/info/alternates").write_text(other)
    (served / "linked").mkdir()
    (served / "linked/.git").symlink_to(other)

    assert message in refusal(files, source.format(served), served)
    assert [] == placed(files)


def test_no_setting_opens_another_allocation(files, tmp_path):
    """Its files are refused even if they are public and in an allowed directory."""
    theirs = tmp_path / "allocs" / "theirs"
    theirs.write_text("password")

    assert "files of allocations are refused" in refusal(files, theirs, tmp_path)


def test_a_server_cannot_lead_to_files_of_the_host(files, served, server):
    """Redirects to file:, git's command transports and submodules reach nothing, even in an allowed directory."""
    archives.repository(served / "inner", content="theirs")
    archives.repository(served / "outer", submodule=f"file://{served}/inner")

    assert "not an http(s) URL" in refusal(files, f"{server.url}/to/file://{served}/note", served)
    assert "git ended" in refusal(files, f"git::{server.url}/to/file:%2F%2F{served}/inner", served)
    assert "'ext' not allowed" in refusal(files, f"git::ext::touch {served}/ran ://x", served)
    assert [] == placed(files)
    assert "" == refusal(files, f"git::{server.url}/outer", served)
    assert [".gitmodules", "f", "s"] == placed(files)


SIZE, COUNT = "decompression_size_limit, which is 100", "decompression_file_count_limit, which is 4"
BEYOND = {
    "dots.tar": (tar_of(("../x", b"")), "leads out"),
    "dots.zip": (zip_of(("a/../../x", b"")), "leads out"),
    "link.tar": (tar_of(("l", "../../other")), "escapes"),
    "absolute-link.tar": (tar_of(("l", "/etc")), "points out"),
    "through-link.tar": (tar_of(("l", "../tmp"), ("l/x", b"")), "Not a directory"),
    "hard-link.tar": (tar_of(("l", "/etc/passwd", tarfile.LNKTYPE)), "not found"),
    "big.tar": (tar_of(("big", b"x" * 101)), SIZE),
    "big.zip": (zip_of(("a", b"x" * 60), ("b", b"x" * 60)), SIZE),
    "big.gz": (gzip.compress(b"x" * 101), SIZE),
    "links.tar": (tar_of(("a", b"x" * 40), ("b", "a", tarfile.LNKTYPE), ("c", "b", tarfile.LNKTYPE)), SIZE),
    "many.tar": (tar_of(*((name, b"") for name in "abcde")), COUNT),
    "many.zip": (zip_of(*((name, b"") for name in "abcde")), COUNT),
    "damaged-index.zip": (archives.zip_index(30_000).replace(b"PK\1\2", b"PK\1\1"), COUNT),
    "deep.tar": (tar_of(("a/" * 5 + "x", b"")), COUNT),
    "long.tar": (tar_of(("a" * 5000, b"")), "the limit is 4096"),
}


@pytest.mark.parametrize("name", BEYOND)
def test_an_archive_is_unpacked_within_its_limits(files, served, name):
    """An archive that exceeds a limit or leaves its destination is refused."""
    data, message = BEYOND[name]
    (served / name).write_bytes(data)

    assert message in refusal(
        files, served / name, served, decompression_size_limit=100, decompression_file_count_limit=4
    )
    assert placed(files) in ([], ["l"])


def test_an_archive_brings_no_privilege_and_no_way_out(files, served):
    """Set-uid bits and devices are dropped, and a link cannot climb through another link."""
    entries = [("run", b"x"), ("copy", "run", tarfile.LNKTYPE), ("device", "", tarfile.CHRTYPE)]
    (served / "a.tar").write_bytes(
        tar_of(*entries, ("up", "../tmp"), ("up2", "."), ("out", "up2/up2/up/../../../theirs"))
    )
    local = files.directory.local("t")

    assert "" == refusal(files, served / "a.tar", served)
    assert ["copy", "out", "run", "up", "up2"] == placed(files)
    assert (0o755, b"x") == ((local / "run").stat().st_mode & 0o7777, (local / "copy").read_bytes())
    assert (local / "out").resolve().is_relative_to(files.directory.task("t"))


@pytest.mark.parametrize("seed", range(2))
def test_a_damaged_archive_stays_in_its_destination(files, served, seed):
    """Whatever bytes are changed, nothing is written elsewhere and no temporary file stays."""
    rng, before = random.Random(seed), set(files.directory.root.rglob("*"))
    whole = {
        "a.tgz": gzip.compress(tar_of(("d/a", b"x" * 999), ("l", "d/a")), mtime=0),
        "a.zip": zip_of(("d/a", b"x" * 999)),
    }
    reasons = set()
    for name in rng.choices([*whole], k=100):
        data = bytearray(whole[name])
        data[rng.randrange(len(data))] = rng.randrange(256)
        (served / name).write_bytes(data)
        reasons.add(refusal(files, served / name, served))

    assert len(reasons) > 3
    new = set(files.directory.root.rglob("*")) - before
    assert [] == [path for path in new if files.directory.local("t") not in path.parents or len(path.name) == 33]


def test_downloads_and_repositories_have_limits(files, served, server):
    """A stream without a length, a large clone and a repository of a billion files end at their limits."""
    archives.repository(served / "bomb", levels=9)

    for source in (f"{server.url}/endless", f"{server.url}/note", served / "note", f"git::{server.url}/bomb"):
        assert "http_max_size, which is 3" in refusal(files, source, served, http_max_size=3)
    assert COUNT in refusal(files, f"git::{served}/bomb", served, decompression_file_count_limit=4)


def test_an_artifact_does_not_fill_the_disk(files, served):
    """An entry that is larger than the free space is refused before it is written."""
    entry = tarfile.TarInfo("huge")
    entry.size = shutil.disk_usage(served).total
    (served / "a.tar").write_bytes(entry.tobuf())

    assert "of the client's disk free" in refusal(files, served / "a.tar", served, decompression_size_limit=0)


@pytest.mark.parametrize(
    "source",
    [
        "http://SECRET1:SECRET2@{}/missing?token=SECRET3",
        "http://SECRET1:SECRET2@{}/loop/?token=SECRET3",
        "http://{}/echo/?token=SECRET3",
        "http://me:SECRET1/SECRET2@{}:x/",
        "http://[me:SECRET1?SECRET2@{}/",
        "http://{}:x/?token=SECRET1@SECRET2",
        "git::http://SECRET1:SECRET2@{}/missing",
        "git::http://SECRET1@{}/missing?sshkey=SECRET2",
        "git::SECRET1://SECRET1:SECRET2@{}/missing",
    ],
)
def test_a_failure_does_not_repeat_credentials(files, server, source):
    """Those in the URL, the options and the headers stay out of the reason, also if the URL is malformed."""
    more = {"getter_options": {"key": "SECRET4"}, "getter_headers": {"X-Key": "SECRET5"}}
    reason = getter.attempt(order_of(files, source.format(server.url[7:]), ArtifactLimits(), **more))

    assert reason
    assert "secret" not in reason.lower()


@pytest.mark.slow
async def test_the_getter_is_stopped_at_its_limits(files, served, server):
    """Time and memory are bounded, the message has no credentials, and nothing stays on the disk."""
    (served / "a.tbz2").write_bytes(archives.huge_entry(200, tarfile.XHDTYPE))
    limits = ArtifactLimits(memory_limit=100 << 20, local_dirs=(str(served),), git_timeout_seconds=0.3)

    with pytest.raises(ArtifactError, match="memory_limit, which is 104857600"):
        await fetch(Artifact(f"{served}/a.tbz2", "local"), files, limits)
    with pytest.raises(ArtifactError) as raised:
        await fetch(Artifact(f"git::http://me:pw@{server.url[7:]}/silent/a?b=c", "local"), files, limits)

    assert str(raised.value) == (
        f'failed to download artifact "git::http://<redacted>@{server.url[7:]}/silent/a": '
        "it took longer than client.artifact.git_timeout, which is 0.3 s"
    )
    assert ["mine"] == [path.name for path in files.directory.root.parent.iterdir()]


@pytest.mark.slow
async def test_a_download_ends_with_its_task_and_with_the_agent(files, server):
    """Git stops when the fetch is cancelled or the agent's pipe closes; the next agent removes what is left."""
    source, allocs = f"git::{server.url}/silent/a", files.directory.root.parent
    fetching = asyncio.create_task(fetch(Artifact(source, "local"), files, ArtifactLimits()))
    await eventually(lambda: server.waiting, 60)
    fetching.cancel()
    await asyncio.wait([fetching])
    await eventually(lambda: not server.waiting)

    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", getter.__name__, stdin=subprocess.PIPE, process_group=0
    )
    (allocs / ".artifact-left").mkdir()
    order = msgspec.structs.replace(order_of(files, source, ArtifactLimits()), scratch=f"{allocs}/.artifact-left")
    process.stdin.write(msgspec.json.encode(order) + b"\n")
    await eventually(lambda: server.waiting, 60)
    process.stdin.close()
    await eventually(lambda: not server.waiting)
    await process.wait()

    artifacts.remove_unfinished(allocs)
    assert [] == list(allocs.glob(".artifact-*"))


@pytest.mark.parametrize(("cpus", "slots"), [(1, (2, 8)), (64, (8, 32))])
async def test_one_job_cannot_take_all_downloads(cpus, slots):
    """Its downloads wait behind each other, and those of all jobs together are bounded."""
    downloads, running = Downloads(cpus), collections.Counter()

    async def download(job):
        async with downloads.slot("default", job):
            running[job] += 1
            await asyncio.Event().wait()

    tasks = [asyncio.create_task(download(job)) for job in ["greedy"] * 100 + [*map(str, range(100))]]
    await asyncio.sleep(0)

    assert slots == (running["greedy"], running.total())
    for task in tasks:
        task.cancel()


@pytest.mark.parametrize("kind", ["gztar", "zip"])
def test_two_slashes_name_a_folder_of_an_archive(files, served, kind):
    """The folder must exist, and a wildcard must match one. The path of a plain file may have two slashes."""
    for name in ("bin", "doc"):
        (served / "in/pkg" / name).mkdir(parents=True)
        (served / "in/pkg" / name / f"of-{name}").write_text("text")
    archive = shutil.make_archive(served / "a", kind, served / "in")

    assert "no files in a folder" in refusal(files, f"{archive}//bin", served)
    assert "several folders" in refusal(files, f"{archive}//pkg/*", served)
    assert ["", ""] == [refusal(files, each, served) for each in (f"{archive}//*/bin/", f"{served}//note")]
    assert ["note", "of-bin"] == placed(files)
