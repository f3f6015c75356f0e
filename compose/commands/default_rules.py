"""The rule settings of the commands that also work without a settings file."""

from collections.abc import Callable
from pathlib import Path

import click
from click.core import ParameterSource

from alert_rules.choices.settings import SHIPPED, RuleSettings
from compose.commands.shared import note
from compose.settings.file import Settings, ShortSettings, load_any_settings, load_settings
from compose.settings.yaml_reader import SettingsError


def rules_or_defaults(file: Path, load: Callable[[Path], Settings | ShortSettings] = load_settings) -> RuleSettings:
    """Return the settings in *file*, or the defaults if it is missing and -f was not given. Raises SettingsError."""
    is_named = click.get_current_context().get_parameter_source("file") is ParameterSource.COMMANDLINE
    if is_named or file.exists():
        return load(file).rules
    note(f"there is no {file} in the current directory, so the default settings apply")
    return SHIPPED


def full_settings(file: Path, refusal: str) -> Settings:
    """Return the settings in *file*. Raises SettingsError; for a short file with *refusal*, which says why and what to do."""
    settings = load_any_settings(file)
    if isinstance(settings, ShortSettings):
        raise SettingsError(
            f"{file}:1: servers is missing, so the file fits only `outrider serve --notify` or the mixin. {refusal}"
        )
    return settings
