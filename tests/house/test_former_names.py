"""Modules that have moved can still be imported by the names that they had in 0.1.0."""

import subprocess
import sys
from importlib import import_module

import pytest

import alert_rules
import compose

MOVED = {
    f"{package.__name__}.{old}": f"{package.__name__}.{new}"
    for package in (alert_rules, compose)
    for old, new in package.FORMER_NAMES.items()
}


@pytest.mark.parametrize("name", MOVED)
def test_a_former_name_gives_the_module_itself(name):
    """Not a copy, whose classes would be others."""
    module = import_module(MOVED[name])

    assert module is import_module(name)
    assert MOVED[name] == module.__spec__.name


def test_a_package_has_what_the_module_of_its_name_had():
    """The settings, the local cluster and the recording rules."""
    from alert_rules.recording import recording_rules
    from compose.local import LocalCluster
    from compose.settings import load_settings, parse_settings

    assert parse_settings.__module__ == load_settings.__module__ == "compose.settings.file"
    assert "compose.local.cluster" == LocalCluster.__module__
    assert "alert_rules.recording.rules" == recording_rules.__module__


@pytest.mark.integration
@pytest.mark.parametrize(
    ("package", "name"),
    [("alert_rules.recording", "series"), ("compose.local", "links"), ("compose.settings", "yaml_reader")],
)
def test_a_module_of_such_a_package_is_imported_alone(package, name):
    """It does not load the former module, which may import it in turn."""
    code = f"import sys; from {package} import {name}; print(*sys.modules)"

    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()

    assert not {"alert_rules.recording.rules", "compose.local.cluster", "compose.settings.file"} & set(loaded)
