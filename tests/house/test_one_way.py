"""Files are written, YAML is loaded, and the programs of a test are started in one place each."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGES = {"alerts_page.py", "rules_page.py", "receivers_page.py", "checks.py", "render.py"}
"""They write the pages of this repository, for `make generated`."""


@pytest.mark.parametrize(
    ("pattern", "allowed"),
    [
        (r"""\.write_(text|bytes)\(|open\([^)]*["'][wx]b?["']|O_CREAT""", {"whole_files.py", *PAGES}),
        (r"yaml\.(\w*load|compose|parse|scan)\w*\(", {"yaml_loader.py"}),
        (r"PROTOCOL_TLS_CLIENT|create_default_context\((?!ssl.Purpose.CLIENT_AUTH)", {"tls.py", "alloc_exec.py"}),
        (r"requests\.(Session|request|get|post)\(", {"sessions.py", "probes.py", "bootstrap.py"}),
    ],
    ids=["write_files", "load_nodes", "client_context", "new_session"],
)
def test_commands_use_the_one_writer_and_the_one_loader(pattern, allowed):
    found = {
        str(path.relative_to(ROOT))
        for package in ("agent/cli", "telemetry", "alert_rules", "dashboards", "compose")
        for path in (ROOT / package).rglob("*.py")
        if path.name not in allowed and re.search(pattern, path.read_text())
    }

    assert set() == found


@pytest.mark.parametrize(
    ("pattern", "allowed"),
    [
        (r"--web\.listen-address", {"harness/monitoring.py"}),
        (
            r"\bLocalCluster\(",
            {"harness/cluster.py", "compose/test_local_cluster.py", "agent/client/test_own_files.py"},
        ),
    ],
    ids=["Prometheus and Alertmanager", "a watched cluster"],
)
def test_tests_use_the_harness(pattern, allowed):
    """The exceptions test `LocalCluster` itself. The drill has stages and monitoring stacks of its own."""
    tests = ROOT / "tests"

    assert allowed == {
        str(path.relative_to(tests))
        for path in tests.rglob("*.py")
        if not path.is_relative_to(tests / "drill") and re.search(pattern, path.read_text())
    }
