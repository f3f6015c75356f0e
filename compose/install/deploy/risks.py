"""The warnings of a plan: what the job cannot do, and what a change loses; pure."""

from collections.abc import Collection, Iterator

from alert_rules.choices.settings import Severity
from compose.install.builder.fitness import discovery_warnings, form_warnings
from compose.install.builder.generate import unrouted_severities
from compose.install.deploy.cluster import Deployed
from compose.install.deploy.steps import gossips_in_clear, task_of, volume_of
from compose.settings.deploy import PROMETHEUS, DeploySettings, Driver
from compose.settings.file import Settings
from telemetry.scrape.duration import parse_duration


def risks(settings: Settings, servers: Collection[str], *, has_spare_client: bool) -> Iterator[str]:
    """Yield how the job of *settings* can miss a page. *has_spare_client* is set if a second copy has a place."""
    deploy, image = settings.deploy, settings.deploy.programs[0].image
    yield from form_warnings(settings.rules)
    yield from discovery_warnings(settings)
    if Severity.CRITICAL.value in unrouted_severities(settings):
        yield (
            "Critical alerts will not page anyone. Add --webhook, --slack or --pagerduty, or add `receivers` to the"
            " settings."
        )
    if not deploy.second_client:
        risk = f"With one copy, nobody is paged while client {deploy.client} is down or drained."
        yield f"{risk} For two copies, add --copies 2." if has_spare_client else risk
        if not any(each.watchdog for each in settings.rules.receivers):
            yield "Nobody is notified when that copy stops. To be alerted, add --dead-mans-switch URL."
    if set(deploy.clients) <= set(servers):
        for client in deploy.clients:
            yield f"The job's client, {client}, is also a server. A loss of the quorum can stop the monitoring too."
    if not deploy.password_file:
        yield (
            "The job's ports require no login. Anyone who can reach the ports can read all metrics and silence alerts."
            " To require a login, run `outrider deploy --login`."
        )
    if deploy.second_client and not deploy.has_gossip_tls:
        yield (
            f"Anyone who can reach port {deploy.gossip_port} of the Alertmanagers can silence all alerts. To require"
            " mutual TLS, run `outrider deploy --gossip-tls`."
        )
    if deploy.driver is not Driver.DOCKER:
        yield f"The job's programs must be installed on {' and '.join(deploy.clients)}; see docs/start/deploy.md."
    if deploy.driver is Driver.DOCKER and "/" not in image:
        yield (
            f"The image {image} must be on {' and '.join(deploy.clients)}. Nomad deletes it three minutes into a drain,"
            " and the job then cannot return. Push it to a registry and add --image, or keep it in use there:"
            f" `docker run -d --restart=always --network=none --entrypoint=sleep {image} infinity`."
        )


def losses(deploy: DeploySettings, deployed: Deployed) -> Iterator[str]:
    """Yield what is lost when a job with the settings *deploy* replaces the *deployed* one."""
    if deployed.job is None:
        return
    if not deploy.second_client:
        yield (
            "The only copy restarts. Nobody is paged for about 100 s,"
            " and an alert of Prometheus that ends meanwhile is not resolved."
        )
    elif len(deployed.clients) < len(deploy.clients):
        yield "Until both copies run, a page can arrive twice, and the new copy warns that the other one is down."
    elif deploy.has_gossip_tls == gossips_in_clear(deployed.job):
        yield "Until both copies have restarted, their Alertmanagers cannot connect, and a page can arrive twice."
    volume = volume_of(deployed.job)
    fate = f"They stay on its host volume {volume}." if volume else "Nomad deletes them."
    for client in deployed.clients:
        if client not in deploy.clients or volume != deploy.volume:
            yield f"The job loses the metrics, silences and history of failures that it has on client {client}. {fate}"
    flags = dict(word.partition("=")[::2] for word in task_of(deployed.job, PROMETHEUS.name)["Config"]["args"])
    if parse_duration(deploy.retention) < parse_duration(flags.get("--storage.tsdb.retention.time", "0s")):
        yield f"Prometheus deletes the samples that are older than {deploy.retention}."
    if deploy.retention_gb < float(flags.get("--storage.tsdb.retention.size", "inf").removesuffix("GB")):
        yield f"Prometheus deletes its oldest samples beyond {deploy.retention_gb} GB. To keep more, set `deploy.retention_gb`."
