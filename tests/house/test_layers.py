"""Who may import whom."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def test_the_suite_imports_without_the_agents_packages():
    """
    Rules, dashboards and the command line load where grpcio, pysyncobj, aiohttp, cryptography, psutil and rpds are absent.
    """
    blocked = "import sys\nfor name in ('grpc', 'pysyncobj', 'aiohttp', 'cryptography', 'psutil', 'rpds'): sys.modules[name] = None\n"
    code = (
        blocked
        + "import compose.cli, alert_rules, dashboards.render, telemetry.apis.nomad_api, compose.install.builder.generate\n"
    )
    code += "from click.testing import CliRunner\n"
    code += (
        "result = CliRunner().invoke(compose.cli.outrider, ['--help'])\nassert result.exit_code == 0, result.output\n"
    )

    finished = subprocess.run(
        [sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=False, env=os.environ
    )

    assert 0 == finished.returncode, finished.stderr[-2000:]


def test_one_file_imports_pysyncobj():
    """The engine stays exchangeable: only its adapter knows the library."""
    importing = {
        str(path.relative_to(ROOT))
        for package in ("agent", "telemetry", "alert_rules", "dashboards", "compose")
        for path in (ROOT / package).rglob("*.py")
        if any(words in path.read_text() for words in ("import pysyncobj", "from pysyncobj", "_SyncObj__"))
    }

    assert {"agent/consensus/engine/pysyncobj_adapter.py"} == importing


def run_without_the_agents_packages(*arguments):
    code = (
        "import sys\n"
        "for name in ('grpc', 'pysyncobj', 'aiohttp', 'cryptography', 'psutil', 'rpds'): sys.modules[name] = None\n"
        f"sys.argv = ['outrider', *{arguments}]\n"
        "from compose.cli import main\nmain()\n"
    )
    return subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("command", [["up"], ["down"], []], ids=" ".join)
def test_the_help_of_a_plain_installation_says_what_to_install(command):
    finished = run_without_the_agents_packages(*command, "--help")

    assert (0, "") == (finished.returncode, finished.stderr)
    assert "pip install '.[agent]'" in " ".join(finished.stdout.split())


@pytest.mark.parametrize("command", [["agent", "-dev"], ["up"], ["up", "--servers", "5"]], ids=" ".join)
def test_a_command_of_the_agent_says_what_to_install(command):
    """Without the agent's packages its commands end with one sentence and no traceback."""
    finished = run_without_the_agents_packages(*command)

    assert 1 == finished.returncode
    assert "pip install '.[agent]'" in finished.stderr
    assert "Traceback" not in finished.stderr


def test_nomads_commands_print_raw_only_json_and_bytes():
    """Everything else goes through `say` or `say_lines` of telemetry/shared/terminal.py, which escape control characters."""
    raw = {path.name: path.read_text().count("click.echo(") for path in (ROOT / "agent/cli").glob("*.py")}

    assert {
        "agent_log.py": 1,
        "alloc_exec.py": 1,
        "job_commands.py": 1,
        "operator_commands.py": 1,
        "session.py": 1,
        "var_commands.py": 1,
    } == {name: count for name, count in raw.items() if count}
