"""Starts the command line with Outrider's packages, even if other packages have the same names.

`compose`, `agent` and `telemetry` are common names. Another package can come first on the path, or be installed into
the same folder, as docker-compose is.
"""

import atexit
import gc
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, spec_from_file_location
from pathlib import Path

PACKAGES = ("agent", "alert_rules", "compose", "dashboards", "telemetry")
_OURS = find_spec("alert_rules")
"""Locates our packages: this name is unlikely to clash."""
HOME = Path((_OURS and _OURS.origin) or __file__).parent.parent

SHORT_LIVED = frozenset(
    {"alert", "build", "check", "ok-to-stop", "recovery-plan", "report", "runbook", "silence", "top", "why"}
)
"""The commands that load a module only when they use it. Imports are most of their time.

Every other command loads its modules at the start. In `serve`, a late import would delay a page, and could load the files
of a newer release after an upgrade. Only the library re2 waits for its first use.
"""
_GC_OBJECTS = 500_000
"""The number of new objects that triggers a garbage collection in those commands. Their imports create fewer."""


class _OwnPackages:
    """Finds our packages in their install folder, regardless of `sys.path`."""

    def find_spec(self, name: str, _path: Sequence[str] | None = None, _target: object = None) -> ModuleSpec | None:
        if name == "compose.cli":
            # docker-compose has a folder of this name, which Python would prefer to our file.
            return spec_from_file_location(name, HOME / "compose/cli.py")
        return PathFinder.find_spec(name, [str(HOME)]) if name in PACKAGES else None


def _start_quickly() -> None:
    """Make the imports of our modules lazy (PEP 810), and put off garbage collection."""
    # Other libraries stay eager, because they may rely on the side effects of an import. The standard library cannot be
    # left out: the filter would also turn off its own `lazy` statements.
    importers = sys.stdlib_module_names.union(PACKAGES)
    sys.set_lazy_imports_filter(lambda importer, *_: (importer or "").partition(".")[0] in importers)
    sys.set_lazy_imports("all")
    # Nearly all objects belong to modules, and stay until the end. Collecting them would take a quarter of the time.
    gc.set_threshold(_GC_OBJECTS)
    atexit.register(gc.freeze)


def main() -> None:
    """Run the command line. If it fails and another package has overwritten our files, say so instead of a traceback."""
    sys.meta_path.insert(0, _OwnPackages())
    if SHORT_LIVED.intersection(sys.argv[1:2]):
        _start_quickly()
    try:
        from compose.cli import main as run  # noqa: PLC0415, needs the finder

        run()
    except Exception:
        if clash := _clash():
            sys.exit(
                f"Error: {clash}; install Outrider into an environment of its own, for example with `pipx install .`"
            )
        raise


def _clash() -> str:
    """Return which other distribution has files in our packages; empty if none has."""
    from importlib.metadata import distributions  # noqa: PLC0415, only after a failure

    for each in distributions(path=[str(HOME)]):
        shared = sorted({file.parts[0] for file in each.files or ()}.intersection(PACKAGES))
        if shared and each.name != "outrider":
            return f"{each.name} is installed into the same package `{shared[0]}` as Outrider, in {HOME}"
    missing = [name for name in PACKAGES if not (HOME / name / "__init__.py").exists()]
    return f"files of Outrider's package `{missing[0]}` in {HOME} were removed with another package" if missing else ""


if __name__ == "__main__":
    main()
