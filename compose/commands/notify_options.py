"""The options `--notify` and `--notify-file`, and `outrider alert test` with them."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event
from urllib.parse import urlencode
from uuid import uuid4

import click
from msgspec.structs import replace

from compose.commands.shared import DEFAULT_FILE, note
from compose.serve.answering.links import TEST_QUERY
from compose.serve.incidents.notifications import Notification, NotificationState
from compose.serve.notify.service import NotifyService, NotSent, SendOutcome, deliver
from compose.serve.notify.urls import VARIABLE, GivenUrl, services_of
from compose.settings.serve import ServeSettings, read_serve
from compose.settings.topology import read_text
from compose.settings.yaml_reader import SettingsError, read_sections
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


def send_test_notifications(
    given: Sequence[GivenUrl], *, is_page: bool, waits: bool, file: Path = DEFAULT_FILE
) -> None:
    """Send a test and its end to each service. Exit with 1 if one fails. Raises SettingsError.

    The link of the test leads to the `serve` of the settings in *file*.
    """
    test = _test_notification(_serve_in(file).home, is_page=is_page)
    end = replace(test, state=NotificationState.RESOLVED, lines=("The test is over.",), is_loud=False)

    def passes(service: NotifyService) -> bool:
        outcome = _send_test(service, test)
        if outcome not in {SendOutcome.DELIVERED, SendOutcome.UNCONFIRMED}:
            return False
        # A test that may have arrived needs its end too, or its incident stays open.
        pause_seconds = service.pause_seconds
        if service.is_pager and waits:
            say(f"Its incident closes in {PAGER_SECONDS:.0f} s.")
            pause_seconds = PAGER_SECONDS
        Event().wait(pause_seconds)
        try:
            deliver(service, end)
        except NotSent as error:
            say(f"{service.name} did not confirm the RESOLVED of the test: {error}.", err=True)
            return False
        return outcome is SendOutcome.DELIVERED

    with TemporaryDirectory() as folder, ThreadPoolExecutor(len(given)) as threads:
        results = list(threads.map(passes, services_of(given, Path(folder))))
    if not all(results):
        fail("Error: not every service accepted the test; check its URL, and that this machine reaches it")
    if not is_page:
        say("A warning is quiet. To test a loud page, add --severity critical.")


def _send_test(service: NotifyService, test: Notification) -> SendOutcome:
    """Send *test*, and print the result."""
    try:
        refusal = deliver(service, test)
    except NotSent as error:
        say(f"{service.name} failed: {error}.", err=True)
        return error.outcome
    if refusal:
        say(
            f"{service.name} accepted only the short form of the test. For the full text, {refusal}. Real"
            " notifications may arrive with only their title, and without the cause and the link."
        )
    else:
        say(f"{service.name} accepted the test.")
    return SendOutcome.DELIVERED


def _serve_in(file: Path) -> ServeSettings:
    """Read only the section `serve`, because the settings for --notify need not list any servers."""
    if file == DEFAULT_FILE and not file.exists():
        return ServeSettings()
    try:
        return read_serve(read_sections(read_text(file), str(file))) or ServeSettings()
    except SettingsError as error:
        note(f"the link of the test has the default address, because the settings are not used: {error}")
        return ServeSettings()


def _test_notification(home: str, *, is_page: bool) -> Notification:
    """A filter must treat the test like a real notification, so it has several lines, a command and a link."""
    now = SystemClock().wall()
    return Notification(
        keys=(f"outrider-test-{uuid4().hex}",),
        at=now,
        state=NotificationState.CRITICAL if is_page else NotificationState.WARNING,
        subject="Test notification from Outrider",
        lines=(
            "Nothing is wrong. `outrider alert test` has sent this message.",
            "A real notification begins with the cause and what to do. A command follows:",
            "`nomad job status -namespace=default outrider-test`",
        ),
        link=f"{home}/incident?{urlencode(TEST_QUERY)}&fired={int(now)}",
        is_loud=is_page,
    )
