"""What all tests share."""

import gc
import os
import shutil
from pathlib import Path

import hypothesis
import pytest

from agent.shared.mounts import unmount_below
from tests.figures import FIGURES
from tests.sample import is_left_out
from tests.tools import TOOLS
from tests.workers import BACKGROUND_NICENESS, BACKGROUND_TIMEOUT_SECONDS, Scheduler, is_background

ROOT = Path(__file__).parents[1]

# Prometheus and Nomad trade memory for processor time: with Go's default, a quarter of it goes to garbage collection.
os.environ.setdefault("GOGC", "400")

# An example that waits for a processor is no failure. Every run tries the same examples; `make properties` tries new ones.
hypothesis.settings.register_profile(
    "shared machine",
    hypothesis.settings(),
    deadline=None,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
    derandomize=not os.environ.get("OUTRIDER_NEW_EXAMPLES"),
)
hypothesis.settings.load_profile("shared machine")


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Hide modules and collected tests from the garbage collector: they stay, and every full collection would check them."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.fixture(scope="session", autouse=True)
def _no_mounts_left(tmp_path_factory):
    """Unmount the secrets of tasks whose client was stopped before them."""
    yield
    unmount_below(tmp_path_factory.getbasetemp())


@pytest.fixture(scope="session")
def prometheus_tools():
    """Return the folder with Prometheus and Alertmanager that `outrider up` uses; a machine without both fails."""
    if not (TOOLS / "usr/bin/prometheus").exists() and shutil.which("prometheus") is None:
        pytest.fail("Prometheus is not here: `make tools` brings it")
    return TOOLS


LONGEST = (
    "test_both_pages", "test_main_job", "test_try_page", "test_runbooks", "test_finding_alertmanager", "test_random_drill", "test_drill", "test_real_nomad",
    "test_benchmarks", "test_corpus", "test_commands", "test_registers", "test_live", "test_gossip", "test_configure_nomad",
    "test_durability", "test_leader_loss", "test_operators",
    "test_fixed_faults", "test_cases", "test_month", "test_rules_on_promtool", "test_yields", "test_gaps", "test_seeds",
)  # fmt: skip
"""The longest files of the foreground workers, then those of the background workers."""


def _is_left_out(path):
    return is_left_out(str(path).removeprefix(f"{ROOT}/tests/"))


def pytest_ignore_collect(collection_path, config):
    """Save `make test` the import of the files that it leaves out. None leaves the decision to pytest."""
    is_fast_run = config.option.markexpr == "not slow and not proof"
    if is_fast_run and collection_path.match("test_*.py") and _is_left_out(collection_path):
        return True
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Begin with the longest, so that of several processes none waits for it at the end. Apply tests/sample.py."""

    def turn(item):
        name = item.path.stem
        return LONGEST.index(name) if name in LONGEST else len(LONGEST), item.get_closest_marker("slow") is None

    items.sort(key=turn)
    # Marked after the sort, these short tests run last, when few live clusters still need the processors.
    for item in items:
        if _is_left_out(item.path):
            item.add_marker(pytest.mark.slow)


def pytest_collection_finish(session):
    """Lower the priority of a background worker, and give its tests the time that this can cost."""
    if is_background():
        os.nice(BACKGROUND_NICENESS)
        for item in session.items:
            item.add_marker(pytest.mark.timeout(BACKGROUND_TIMEOUT_SECONDS), append=False)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config, log):
    """Share the files as tests/workers.py describes."""
    return Scheduler(config, log) if config.getvalue("dist") == "loadfile" else None


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node, error):
    """Take over what one of several processes measured."""
    FIGURES.extend(getattr(node, "workeroutput", {}).get("figures", ()))


def pytest_sessionfinish(session):
    """Hand over what was measured, in one of several processes."""
    if hasattr(session.config, "workeroutput"):
        session.config.workeroutput["figures"] = FIGURES


def pytest_terminal_summary(terminalreporter):
    """Print what was measured last."""
    if FIGURES:
        terminalreporter.section("figures")
        for line in FIGURES:
            terminalreporter.write_line(line)
