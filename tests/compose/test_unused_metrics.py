"""`drop_unused_metrics` drops what grows with every job, and nothing that Outrider reads."""

import re
from pathlib import Path

import pytest
import yaml

from compose.alertmanager_api.relabelling import name_after, rules_in
from compose.inspection.check.needed import needed_series
from compose.inspection.check.unused import unused_metrics
from compose.settings.file import parse_settings
from telemetry.catalogue import CATALOGUE
from telemetry.scrape.configuration import scrape_configs
from telemetry.scrape.unused import UNUSED_NAMES
from tests.compose.check.world import healthy

ROOT = Path(__file__).parents[2]
SETTINGS = "cluster: c\nservers: [{name: s, address: 's:1'}]\nclients: [{name: c, address: 'c:1'}]\n"


def dropped(names):
    return sorted(name for name in set(names) if re.fullmatch(UNUSED_NAMES, name))


@pytest.mark.parametrize("more", ["", "serve: {}", "backend: victoriametrics"])
def test_no_rule_or_panel_reads_a_dropped_metric(more):
    needed = needed_series(parse_settings(SETTINGS + more).rules)

    assert "nomad_nomad_broker_wait_time_count" in needed
    assert [] == dropped(needed)


def test_no_generated_file_or_runbook_names_a_dropped_metric():
    """`needed_series` does not say whether a query reads the quantiles of a summary or only its count."""
    files = [*(ROOT / "compose/generated").rglob("*.*"), *(ROOT / "alert_rules/runbooks").glob("*.md")]
    texts = (
        file.read_text(encoding="utf-8") for file in files if file.name not in {"prometheus.yml", "scrape_configs.yml"}
    )
    names = {name for text in texts for name in re.findall(r"\bnomad_\w+", text)}

    assert len(names) > 50
    assert [] == dropped(names)


def test_check_mentions_them_until_the_settings_drop_them():
    [note] = unused_metrics(healthy(), parse_settings(SETTINGS))

    assert "set `drop_unused_metrics: true`" in note
    assert [] == list(unused_metrics(healthy(), parse_settings(f"{SETTINGS}drop_unused_metrics: true")))


def test_the_manual_has_the_same_expression():
    page = (ROOT / "docs/operate/scraping.md").read_text(encoding="utf-8")
    [block] = re.findall(r"```yml\n(metric_relabel_configs:.*?)```", page, re.DOTALL)

    assert [UNUSED_NAMES] == [step["regex"] for step in yaml.safe_load(block)["metric_relabel_configs"]]


@pytest.mark.parametrize(("more", "is_kept"), [("", True), ("drop_unused_metrics: true", False)])
def test_the_scrape_jobs_of_agents_drop_them_only_if_the_settings_say_so(more, is_kept):
    configs = scrape_configs(parse_settings(SETTINGS + more).description)

    for config in configs[:2]:
        for name in ("nomad_nomad_broker_wait_time", "nomad_client_task_hook_prestart_elapsed_sum"):
            assert CATALOGUE.find(name)
            assert is_kept == bool(name_after(name, rules_in(config["metric_relabel_configs"])))
        assert name_after("nomad_nomad_broker_wait_time_count", rules_in(config["metric_relabel_configs"]))
