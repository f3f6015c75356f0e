"""The options `--notify` and `--notify-file`, and `outrider alert test` with them."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event
from uuid import uuid4

import click
from msgspec.structs import replace

from compose.serve.notify.notifications import Notification, State
from compose.serve.notify.service import NotifyService, NotSent
from compose.serve.notify.urls import VARIABLE, GivenUrl, services_of
from telemetry.shared.clock import SystemClock
from telemetry.shared.terminal import fail, say

PAGER_SECONDS = 30.0
"""How long a test stays open at a pager, which wakes nobody for an incident that has closed."""


def with_notify(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options `notify` and `notify_file`."""
    command = click.option(
        "--notify-file", type=click.Path(path_type=Path), help="File with one URL for --notify on each line."
    )(command)
    return click.option(
        "--notify",
        multiple=True,
        metavar="URL",
        help="Notify this service without Alertmanager. Takes an Apprise URL, such as ntfys://HOST/TOPIC. Can be"
        f" repeated. [env: {VARIABLE}]",
    )(command)


def send_test_notifications(given: Sequence[GivenUrl], *, is_page: bool, waits: bool) -> None:
    """Send a test and its end to each service. Exit with 1 if one refuses. Raises SettingsError."""
    test = Notification(
        keys=(f"outrider-test-{uuid4().hex}",),
        at=SystemClock().wall(),
        state=State.CRITICAL if is_page else State.WARNING,
        subject="Test of Outrider's notifications",
        lines=("Nothing is wrong. `outrider alert test` has sent this message.",),
        is_loud=is_page,
    )
    end = replace(test, state=State.RESOLVED, lines=("The test is over.",), is_loud=False)

    def passes(service: NotifyService) -> bool:
        try:
            service.send(test)
            say(f"{service.name} accepted the test.")
            pause_seconds = service.pause_seconds
            if service.is_pager and waits:
                say(f"Its incident closes in {PAGER_SECONDS:.0f} s.")
                pause_seconds = PAGER_SECONDS
            Event().wait(pause_seconds)
            service.send(end)
        except NotSent as error:
            say(f"{service.name} failed: {error}.", err=True)
            return False
        return True

    with TemporaryDirectory() as folder, ThreadPoolExecutor(len(given)) as threads:
        results = list(threads.map(passes, services_of(given, Path(folder))))
    if not all(results):
        fail("Error: not every service accepted the test; check its URL, and that this machine reaches it")
    if not is_page:
        say("A warning is quiet. To test a loud page, add --severity critical.")
