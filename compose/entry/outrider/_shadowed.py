"""Importing this fails if a package of the user hides one of Outrider's."""

from importlib.util import find_spec
from pathlib import Path

from .__main__ import HOME, PACKAGES

for _name in PACKAGES:
    _spec = find_spec(_name)
    if _spec and _spec.origin and not Path(_spec.origin).is_relative_to(HOME / _name):
        raise ImportError(
            f"{_spec.origin} hides Outrider's package `{_name}`; rename it, or move your script to another folder"
        )
