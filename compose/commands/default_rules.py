"""The rule settings of the commands that also work without a settings file."""

from pathlib import Path

import click
from click.core import ParameterSource

from alert_rules.choices.settings import SHIPPED_DIRECT, RuleSettings
from compose.commands.shared import note
from compose.settings.file import load_settings


def rules_or_defaults(file: Path) -> RuleSettings:
    """Return the settings in *file*, or the defaults if it is missing and -f was not given. Raises SettingsError."""
    is_named = click.get_current_context().get_parameter_source("file") is ParameterSource.COMMANDLINE
    if is_named or file.exists():
        return load_settings(file).rules
    note(f"there is no {file} in the current directory, so the default settings apply")
    return SHIPPED_DIRECT
