"""The former form of a client's context, which had no connection to servers."""

from typing import Any, NoReturn

from agent.client.context import RunnerContext
from agent.client.volumes import Volumes
from agent.errors import Unreachable


class _NoServers:
    """Fails every call. Only identities and dynamic volumes need one, and 0.1.0 had neither."""

    async def call(self, method: Any, request: Any, timeout_seconds: float) -> NoReturn:
        del request, timeout_seconds
        raise Unreachable(f"{method.name} needs a server: give RunnerContext a caller")


def make_context(self: RunnerContext, *args: Any, **kwargs: Any) -> None:
    """Fill *self* from the arguments of 0.1.0."""
    given = dict(zip(RunnerContext.__match_args__, args, strict=False)) | kwargs
    caller = _NoServers()
    RunnerContext.__init__(self, **given, caller=caller, volumes=Volumes(given["settings"], caller, given["logger"]))
