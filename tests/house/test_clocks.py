"""The clocks of tests leave out stalls, and nothing else."""

import os
import subprocess
import sys

from tests.clocks import StallFreeClock


def test_a_long_gap_between_readings_counts_as_a_short_one(monkeypatch):
    """Short gaps count in full."""
    monkeypatch.setattr("tests.clocks.time.monotonic", iter([0.0, 0.03125, 9.0]).__next__)
    clock = StallFreeClock()
    readings = clock.monotonic(), clock.monotonic()
    monkeypatch.undo()

    assert (0.03125, 0.03125 + 0.05) == readings


def test_a_stopwatch_counts_sleep_and_leaves_out_the_wait_for_a_processor():
    """A child sleeps for 0.3 s, and then computes for 0.2 s on one processor with three rivals."""
    program = """
import os, subprocess, sys, time
from tests.clocks import Stopwatch
watch, began = Stopwatch(), time.monotonic()
time.sleep(0.3)
rivals = [subprocess.Popen(["timeout", "60", "sh", "-c", "while :; do :; done"]) for _ in range(3)]
end = time.process_time() + 0.2
while time.process_time() < end: pass
print(watch.seconds(), time.monotonic() - began)
for rival in rivals: rival.terminate()
"""
    core = str(min(os.sched_getaffinity(0)))
    own, elapsed = map(float, subprocess.check_output(["taskset", "-c", core, sys.executable, "-c", program]).split())

    assert 0.45 < own < elapsed - 0.3
