"""The generated document of metrics is current."""

from telemetry.catalogue import CATALOGUE
from telemetry.render import DOCUMENT, printed_name, render


def test_the_document_of_metrics_is_current():
    """docs/reference/metrics.md is what the catalogue says; `python -m telemetry.render` writes it."""
    assert render() == DOCUMENT.read_text(encoding="utf-8"), "stale: run python -m telemetry.render"


def test_the_document_holds_every_metric_once():
    """Each metric has one row of ten cells."""
    rows = [line for line in render().splitlines() if line.startswith("| `")]

    assert sorted(f"`{printed_name(metric)}`" for metric in CATALOGUE) == sorted(
        row.split(" | ")[0][2:] for row in rows
    )
    assert {11} == {row.replace(r"\|", "").count("|") for row in rows}
