"""Checks that the alerts of `outrider serve` reach Alertmanager, and look like those of Prometheus."""

from collections.abc import Iterator, Sequence

from compose.inspection.check.check import Check, Seen
from compose.inspection.check.facts import Facts, PrometheusFacts
from telemetry.catalogue.verdicts import DELIVERY_FAILING
from telemetry.catalogue.workload import LEFT_OUT
from telemetry.shared.finding import Weight


def _first_prometheus(facts: Facts) -> Sequence[PrometheusFacts]:
    return facts.prometheus[:1] if facts.settings is not None else ()


def _sends(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    cluster, instance = facts.dialect.label("cluster"), facts.dialect.label("instance")
    views = [each for each in prometheus.exporter_views if each.labels.get(cluster, "") in {"", *facts.clusters}]
    watching = {each.labels.get(instance, "serve") for each in views if each.labels.get("__name__") == LEFT_OUT.name}
    sending = [each for each in views if each.labels.get("__name__") == DELIVERY_FAILING.name]
    for name in sorted(watching - {each.labels.get(instance, "serve") for each in sending}):
        remedy = "Give `outrider serve` the current outrider.yaml, and restart it with the current release."
        yield Seen(Weight.ERROR, name, "`outrider serve` sends no alerts to Alertmanager", remedy=remedy)
    failing = {
        (each.labels.get(instance, "serve"), each.labels.get("alertmanager", "")) for each in sending if each.last
    }
    for name, url in sorted(failing):
        yield Seen(Weight.ERROR, name, f"`outrider serve` cannot send alerts to the Alertmanager at {url}")
    if facts.discovers_alertmanagers and prometheus.alertmanagers is None:
        seen = "`alertmanager_discovery` is true, but the back end does not list its Alertmanagers"
        remedy = "Allow requests to /api/v1/alertmanagers, or remove the setting and list them under `alertmanager`."
        yield Seen(Weight.ERROR, prometheus.url, seen, remedy=remedy)


def _same_way(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    for step in facts.delivery_steps:
        seen = "Prometheus sends its alerts with other labels, or to other Alertmanagers, than `outrider serve`"
        yield Seen(Weight.WARNING, prometheus.url, seen, remedy=f"In outrider.yaml, {step}.")


def _relabelling(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    for difference in facts.relabelled_differences:
        yield Seen(Weight.WARNING, prometheus.url, f"`alert_relabel_configs` would {difference}")


DELIVERY_CHECKS = (
    Check(
        name="serve-sends",
        what="Each `outrider serve` must reach every Alertmanager.",
        why="A job that goes down may page nobody.",
        remedy="Read the reason in the log of `outrider serve`. Check `alertmanager` and `alertmanager_login` in"
        " outrider.yaml.",
        subjects=_first_prometheus,
        look=_sends,
    ),
    Check(
        name="external-labels",
        what="outrider.yaml should have the external labels and the Alertmanagers of Prometheus.",
        why="Your routes and silences may miss the alerts of `outrider serve`, and an outage may page twice.",
        remedy="Correct `external_labels` and `alertmanager` in outrider.yaml.",
        subjects=_first_prometheus,
        look=_same_way,
    ),
    Check(
        name="alert-relabelling",
        what="Prometheus's `alert_relabel_configs` should change no label that the alerts of `outrider serve` have.",
        why="These alerts do not pass Prometheus, so routes and silences that rely on the change miss them.",
        remedy="Let your routes also match the labels that the alerts have. You can set an additional label in"
        " outrider.yaml, under `alert_labels` or `rules.ALERT.labels`, but not one of Outrider's, such as `severity`.",
        subjects=_first_prometheus,
        look=_relabelling,
    ),
)
