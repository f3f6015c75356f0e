"""Tests that only `make test-lowest` runs, in its own virtual environment."""

import importlib
import importlib.metadata
import pkgutil

import pytest
from packaging.version import Version

from tests.compose.test_locks import lower_bounds


def test_the_lowest_versions_are_installed():
    bounds = lower_bounds()

    assert bounds == {name: Version(importlib.metadata.version(name)) for name in bounds}


@pytest.mark.parametrize("name", ["agent", "alert_rules", "compose", "dashboards", "outrider", "telemetry"])
def test_every_module_can_be_imported(name):
    package = importlib.import_module(name)

    for module in pkgutil.walk_packages(package.__path__, f"{name}."):
        importlib.import_module(module.name)
