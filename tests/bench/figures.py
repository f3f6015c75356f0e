"""The size of a benchmark, and its output: progress, and one `name value unit [baseline ratio]` line for each figure."""

import os
import statistics

TINY_VARIABLE = "OUTRIDER_BENCH_TINY"
AGAINST = os.environ.get("AGAINST", "")
"""The commit that a benchmark compares this code with, in the same run."""


def sized(full, tiny):
    """Return *full*, or *tiny* if `TINY_VARIABLE` is set. A tiny run only shows that the benchmark works."""
    return tiny if os.environ.get(TINY_VARIABLE) else full


def progress(step: str) -> None:
    """Print the *step* that begins now. `run.py` repeats it while the benchmark is silent."""
    print(f"# {step}", flush=True)


def figure(name: str, value: float, unit: str, baseline: float | None = None) -> str:
    """Return one line; *baseline* is what it is held against, and the ratio below 1 is better for times and sizes."""
    line = f"{name} {value:.4g} {unit}"
    return line if not baseline else f"{line} {baseline:.4g} {value / baseline:.3g}"


def spread(name: str, values: list[float], unit: str, baseline: float | None = None) -> list[str]:
    """Return minimum, median and maximum; the baseline belongs to the median."""
    return [
        figure(f"{name}.min", min(values), unit),
        figure(f"{name}.median", statistics.median(values), unit, baseline),
        figure(f"{name}.max", max(values), unit),
    ]
