"""Keeps the relay's rules loaded until `outrider serve` has taken over. Until then, they warn that jobs are unwatched."""

import threading

from alert_rules.queries.series import RELAY_STEP
from compose.alertmanager_api.sending import ask_sending
from compose.install.builder.apply import NotApplied
from compose.install.builder.forecast import scrape_of
from compose.settings.file import Settings
from telemetry.apis.nomad_api import ApiFailure
from telemetry.apis.prometheus_api import Prometheus
from telemetry.catalogue.verdicts import DELIVERY_FAILING
from telemetry.shared.address import watcher
from telemetry.shared.clock import SystemClock
from telemetry.shared.scraped import NotAnExposition

RELOAD_SECONDS = 20.0
"""`serve` reads a changed file within 10 s."""


def is_switch(settings: Settings, loaded_rules: str) -> bool:
    """Return whether *settings* replace the relay's rules."""
    return settings.rules.has_serve and f"record: {RELAY_STEP}" in loaded_rules


def await_takeover(settings: Settings) -> None:
    """Return once `serve` sends its alerts as Prometheus does. Raises NotApplied."""
    prometheus = Prometheus(watcher(settings.description.prometheus).url, credentials=settings.login.credentials())
    if sending := ask_sending(prometheus):
        if steps := list(sending.steps(settings)):
            raise NotApplied(f"`outrider serve` would not send alerts as Prometheus does; {', and '.join(steps)}")
        if differences := sending.relabelled_differences(settings):
            raise NotApplied(
                f"the alerts of `outrider serve` do not pass `alert_relabel_configs`, which would {differences[0]}. Run"
                " `outrider check` for all differences. If your routes need none of them, add --no-verify"
            )
    clock = SystemClock()
    pause = threading.Event().wait
    deadline = clock.monotonic() + RELOAD_SECONDS
    while problem := _problem(settings):
        if clock.monotonic() >= deadline:
            raise NotApplied(f"the relay's rules stay loaded, because {problem}")
        pause(1.0)


def _problem(settings: Settings) -> str:
    for region in settings.description.regions:
        for target in region.exporters:
            name = f"`outrider serve` at {target.address}"
            try:
                series = list(scrape_of(settings, region, target).of(DELIVERY_FAILING.name))
            except (ApiFailure, NotAnExposition, ValueError) as error:
                return f"{name} does not answer ({error}); start it"
            if not series:
                return f"{name} sends no alerts to Alertmanager; give it this outrider.yaml and this release"
            if failing := [each.labels["alertmanager"] for each in series if each.value]:
                return f"{name} cannot send to {', '.join(failing)}; its log has the reason"
    return ""
