"""Finds the `outrider serve` that runs on this machine."""

from compose.settings.serve import DEFAULT_ADDRESS


def local_serve() -> str:
    """Return the URL at which it would answer."""
    return f"http://{DEFAULT_ADDRESS}"
