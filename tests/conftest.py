"""What all tests share."""

import gc
import shutil
from pathlib import Path

import pytest

from agent.client.mounts import unmount_below
from compose.tools import TOOLS_FOLDER
from tests.figures import FIGURES

ROOT = Path(__file__).parents[1]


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
    folder = ROOT / TOOLS_FOLDER
    if not (folder / "usr/bin/prometheus").exists() and shutil.which("prometheus") is None:
        pytest.fail("Prometheus is not here: `make tools` brings it")
    return folder


LONGEST = (
    "test_runbooks", "test_cases", "test_main_job", "test_simulation", "test_drill", "test_seeds", "test_random_drill",
    "test_real_nomad", "test_corpus", "test_deployments", "test_commands",
    "test_recorded_faults", "test_registers", "test_live", "test_incidents", "test_rules_on_promtool", "test_gossip",
    "test_configure_nomad", "test_durability", "test_yields", "test_leader_loss", "test_replay_to_receiver",
    "test_operators",
)  # fmt: skip
"""Files that take from five minutes down to one; those that wait and those that compute take turns."""


def pytest_collection_modifyitems(items):
    """Begin with the longest, so that of several processes none waits for it at the end."""

    def turn(item):
        name = item.path.stem
        return LONGEST.index(name) if name in LONGEST else len(LONGEST), item.get_closest_marker("integration") is None

    items.sort(key=turn)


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
