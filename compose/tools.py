"""Finds Prometheus, Alertmanager and their checkers, and unpacks Debian's packages of them without installing.

Installing the packages would start two services on the user's machine; unpacked, their programs run from any
folder. Programs on PATH come first, so that an operator's own newer ones are used.
"""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from enum import Enum
from pathlib import Path

import click

from alert_rules.choices.versions import OLDEST
from compose.settings.scrape import OLDEST_PROMETHEUS
from telemetry.shared.whole_files import File, Way, write_files

TOOLS_FOLDER = Path(".outrider/tools")
"""Where the packages are unpacked, relative to the folder the command is run in."""

PACKAGES = ("prometheus", "prometheus-alertmanager")
OPTIONAL_PACKAGES = ("promtool", "amtool")
"""Newer Debian releases package the checkers separately. Older releases include them in the two packages above."""

APT_TIMEOUT_SECONDS = 240.0
_DEBIAN_KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"
_VERSION = re.compile(r"version (\d+)\.(\d+)")
_WEB_SCRIPTS = re.compile(r"\b(?:libjs|fonts)-[a-z0-9.+-]+")
_SHARED = b"/usr/share/prometheus/alertmanager"
_SHARED_BY_DESCRIPTOR = b"/dev/fd//9/prometheus/alertmanager"
_DEAD_WEIGHT = ("usr/share/doc", "usr/share/man", "usr/share/javascript/moment-timezone/data/unpacked")


class Tool(Enum):
    """A program this project runs; the value lists the names it goes by, best first."""

    PROMETHEUS = ("prometheus",)
    ALERTMANAGER = ("prometheus-alertmanager", "alertmanager")
    PROMTOOL = ("promtool",)
    AMTOOL = ("amtool",)

    @property
    def package(self) -> str:
        """The Debian package that brings the program."""
        return "prometheus" if self in {Tool.PROMETHEUS, Tool.PROMTOOL} else "prometheus-alertmanager"

    @property
    def oldest(self) -> tuple[int, int]:
        """The oldest version that accepts our files. Ubuntu 22.04 ships older versions."""
        return OLDEST_PROMETHEUS if self.package == "prometheus" else (OLDEST.major, OLDEST.minor)


class ToolError(Exception):
    """A program is missing or cannot be fetched; the message is complete and names the remedy."""


class OldToolError(ToolError):
    """A program is installed, but too old for the generated files."""


def find_tool(tool: Tool, folder: Path = TOOLS_FOLDER) -> Path:
    """Return the program's path: from PATH, else from *folder*; raises ToolError when it is in neither."""
    names: tuple[str, ...] = tool.value
    for name in names:
        found = shutil.which(name)
        if found is not None:
            return Path(found)
    for name in names:
        unpacked = folder / "usr" / "bin" / name
        if os.access(unpacked, os.X_OK):
            return unpacked.resolve()
    raise ToolError(
        f"{names[-1]} is neither on PATH nor in {folder}/usr/bin: run `make up` or `outrider tools fetch` to download "
        f"it, or install Debian's package {tool.package}"
    )


def has_start_delay(alertmanager: Path) -> bool:
    """Return whether this Alertmanager knows `--dispatch.start-delay`."""
    return (version_of(alertmanager) or (0, 0)) >= (0, 30)


def web_assets(prometheus: Path) -> Path | None:
    """Return the folder of Debian's web assets for an unpacked *prometheus*; None if it needs no such folder."""
    pages = prometheus.parent.parent / "share" / "prometheus" / "web"
    return pages if prometheus.parent.parent != Path("/usr") and pages.is_dir() else None


def fetch(folder: Path = TOOLS_FOLDER) -> list[Path]:
    """Unpack Debian's packages into *folder* and return the four programs; does nothing if all are found.

    Needs no root: if the machine's package lists are missing or outdated, it fetches private copies. Raises ToolError
    if apt is missing, a download fails (with apt's last lines), or the programs are too old.
    """
    try:
        return _found(folder)
    except OldToolError:
        raise  # downloading the distribution's packages again would not give a newer version
    except ToolError:
        pass
    for program in ("apt-get", "dpkg-deb"):
        if shutil.which(program) is None:
            raise ToolError(
                f"{program} is not on this machine: put prometheus, promtool, alertmanager and amtool on PATH instead"
            )
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder, prefix="download-") as scratch:
        apt = _Apt(Path(scratch))
        main = apt.download(*PACKAGES)
        for package in main:
            _unpack(package, folder)
        for name in OPTIONAL_PACKAGES:
            if not (folder / "usr" / "bin" / name).exists():
                for package in apt.download(name):
                    _unpack(package, folder)
        _fetch_web_scripts(apt, main, folder)
    for path in _DEAD_WEIGHT:
        shutil.rmtree(folder / path, ignore_errors=True)
    return _found(folder)


def fetch_package(name: str, folder: Path) -> None:
    """Unpack one more Debian package into *folder*, without its dependencies; raises ToolError like `fetch`."""
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder, prefix="download-") as scratch:
        for package in _Apt(Path(scratch)).download(name):
            _unpack(package, folder)


def fetch_release(release: str, names: Sequence[str], folder: Path) -> None:
    """Unpack packages of another Debian *release* into *folder*, from the machine's mirror; raises ToolError."""
    if shutil.which("apt-get") is None:
        raise ToolError(f"apt-get is not on this machine: put the programs of {', '.join(names)} on PATH instead")
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder, prefix="download-") as scratch:
        apt = _Apt(Path(scratch))
        apt.use_release(release)
        for package in apt.download(*names):
            _unpack(package, folder)
    relocate((folder / "usr" / "bin" / Tool.ALERTMANAGER.package).resolve(), folder)


def _found(folder: Path) -> list[Path]:
    """Return the four programs, after relocating an unpacked Alertmanager.

    Raises ToolError if any is missing or too old.
    """
    programs = {tool: find_tool(tool, folder) for tool in Tool}
    relocate(programs[Tool.ALERTMANAGER], folder)
    old = [words for tool, program in programs.items() if (words := _too_old(tool, program))]
    if old:
        raise OldToolError(
            f"{'; '.join(old)}: download newer ones from https://prometheus.io/download/ (the latest of prometheus and "
            "alertmanager), unpack them, and put their folders first on PATH"
        )
    return list(programs.values())


def version_of(program: Path) -> tuple[int, int] | None:
    """Return the major and minor version of Prometheus or Alertmanager; None if the program does not say."""
    try:
        finished = subprocess.run([program, "--version"], capture_output=True, text=True, timeout=20, check=False)
    except OSError, subprocess.TimeoutExpired:
        return None
    found = _VERSION.search(finished.stdout + finished.stderr)
    return None if found is None else (int(found[1]), int(found[2]))


def _too_old(tool: Tool, program: Path) -> str:
    """Return an error text if *program* is too old; empty if it is new enough or its version is unknown."""
    found = version_of(program)
    if found is None or found >= tool.oldest:
        return ""
    return (
        f"{program} is {found[0]}.{found[1]}, but the generated files need {tool.oldest[0]}.{tool.oldest[1]} or later"
    )


class _Apt:
    """Downloads packages into a folder, using the machine's package lists or, if that fails, private copies."""

    def __init__(self, scratch: Path) -> None:
        self._scratch = scratch
        self._options: list[str] = ["-q", "-o", "APT::Sandbox::User=root"]
        self._has_own_lists = False

    def download(self, *names: str) -> list[Path]:
        """Return the downloaded files; raises ToolError with apt's last lines if one of *names* is unavailable."""
        # Keep the name short: if the folder's path has 300 characters, apt downloads into the file system's root.
        target = Path(tempfile.mkdtemp(dir=self._scratch))
        result = self._run(target, "download", *names)
        if result.returncode != 0 and not self._has_own_lists:
            self._fetch_own_lists()
            result = self._run(target, "download", *names)
        if result.returncode != 0:
            last = " / ".join((result.stdout + result.stderr).strip().splitlines()[-3:])
            raise ToolError(f"apt-get cannot download {', '.join(names)}: {last}")
        return sorted(target.glob("*.deb"))

    def use_release(self, release: str) -> None:
        """Download from *release* of the machine's Debian mirror from now on; raises ToolError if it has none."""
        sources = self._run(self._scratch, "indextargets", "--no-release-info", "--format", "$(REPO_URI)").stdout
        mirror = next((uri for uri in sources.split() if uri.rstrip("/").endswith("/debian")), None)
        if mirror is None:
            raise ToolError(f"apt has no Debian mirror to download {release} from: put the programs on PATH instead")
        file = (self._scratch / "sources.list").resolve()
        write_files([File(file, f"deb [signed-by={_DEBIAN_KEYS}] {mirror} {release} main\n")])
        self._options += ["-o", f"Dir::Etc::SourceList={file}", "-o", "Dir::Etc::SourceParts=-"]
        self._fetch_own_lists()

    def _fetch_own_lists(self) -> None:
        """Fetch private package lists, because only root may update the machine's lists."""
        lists = (self._scratch / "lists").resolve()
        (lists / "partial").mkdir(parents=True)
        own = (f"Dir::State::Lists={lists}", "Dir::Cache::pkgcache=", "Dir::Cache::srcpkgcache=")
        self._options += [part for option in own for part in ("-o", option)]
        self._options += ["-o", "Debug::NoLocking=1", "-o", "Acquire::Languages=none"]
        self._has_own_lists = True
        self._run(self._scratch, "update")

    def _run(self, cwd: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
        try:
            return subprocess.run(
                ["apt-get", *self._options, *arguments],
                cwd=cwd,
                capture_output=True,
                text=True,
                timeout=APT_TIMEOUT_SECONDS,
                check=False,
                env={**os.environ, "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"},
            )
        except subprocess.TimeoutExpired as error:
            raise ToolError(f"apt-get {arguments[0]} did not end within {APT_TIMEOUT_SECONDS:.0f} s") from error


def _fetch_web_scripts(apt: _Apt, packages: list[Path], folder: Path) -> None:
    """Unpack the scripts for Prometheus's web UI. A failure is ignored, because only the UI needs them."""
    depends = "".join(
        subprocess.run(["dpkg-deb", "-f", str(package), "Depends"], capture_output=True, text=True, check=True).stdout
        for package in packages
    )
    # libjs-rickshaw wants libjs-d3, which only apt's resolver would bring.
    names = sorted({*_WEB_SCRIPTS.findall(depends), *(["libjs-d3"] if "libjs-rickshaw" in depends else [])})
    if not names:
        return
    try:
        scripts = apt.download(*names)
    except ToolError as error:
        click.echo(f"note: Prometheus' web page will not work: {error}", err=True)
        return
    for package in scripts:
        _unpack(package, folder)


def _unpack(package: Path, folder: Path) -> None:
    """Extract one package's files; raises ToolError when it is damaged."""
    result = subprocess.run(
        ["dpkg-deb", "-x", str(package), str(folder)], capture_output=True, text=True, check=False, timeout=120
    )
    if result.returncode != 0:
        raise ToolError(f"{package.name} cannot be unpacked: {result.stderr.strip()}")


def relocate(program: Path, folder: Path) -> None:
    """Make an unpacked *program* find its templates in *folder* instead of /usr/share.

    Debian's Alertmanager reads its default templates from a fixed absolute path, and exits if they are missing. So a
    copy of the binary is patched with a path of the same length that goes through a file descriptor. A wrapper script
    opens the unpacked folder on that descriptor. Programs on PATH are never touched.
    """
    if not program.is_relative_to(folder.resolve()):
        return
    image = program.read_bytes()
    if image.startswith(b"#!") or _SHARED not in image:
        return
    moved = folder.resolve() / "usr" / "lib" / "relocated" / program.name
    script = (
        "#!/bin/sh\n"
        "# Written by `outrider tools fetch`: opens the folder that the program's templates are in, then becomes it.\n"
        'usr=$(dirname "$(dirname "$(readlink -f "$0")")")\n'
        'exec "$usr/lib/relocated/$(basename "$0")" "$@" 9< "$usr/share"\n'
    )
    copy = File(moved, image.replace(_SHARED, _SHARED_BY_DESCRIPTOR), Way.REPLACE, 0o755)
    write_files([copy, File(program, script, Way.REPLACE)])


@click.group()
def tools() -> None:
    """Get Prometheus, Alertmanager, promtool and amtool for the local cluster."""


@tools.command("fetch")
@click.option(
    "--dir",
    "folder",
    type=click.Path(path_type=Path, file_okay=False),
    default=TOOLS_FOLDER,
    show_default=True,
    help="Directory for the programs.",
)
def fetch_command(folder: Path) -> None:
    """Download Debian's Prometheus and Alertmanager into a directory, without installing them."""
    try:
        for path in fetch(folder):
            click.echo(str(path))
    except ToolError as error:
        raise click.ClickException(str(error)) from error
