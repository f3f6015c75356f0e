"""Reads the end of a task's stderr from Nomad."""

from urllib.parse import quote

from telemetry.apis.nomad_api import NomadApi
from telemetry.history.records import LOG_BYTES


def stderr_of(api: NomadApi, namespace: str, allocation: str, task: str, size: int = LOG_BYTES) -> str:
    """Return the last *size* bytes as text. Raises ApiFailure."""
    params = {"namespace": namespace, "task": task, "type": "stderr", "origin": "end", "offset": size, "plain": "true"}
    # A task that keeps writing makes the answer longer than was asked for.
    return api.get_text(f"/v1/client/fs/logs/{quote(allocation, safe='')}", params)[-size:]  # type: ignore[arg-type]
