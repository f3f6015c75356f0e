"""Makes a stopped copy one warning, which is also resolved after a move."""

from datetime import UTC, datetime

from alert_rules.alerts.blindness import EXPORTER_DOWN
from alert_rules.alerts.monitoring import ALERTMANAGER_DOWN, COPY_DOWN, PROMETHEUS_DOWN
from alert_rules.choices.settings import WATCHDOG
from alert_rules.notifications.routes import label
from alert_rules.output.yaml_files import to_yaml
from alert_rules.queries.dialect import INSTANCE
from alert_rules.queries.matchers import equal, one_of
from alert_rules.queries.promql import COPY_LABEL
from compose.alertmanager_api.api import Alertmanagers
from compose.install.builder.job import JOB
from compose.settings.file import Settings
from compose.settings.yaml_loader import load_values
from telemetry.alerting.alerts import ALLOCATIONS_MISSING
from telemetry.apis.prometheus_api import Prometheus
from telemetry.scrape.configuration import JOB_ALERTMANAGER, JOB_PROMETHEUS
from telemetry.shared.address import split_address, watcher

_OF_PROGRAMS = [each.alert for each in (PROMETHEUS_DOWN, ALERTMANAGER_DOWN, EXPORTER_DOWN)]
_WARNINGS = one_of("alertname", [COPY_DOWN.alert, *_OF_PROGRAMS])
_SETTLED_SECONDS = 90.0
"""Prometheus has then scraped each target, and Alertmanager's start delay is over."""
_ANSWER_SECONDS = 2.0


def with_copy_labels(text: str, settings: Settings) -> str:
    """Label each Prometheus and Alertmanager in *text*, a prometheus.yml, with the client of its copy."""
    config, clients = load_values(text), settings.deploy.clients_by_address
    for job in config["scrape_configs"]:
        if job["job_name"] in {JOB_PROMETHEUS, JOB_ALERTMANAGER} and "static_configs" in job:
            job["static_configs"] = [
                {"targets": [each], "labels": group.get("labels", {}) | {COPY_LABEL: clients[split_address(each)[0]]}}
                for group in job["static_configs"]
                for each in group["targets"]
            ]
    return to_yaml(config)


def with_inhibitions(text: str, settings: Settings) -> str:
    """Let OutriderCopyDown inhibit the other warnings about the same copy in *text*, an alertmanager.yml."""
    assert settings.serve is not None
    config, deploy = load_values(text), settings.deploy
    for client, serve in zip(deploy.clients_by_address.values(), settings.serve.targets, strict=True):
        config["inhibit_rules"] += [
            {
                "source_matchers": [equal("alertname", COPY_DOWN.alert), equal(COPY_LABEL, client)],
                "target_matchers": target,
            }
            for target in (
                [one_of("alertname", _OF_PROGRAMS), equal(COPY_LABEL, client)],
                [one_of("alertname", _OF_PROGRAMS), equal(label(settings.rules, INSTANCE), serve.name)],
                [
                    equal("alertname", ALLOCATIONS_MISSING.name),
                    equal("namespace", deploy.namespace),
                    equal("exported_job", JOB),
                ],
            )
        ]
    return to_yaml(config)


def resolve_forgotten(settings: Settings, address: str, began: float, now: float) -> bool:
    """Resolve the warnings about a copy that the Prometheus at *address* fired before its start at *began*.

    A move restarts the copy that warns, and a restarted Prometheus resolves nothing. Alertmanager would then take the
    next warning for a repeat. It notifies only if its last message was "firing", so resolving twice does no harm.

    Return False if it is too early, or such a warning is active. Raises PrometheusFailure or AlertmanagerError.
    """
    if now < began + _SETTLED_SECONDS:
        return False
    description, login = settings.description, settings.deploy.login.credentials()
    url = f"{settings.deploy.scheme(JOB_PROMETHEUS)}://{address}"
    prometheus = Prometheus(url, timeout_seconds=_ANSWER_SECONDS, credentials=login)

    def is_active(matcher: str, at: float) -> bool:
        return bool(prometheus.query(f"timestamp(ALERTS{{{matcher}}}) > {began}", at))

    if not is_active(equal("alertname", WATCHDOG), now - _SETTLED_SECONDS) or is_active(_WARNINGS, now):
        return False
    texts = {"summary": "All copies of the monitoring are running."}
    start, end = (datetime.fromtimestamp(each, UTC) for each in (began, now))
    for found in prometheus.query(f'last_over_time(ALERTS{{{_WARNINGS}, alertstate="firing"}}[1h])', began):
        labels = {**description.external_labels, **found.labels}
        for name in ("__name__", "alertstate", description.replica_label):
            labels.pop(name, None)
        for each in description.alertmanagers:
            Alertmanagers([watcher(each).url], login).send_alert(labels, texts, start, end)
    return True
