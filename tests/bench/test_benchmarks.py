"""Every benchmark still works. Each runs at a tiny size, and no test asserts its speed."""

import math
from pathlib import Path

import pytest

from tests.bench.figures import TINY_VARIABLE
from tests.bench.run import run
from tests.tools import newest_nomad

FILES = {path.stem.removesuffix("_bench").replace("_", "-"): path for path in Path(__file__).parent.glob("*_bench.py")}
TIMEOUT_SECONDS = 300


@pytest.mark.slow
@pytest.mark.timeout(TIMEOUT_SECONDS + 90)
@pytest.mark.parametrize("name", sorted(FILES))
def test_a_benchmark_prints_its_progress_and_sensible_figures(name, monkeypatch, capsys):
    """A figure can be 0, because a tiny run may take less than one tick of CPU time. Only growth can be negative."""
    if "real_nomad()" in FILES[name].read_text() and not newest_nomad():
        pytest.skip("needs a real Nomad: `make nomad` fetches it")
    monkeypatch.setenv(TINY_VARIABLE, "1")

    succeeded, figures = run(name, TIMEOUT_SECONDS)

    assert succeeded
    assert figures
    for line in figures:
        title, value, _, *compared = line.split()
        numbers = [float(each) for each in (value, *compared)]
        assert all(map(math.isfinite, numbers)), line
        assert min(numbers) >= 0 or title.endswith("growth"), line
    assert any(line.startswith("# ") for line in capsys.readouterr().out.splitlines()), "call `progress` at each step"
