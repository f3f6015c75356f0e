"""Where the deployed job runs, for `outrider check`."""

from alert_rules.choices.settings import RuleSettings
from compose.inspection.check.facts import JobFacts
from compose.install.builder.carried import link_to
from compose.install.builder.document import Document
from compose.install.builder.job import JOB
from compose.install.deploy.cluster import Cluster
from compose.install.deploy.errors import DeployError
from compose.settings.deploy import DeploySettings
from compose.settings.file import Settings, parse_settings
from telemetry.apis.nomad_api import ApiSettings, NomadApi


def ask_job(deploy: DeploySettings, api: ApiSettings) -> JobFacts | None:
    """Return which configured clients do not run the job of `outrider deploy`; None if the job does not exist."""
    clients = deploy.clients
    try:
        with NomadApi(api) as session:
            cluster = Cluster(session, deploy.namespace)
            if cluster.get(f"/v1/job/{JOB}") is None:
                return None
            running = {each["NodeName"] for each in cluster.allocations() if each["ClientStatus"] == "running"}
            nodes = {each.Name: each for each in sorted(cluster.clients(), key=lambda each: each.CreateIndex)}
    except DeployError as error:
        return JobFacts(copies=len(clients), error=str(error), deploy=deploy)
    return JobFacts(
        copies=len(clients), missing={name: nodes.get(name) for name in clients if name not in running}, deploy=deploy
    )


def rules_of_copies(settings: Settings) -> dict[str, RuleSettings]:
    """Return the settings from which each of two copies builds its rules, by its IP address."""
    found = {}
    for host in settings.deploy.addresses:
        document = Document(settings.source)
        link_to(document, host)
        found[host] = parse_settings(document.bare()).rules
    return found
