"""Settings that list many clients. The tests count the lines that Python runs, because a time would depend on the machine."""

import sys

import pytest

from compose.inspection.check.expected_agents import agents_of
from compose.settings.file import load_settings
from telemetry.scrape.configuration import scrape_configs


def settings_file(folder, clients):
    lines = ["cluster: c", "servers:", "  - {name: s1, address: '10.0.0.1:4646'}", "clients:"]
    lines += [f"  - {{name: c{number}, address: 'c{number}.example.com:4646'}}" for number in range(clients)]
    file = folder / f"{clients}.yaml"
    file.write_text("\n".join(lines))
    return file


def lines_run(work, file):
    count = 0

    def trace(*_):
        nonlocal count
        count += 1
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        work(load_settings(file).description, file)
    finally:
        sys.settrace(before)
    return count


@pytest.mark.parametrize(
    "work",
    [
        pytest.param(lambda description, _: scrape_configs(description), id="scrape jobs"),
        pytest.param(lambda description, file: agents_of(description, file, []), id="agents to check"),
    ],
)
def test_ten_times_the_clients_need_at_most_ten_times_the_work(tmp_path, work):
    few, many = settings_file(tmp_path, 100), settings_file(tmp_path, 1_000)
    lines_run(work, few)  # Fills the caches.

    assert lines_run(work, many) <= 10 * lines_run(work, few)


def test_an_agent_is_found_on_its_own_line_although_another_address_ends_alike(tmp_path):
    file = tmp_path / "outrider.yaml"
    addresses = ("110.0.0.1:4646", "10.0.0.1:4646", "[::1]:4646")
    servers = (f"  - {{name: s{number}, address: '{address}'}}" for number, address in enumerate(addresses))
    file.write_text("\n".join(("cluster: c", "# 10.0.0.1:4646", "servers:", *servers)))

    agents = agents_of(load_settings(file).description, file, [])

    assert [f"{file}:4", f"{file}:5", f"{file}:6"] == [agent.place for agent in agents]
