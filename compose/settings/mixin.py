"""The settings of the mixin: an outrider.yaml without servers. Every setting in it must have an effect."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import RuleSettings
from alert_rules.mixin.rules import ALERTS, mixin_file, mixin_settings
from alert_rules.model.spec import windows
from compose.settings.file import PLACEHOLDERS, settings_of
from compose.settings.rules import selectors
from compose.settings.short_file import completed, is_short, parse_mapping
from compose.settings.topology import read_text
from compose.settings.yaml_reader import Section, SettingsError

_KEYS = ("cluster", "region", "labels", "selectors", "rules", "alert_labels", "windows", "links")
_SELECTORS = ("servers", "clients")
_NO_EFFECT = "has no effect on the mixin"


def load_mixin_settings(path: Path) -> RuleSettings | None:
    """Return the settings in *path*; None if it describes a full installation. Raises SettingsError."""
    file = str(path)
    node = parse_mapping(read_text(path), file)
    top = Section(file, "", node)
    if not is_short(top):
        return None
    for name in top.names():
        if name not in _KEYS:
            raise top.error(
                name,
                f"{_NO_EFFECT}, and a file without `servers` builds only the mixin. Keep only {', '.join(_KEYS)}. For"
                " the full installation, list the `servers` or run `outrider configure`",
            )
    # The placeholder is no server, so its name must not be in a selector.
    chosen = replace(settings_of(*completed(node, PLACEHOLDERS, file)).rules, selectors=selectors(top))
    if error := next(_ignored(top, chosen), None):
        raise error
    return mixin_settings(chosen)


def _ignored(top: Section, chosen: RuleSettings) -> Iterator[SettingsError]:
    """Yield an error for each nested setting that the mixin would ignore."""
    for name in top.fields("selectors").names():
        if name not in _SELECTORS:
            yield top.error_at(("selectors", name), f"{_NO_EFFECT}, which reads only servers and clients; remove it")
    for name in top.fields("links").names():
        if name != "runbooks":
            yield top.error_at(("links", name), f"{_NO_EFFECT}, which reads only runbooks; remove it")
    given = windows(chosen)
    used = windows(mixin_settings(chosen))
    for name in top.fields("windows").names():
        if given[name] != used[name]:
            yield top.error_at(
                ("windows", name),
                f"is {given[name]}, but the mixin must work with 60 s scrapes; write {used[name]} or more",
            )
    for alert, choice in chosen.choices.items():
        if alert not in ALERTS:
            yield top.error_at(("rules", alert), "is not an alert of the mixin; remove it")
        if choice.hold_seconds is not None:
            yield top.error_at(
                ("rules", alert, "for"), f"{_NO_EFFECT}, whose waits are fixed for 60 s scrapes; remove it"
            )
        for name in _ignored_numbers(chosen, alert):
            yield top.error_at(("rules", alert, name), f"{_NO_EFFECT}; remove it")


def _ignored_numbers(chosen: RuleSettings, alert: str) -> Iterator[str]:
    """Yield the changed thresholds of *alert* that leave the rules as they are by default."""
    choice = chosen.choices[alert]
    if not choice.enabled:
        return
    for number in BY_NAME[alert].numbers:
        if choice.numbers.get(number.name, number.default) == number.default:
            continue
        reset = replace(choice, numbers={**choice.numbers, number.name: number.default})
        if mixin_file(replace(chosen, choices={**chosen.choices, alert: reset})) == mixin_file(chosen):
            yield number.name
