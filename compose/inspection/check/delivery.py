"""Checks of direct delivery, and the step to it from the relay."""

from collections.abc import Iterator, Sequence

from compose.inspection.check.check import Check, Seen
from compose.inspection.check.facts import Facts, PrometheusFacts
from compose.settings.delivery import obstacle_in
from compose.settings.file import Settings
from telemetry.catalogue.verdicts import DELIVERY_FAILING
from telemetry.catalogue.workload import LEFT_OUT
from telemetry.shared.finding import Weight


def step_to_direct(facts: Facts, settings: Settings | None) -> Iterator[str]:
    """Yield the step from the relay to direct delivery, unless something prevents it."""
    if settings is None or settings.rules.is_direct:
        return
    known = [prometheus.sending for prometheus in facts.prometheus if prometheus.sending]
    if obstacle_in(settings.rules, settings.description, settings.serve) or any(each.obstacle for each in known):
        return
    steps = (
        list(known[0].differences(settings))
        if known
        else ["copy the external labels of your ruler to `external_labels`"]
    )
    if any(each.has_login for each in known) and not settings.alertmanager_login.files:
        steps.append("set `alertmanager_login`")
    steps.append("set `delivery: direct`")
    yield (
        "the alerts of `outrider serve` go through Prometheus. For faster pages that do not depend on Prometheus, edit"
        f" outrider.yaml: {', and '.join(steps)}. Then apply the settings, as in docs/operate/relay.md"
    )


def _first_prometheus(facts: Facts) -> Sequence[PrometheusFacts]:
    return facts.prometheus[:1]


def _is_direct(facts: Facts) -> bool:
    return facts.settings is not None and facts.settings.is_direct


def _sends(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    if not _is_direct(facts):
        return
    cluster, instance = facts.dialect.label("cluster"), facts.dialect.label("instance")
    views = [each for each in prometheus.exporter_views if each.labels.get(cluster, "") in {"", *facts.clusters}]
    watching = {each.labels.get(instance, "serve") for each in views if each.labels.get("__name__") == LEFT_OUT.name}
    sending = [each for each in views if each.labels.get("__name__") == DELIVERY_FAILING.name]
    for name in sorted(watching - {each.labels.get(instance, "serve") for each in sending}):
        remedy = "Give `outrider serve` the current outrider.yaml, and restart it with the current release."
        yield Seen(Weight.ERROR, name, "`outrider serve` does not run with `delivery: direct`", remedy=remedy)
    failing = {
        (each.labels.get(instance, "serve"), each.labels.get("alertmanager", "")) for each in sending if each.last
    }
    for name, url in sorted(failing):
        yield Seen(Weight.ERROR, name, f"`outrider serve` cannot send alerts to the Alertmanager at {url}")


def _same_way(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    if not _is_direct(facts):
        return
    for step in facts.delivery_steps:
        seen = "Prometheus sends its alerts with other labels, or to more Alertmanagers, than `outrider serve`"
        yield Seen(Weight.WARNING, prometheus.url, seen, remedy=f"In outrider.yaml, {step}.")


DELIVERY_CHECKS = (
    Check(
        name="serve-sends",
        what="With `delivery: direct`, each `outrider serve` must reach every Alertmanager.",
        why="A job that goes down may page nobody.",
        remedy="Read the reason in the log of `outrider serve`. Check `alertmanager` and `alertmanager_login` in"
        " outrider.yaml.",
        subjects=_first_prometheus,
        look=_sends,
    ),
    Check(
        name="external-labels",
        what="With `delivery: direct`, outrider.yaml should have the external labels and Alertmanagers of Prometheus.",
        why="Your routes and silences may miss the alerts of `outrider serve`, and an outage may page twice.",
        remedy="Correct `external_labels` and `alertmanager` in outrider.yaml.",
        subjects=_first_prometheus,
        look=_same_way,
    ),
)
