"""6adc53b built every `evaluation_interval` with scrapes of up to 15 s. Those settings are still built."""

from itertools import product

import pytest
import yaml
from click.testing import CliRunner
from outrider import api

from compose.commands.build import build_command
from compose.install.builder.fitness import form_warnings, refusal
from compose.settings.file import parse_settings

SERVERS = 'cluster: demo\nservers: [{name: a, address: "10.0.0.1:4646"}]\n'
EXPORTER = 'exporters: [{name: e, address: "10.0.0.5:4650"}]\n'
MISSES, NEVER = "can miss an outage", "may never fire"


@pytest.mark.parametrize(
    ("interval", "exporters", "costs"),
    [
        ("15s", [""], []),
        ("16s", [""], [MISSES]),
        ("1m", [""], [MISSES]),
        ("1m", [EXPORTER], []),
        ("61s", ["", EXPORTER], [MISSES, NEVER]),
        ("1d", [EXPORTER], [MISSES, NEVER]),
    ],
)
def test_a_slow_evaluation_is_accepted_and_its_cost_is_named(interval, exporters, costs):
    """There is a warning exactly where the promises do not hold."""
    for scrape, exporter in product(("1s", "15s"), exporters):
        settings = parse_settings(f"{SERVERS}{exporter}scrape_interval: {scrape}\nevaluation_interval: {interval}")

        said = "".join(form_warnings(settings.rules))

        assert ("", costs) == (refusal(settings), [cost for cost in (MISSES, NEVER) if cost in said])


@pytest.mark.slow
@pytest.mark.parametrize("interval", ["30s", "10m"])
def test_the_command_and_the_api_build_it_and_warn(tmp_path, interval):
    """Promtool accepts the files, and the rules have the operator's interval."""
    (file := tmp_path / "outrider.yaml").write_text(f"{SERVERS}evaluation_interval: {interval}")

    said = CliRunner().invoke(build_command, ["-f", str(file), "-o", str(tmp_path / "out")])
    with pytest.warns(UserWarning, match=MISSES):
        api.build(api.load_settings(file), tmp_path / "out")

    assert 0 == said.exit_code, said.output
    assert f"WARNING: `evaluation_interval` is {interval}, so the rules {MISSES}" in said.output
    assert interval == yaml.safe_load((tmp_path / "out/rules/nomad.yml").read_text())["groups"][0]["interval"]
